"""An error of `halab.core.errors` as data, for another process or a file."""

from pydantic import BaseModel, ConfigDict

from halab.core import errors
from halab.core.errors import HalabError, LabError

#: The name of each class of errors -> the class.
KINDS = {
    name: kind
    for name, kind in vars(errors).items()
    if isinstance(kind, type) and issubclass(kind, HalabError)
}


class ErrorData(BaseModel):
    """The class of an error, and its three parts."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    kind: str
    expected: str
    seen: str = ""
    fix: str = ""

    @classmethod
    def of(cls, error: HalabError) -> ErrorData:
        """Describe an error."""
        # Some modules have subclasses of their own, and the reader knows only `halab.core.errors`.
        kinds = [one.__name__ for one in type(error).__mro__ if one.__name__ in KINDS]
        return cls(kind=kinds[0], expected=error.expected, seen=error.seen_in_words, fix=error.fix)

    @property
    def error(self) -> HalabError:
        """The same error again."""
        return KINDS.get(self.kind, LabError)(self.expected, self.seen, self.fix)
