"""An error of `halab.core.errors` as data, for another process or a file."""

from operator import not_

from pydantic import BaseModel, ConfigDict, Field

from halab.core import errors
from halab.core.errors import DeadlinePassed, ExpiredWait, HalabError, HungCommand, LabError

#: The name of each class of errors -> the class.
ERROR_CLASSES = {
    name: kind
    for name, kind in vars(errors).items()
    if isinstance(kind, type) and issubclass(kind, HalabError)
}


class ErrorData(BaseModel):
    """An error's class name (`kind`), the three parts of its message, and a deadline's fields."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    kind: str
    expected: str
    seen: str = ""
    fix: str = ""
    wait: ExpiredWait | None = Field(None, exclude_if=not_)
    command: HungCommand | None = Field(None, exclude_if=not_)

    @classmethod
    def from_error(cls, error: HalabError) -> ErrorData:
        """Convert an error to data."""
        # The reader knows only the classes of `halab.core.errors`, so store the nearest of them.
        kinds = [base.__name__ for base in type(error).__mro__ if base.__name__ in ERROR_CLASSES]
        data = cls(kind=kinds[0], expected=error.expected, seen=error.seen_in_words, fix=error.fix)
        if isinstance(error, DeadlinePassed):
            return data.model_copy(update={"wait": error.wait, "command": error.command})
        return data

    @property
    def error(self) -> HalabError:
        """The error that this data describes, ready to be raised."""
        error = ERROR_CLASSES.get(self.kind, LabError)(self.expected, self.seen, self.fix)
        if isinstance(error, DeadlinePassed):
            error.wait, error.command = self.wait, self.command
        return error
