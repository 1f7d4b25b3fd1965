"""An error of `halab.core.errors` as data, for another process or a file."""

from pydantic import BaseModel, ConfigDict

from halab.core import errors
from halab.core.errors import HalabError, LabError

#: The name of each class of errors -> the class.
ERROR_CLASSES = {
    name: kind
    for name, kind in vars(errors).items()
    if isinstance(kind, type) and issubclass(kind, HalabError)
}


class ErrorData(BaseModel):
    """An error's class name (`kind`), and the three parts of its message."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    kind: str
    expected: str
    seen: str = ""
    fix: str = ""

    @classmethod
    def from_error(cls, error: HalabError) -> ErrorData:
        """Convert an error to data."""
        # The reader knows only the classes of `halab.core.errors`, so store the nearest of them.
        kinds = [base.__name__ for base in type(error).__mro__ if base.__name__ in ERROR_CLASSES]
        return cls(kind=kinds[0], expected=error.expected, seen=error.seen_in_words, fix=error.fix)

    @property
    def error(self) -> HalabError:
        """The error that this data describes, ready to be raised."""
        return ERROR_CLASSES.get(self.kind, LabError)(self.expected, self.seen, self.fix)
