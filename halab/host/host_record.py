"""The record of a lab host: what it was started with.

`halabctl.root_side.startup` writes it as root. The lab's owner and the processes inside read it.
"""

from typing import Annotated, Any

from pydantic import BaseModel, BeforeValidator, ConfigDict, ValidationError

from halab.core.capabilities import ENGINES, Capabilities
from halab.core.errors import LabError
from halab.core.settings import Settings
from halab.core.validation import describe_first_problem
from halab.host.user_ids import STUDENTS

#: A lab host runs the code that it started with. Raise this number for each release, and whenever
#: such a lab host would lack a verb of the broker or a protection: halab then asks for a restart.
REVISION = 3


class HostRecord(BaseModel):
    """What a lab host was started with."""

    model_config = ConfigDict(frozen=True)

    #: The `REVISION` of the halab that started or migrated the lab.
    revision: int = 0
    #: The lab's settings, as `Settings.model_dump` gives them.
    settings: dict[str, Any]
    #: The owner's user id, and the name of the owner's group.
    uid: int
    group: str
    #: The group's id, because a lab host cannot look up accounts that are served from /run.
    gid: Annotated[int, BeforeValidator(lambda gid: gid or 0)] = 0  # stored records may have null
    #: Random, and tells two labs of the same name apart. A lab that resumes keeps it.
    instance: str
    #: When it was started, in UTC (ISO 8601).
    start: str
    #: Versions of halab, the kernel and the image's packages.
    versions: dict[str, str] = {}
    #: The folder of the golden image, and the digest of its content; empty where there is none.
    image: str = ""
    image_digest: str = ""
    #: Engine vm: the folder of the machines' image, their accelerator, why it was chosen, and by
    #: which factor it lengthens all waits.
    machine_image: str = ""
    accel: str = ""
    why: str = ""
    slowness: float = 1
    #: `host = "system"`: user and group that QEMU runs as, and the name server for the nodes.
    qemu: tuple[int, int] | None = None
    nameserver: str | None = None

    @property
    def capabilities(self) -> Capabilities | None:
        """What this lab can do; None if this version of halab does not know its engine."""
        return ENGINES.get((str(self.settings.get("engine")), str(self.settings.get("host"))))

    @property
    def has_two_sides(self) -> bool:
        """True when notebooks run on a side of their own (`halab.host.student_side`)."""
        return self.capabilities is not None and self.capabilities.private_host

    @property
    def student(self) -> int:
        """The id, on the machine, of the user that notebooks run as."""
        return STUDENTS.outside if self.has_two_sides else self.uid

    def load_settings(self) -> Settings:
        """Return the lab's settings. Raises LabError if this halab cannot read them."""
        try:
            return Settings(**self.settings)
        except ValidationError as error:
            raise LabError(
                f"the lab was started by another version of halab: {describe_first_problem(error)}",
                fix="halab down, then halab up",
            ) from None
