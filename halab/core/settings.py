"""The one validated configuration. No other module contains an address.

Settings come from `HALAB_*` environment variables, then from a file (`halab.toml`), then from the
defaults below. Everything about node k follows from k: its name is `pacemaker` and k
in two digits, its address is the subnet's 9 + k, the last byte of its MAC is 10 + k in decimal
digits, its corosync node id is k. So pacemaker01 is 192.168.100.10 and 52:54:00:9b:d5:11, as in the
handbook.
"""

import os
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any, Literal
from uuid import NAMESPACE_DNS, uuid5

from pydantic import Field, ValidationError, model_validator
from pydantic_settings import (
    BaseSettings,
    PydanticBaseSettingsSource,
    SettingsConfigDict,
    SettingsError,
    TomlConfigSettingsSource,
)

from halab.core import toml_files
from halab.core.capabilities import ENGINES, Capabilities
from halab.core.errors import UsageError, WrongSetting, make_unknown_name_error
from halab.core.files import get_calling_user, read_config, refuse_untrusted
from halab.core.inventory import Machine
from halab.core.paths import IN_CHECKOUT, LAB_HOST_MARKER, ROOT, WRITABLE, LabPaths

#: Root's password on the console. sshd accepts keys only, so it is useless over the network.
CONSOLE_PASSWORD = "halab"

PREFIX = "HALAB_"
#: The command that lists the settings.
LIST_COMMAND = "halab doctor --settings"
#: Exists when the kernel has a datapath for Open vSwitch.
OVS_MODULE = Path("/sys/module/openvswitch")
#: Set by halab itself for the processes that it starts inside the lab host.
INTERNAL_VARIABLES = {
    "HALAB_CELL",
    "HALAB_COMMAND",
    "HALAB_DESK",
    "HALAB_DOWNLOADS",
    "HALAB_INSIDE",
    "HALAB_RELAYED",
    "HALAB_REPORT",
}
#: Names another settings file.
CONFIG_VARIABLE = "HALAB_CONFIG"


@dataclass(frozen=True)
class Identity:
    """A node's number k (1 to 16), and everything that follows from it."""

    number: int
    name: str
    address: IPv4Address
    mac: str
    machine: Machine | None = None

    @property
    def uuid(self) -> str:
        """The node's UUID follows from its name, so a node that is made again keeps its UUID."""
        return str(uuid5(NAMESPACE_DNS, self.name))


class ConfigFile(TomlConfigSettingsSource):
    """Reads `halab.toml` so that the bytes it parses are those whose owner was checked."""

    def _read_file(self, file_path: Any) -> dict[str, Any]:
        """Return the settings in the file. Raises UsageError as `read_config` does."""
        return toml_files.parse(read_config(file_path))


class Settings(BaseSettings):
    """A lab's configuration; immutable."""

    model_config = SettingsConfigDict(env_prefix=PREFIX, extra="forbid", frozen=True)

    name: str = Field(
        "halab",
        pattern=r"^[a-z][a-z0-9-]{0,19}$",
        description="Name of the lab. Labs with different names run side by side.",
    )
    engine: Literal["lxc", "vm", "ssh"] = Field(
        "lxc",
        description="What a node is: a container (lxc), a virtual machine (vm), "
        "or an existing machine (ssh).",
    )
    host: Literal["private", "system"] = Field(
        "private",
        description="Where the nodes run: in a lab host of their own (private), "
        "or, with engine vm, in this machine's own libvirt (system).",
    )
    machines: tuple[Machine, ...] = Field(
        (),
        max_length=16,
        description="With engine ssh: the machines, in the order of the nodes.",
    )
    release: Literal["trixie", "bookworm"] = Field(
        "trixie", description="Debian release of the nodes: trixie (13) or bookworm (12)."
    )
    nodes: int = Field(3, ge=2, le=16, description="Number of nodes.")
    node_name: str = Field(
        "pacemaker",
        pattern=r"^[a-z]{3,12}$",
        description="First part of the nodes' names, as in pacemaker01.",
    )
    subnet: IPv4Network = Field(
        IPv4Network("192.168.100.0/24"), description="Network of the nodes, a /24."
    )
    virtual_ip: IPv4Address = Field(
        IPv4Address("192.168.100.100"), description="The address that the cluster provides."
    )
    token_timeout: int = Field(
        1000,
        ge=1000,
        le=5000,
        description="Corosync's token timeout after chapter 02, in ms; timeout_scale lengthens it.",
    )
    bridge: str = Field(
        "ubuntu_br",
        pattern=r"^[a-z][a-z0-9_-]{0,14}$",
        description="Name of the bridge that connects the nodes.",
    )
    bridge_type: Literal["linux", "openvswitch"] = Field(
        "linux", description="The kernel's own bridge (linux), or Open vSwitch (openvswitch)."
    )
    uplink: bool = Field(
        False, description="Whether the nodes also reach the real Internet, through NAT."
    )
    outside: IPv4Network = Field(
        IPv4Network("203.0.113.0/24"),
        description="Network that represents the Internet in the lab, a /24 (RFC 5737).",
    )
    accel: Literal["auto", "kvm", "tcg"] = Field(
        "auto",
        description="With engine vm: KVM (kvm), emulation (tcg), or KVM where it works (auto).",
    )
    vcpus: int = Field(1, ge=1, le=16, description="With engine vm: virtual CPUs of a node.")
    memory: int = Field(1024, ge=512, le=65536, description="Memory of a node, in MiB.")
    disks: bool = Field(
        False,
        description="With engine vm: whether each node has an empty disk of its own, "
        "and one that all nodes share.",
    )
    mirror: str | None = Field(
        None,
        pattern=r"^[a-z+]+:[^\x00-\x20]+$",
        description="Debian mirror from which the image is built; by default Debian's own.",
    )
    timeout_scale: float = Field(
        1.0, gt=0, le=100, description="Factor for every timeout: 2 if a machine is half as fast."
    )
    state: Path = Field(
        Path("/var/lib/halab"), description="Folder in which labs keep their disks and state."
    )
    cache: Path = Field(
        Path("/var/cache/halab"), description="Folder of the images and the snapshots."
    )
    course: Path | None = Field(
        None, description="Folder with chapters of your own, as an absolute path."
    )

    @classmethod
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        """Tell pydantic the sources by priority: arguments, the environment, the file."""
        return init_settings, env_settings, ConfigFile(settings_cls, find_config_file())

    @model_validator(mode="before")
    @classmethod
    def _expand_shorthands(cls, given: Any) -> Any:
        """Expand two shorthands in the given settings.

        `bridge = "openvswitch"` means a bridge of that type, under the handbook's name. `machines`
        without `nodes` means one node per machine.
        """
        if not isinstance(given, dict):
            return given
        values = dict(given)
        if values.get("bridge") == "openvswitch":
            del values["bridge"]
            values["bridge_type"] = "openvswitch"
        machines = values.get("machines")
        if machines and isinstance(machines, (list, tuple)):
            values.setdefault("nodes", len(machines))
        return values

    @model_validator(mode="after")
    def _validate_machines(self) -> Settings:
        machines = self.machines
        if self.engine == "ssh" and not machines:
            raise ValueError("engine ssh has no machines: add [[machines]] to halab.toml")
        if machines and self.engine != "ssh":
            raise ValueError(f"machines need engine ssh, but the engine is {self.engine}")
        if machines and self.nodes != len(machines):
            raise ValueError(f"nodes is {self.nodes}, but there are {len(machines)} machines")
        addresses = [machine.address for machine in machines]
        for address in addresses:
            if addresses.count(address) > 1:
                raise ValueError(f"{address} occurs twice among the machines")
            if address not in self.subnet:
                raise ValueError(
                    f"{address} is not in the subnet {self.subnet}, where the virtual IP is"
                )
        return self

    @model_validator(mode="after")
    def _validate_host(self) -> Settings:
        if self.host == "private":
            return self
        if self.engine != "vm":
            raise ValueError(
                f'host = "system" needs engine = "vm", but the engine is {self.engine}'
            )
        if self.uplink:
            raise ValueError(
                'uplink = true cannot be combined with host = "system", which always has an uplink'
            )
        return self

    @model_validator(mode="after")
    def _validate_addresses(self) -> Settings:
        if self.subnet.prefixlen != 24 or self.outside.prefixlen != 24:
            raise ValueError("subnet and outside must be /24 networks")
        if self.subnet.overlaps(self.outside):
            raise ValueError(f"subnet {self.subnet} and outside {self.outside} overlap")
        if self.virtual_ip not in self.subnet:
            raise ValueError(f"virtual_ip {self.virtual_ip} is not in the subnet {self.subnet}")
        reserved = {self.host_address, self.subnet.network_address, self.subnet.broadcast_address}
        numbers = range(1, self.nodes + 1) if self.machines else range(1, 17)
        reserved.update(self.identity(k).address for k in numbers)
        if self.virtual_ip in reserved:
            raise ValueError(
                f"virtual_ip {self.virtual_ip} is reserved for the lab host, a node or the network"
            )
        return self

    @property
    def capabilities(self) -> Capabilities:
        """What a lab with these settings can do: callers ask this, never the engine's name."""
        return ENGINES[self.engine, self.host]

    @property
    def host_address(self) -> IPv4Address:
        """The lab host's end of the bridge."""
        return self.subnet[1]

    @property
    def uplink_address(self) -> IPv4Address:
        """The lab host's address in the network that stands for the Internet."""
        return self.outside[1]

    @property
    def outside_address(self) -> IPv4Address:
        """The server that stands for the Internet: a web server, and the nodes' name server."""
        return self.outside[10]

    @property
    def token(self) -> int:
        """The token timeout that chapter 02 ends with, in ms: longer on a slow machine.

        By default it is that of corosync 2 (corosync.conf(5)).
        """
        return round(self.token_timeout * max(self.timeout_scale, 1))

    @cached_property
    def identities(self) -> tuple[Identity, ...]:
        """The nodes, in their order."""
        numbers = range(1, self.nodes + 1)
        return tuple(self.identity(k) for k in numbers)

    def identity(self, k: int) -> Identity:
        """Return the identity of node k, counted from 1."""
        name = f"{self.node_name}{k:02d}"
        if self.machines:
            machine = self.machines[k - 1]
            return Identity(k, name, machine.address, "", machine)
        return Identity(k, name, self.subnet[9 + k], f"52:54:00:9b:d5:{10 + k:02d}")

    @property
    def datapath(self) -> str:
        """The type of Open vSwitch's datapath (ovs-vswitchd.conf.db(5)).

        It is `system` if the kernel has the module, else `netdev`, which needs none.
        """
        return "system" if OVS_MODULE.exists() else "netdev"

    def scale_timeouts(self, factor: float) -> Settings:
        """Return a copy whose `timeout_scale` is multiplied by a factor, up to 100."""
        scale = min(self.timeout_scale * factor, 100)
        return self.model_copy(update={"timeout_scale": scale})

    @property
    def names(self) -> dict[str, object]:
        """The settings by the names that they have in a cell's shell and in a check's advice."""
        return {
            "BRIDGE": self.bridge,
            "GATEWAY": self.host_address,
            "SUBNET": self.subnet,
            "PREFIX": str(self.host_address).rpartition(".")[0],
            "OUTSIDE": self.outside_address,
            "VIP": self.virtual_ip,
            "NODES": " ".join(node.name for node in self.identities),
            "OTHERS": " ".join(node.name for node in self.identities[1:]),
            "ADDRESSES": " ".join(str(node.address) for node in self.identities),
            "TOKEN": self.token,
            "DOUBLE_TOKEN": 2 * self.token,
            "BRIDGE_TYPE": self.bridge_type,
            "DATAPATH": self.datapath,
        }

    @property
    def folder(self) -> Path:
        """The folder of this lab's state while it runs."""
        return self.state / self.name

    @property
    def paths(self) -> LabPaths:
        """Where this lab keeps each thing while it runs."""
        return LabPaths(self.folder)


def find_config_file() -> Path:
    """Return the path of `halab.toml`: at the top of the checkout, or else in `~/.config`.

    We never look in the working directory, because notebooks may be able to write there.
    """
    if CONFIG_VARIABLE in os.environ:
        return Path(os.environ[CONFIG_VARIABLE])
    if IN_CHECKOUT:
        return ROOT / "halab.toml"
    return Path(get_calling_user().pw_dir) / ".config" / "halab.toml"


def load(**given: object) -> Settings:
    """Return the settings: arguments override the environment, which overrides the file.

    An argument that is None counts as not given. Raises UsageError that names the setting, what it
    must be and what was given.
    """
    names = {name for name in os.environ if name.startswith(PREFIX)} - INTERNAL_VARIABLES
    environment = {name: os.environ[name] for name in names}
    arguments = {name: value for name, value in given.items() if value is not None}
    # Every wait calls this: while environment and file are the same, the answer comes from a cache.
    return _load_cached(
        frozenset(environment.items()),
        read_config(find_config_file()),
        frozenset(arguments.items()),
    )


@lru_cache(maxsize=8)
def _load_cached(
    environment: frozenset[tuple[str, str]], file: bytes, given: frozenset[tuple[str, object]]
) -> Settings:
    """Validate the settings. `environment` and `file` only serve as the key of the cache."""
    known_variables = {PREFIX + name.upper() for name in Settings.model_fields}
    for name in sorted(name for name, _ in environment):
        if name not in known_variables | {CONFIG_VARIABLE}:
            raise _explain_unknown(name, known_variables)
    try:
        settings = Settings(**dict(given))  # type: ignore[arg-type]
    except ValidationError as error:
        raise _explain_invalid(error) from None
    except (ValueError, RecursionError) as error:  # of TOML, UTF-8 or JSON, or of a huge number
        raise _explain_unreadable(error) from None
    refuse_untrusted(settings.state, "state")
    refuse_untrusted(settings.folder, "state")
    refuse_untrusted(settings.cache, "cache")
    return settings


@cache
def require_course(folder: Path) -> None:
    """Raise UsageError unless this folder can serve as the setting `course`.

    Root runs the checks in it, so no notebook and no other user may write there. `load` does not
    call this, because a lab must be able to stop without its course.
    """
    if not (folder.is_absolute() and folder.is_dir()):
        message = f"course: {folder} is not the absolute path of a folder"
        fix = "name the folder with your chapters, from / on, or remove the setting"
        raise UsageError(message, fix=fix)
    if any(folder.resolve().is_relative_to(place) for place in WRITABLE):
        raise UsageError(f"course: notebooks can write to {folder}", fix="choose another folder")
    if (
        not LAB_HOST_MARKER.exists()
    ):  # a lab host has checked it, and shows other owners to notebooks
        refuse_untrusted(folder, "course")


def _explain_unknown(name: str, known_names: Iterable[str]) -> WrongSetting:
    """Return the error for a setting that does not exist."""
    error = make_unknown_name_error("setting", name, known_names, LIST_COMMAND)
    return WrongSetting(error.expected, fix=error.fix)


def _explain_invalid(error: ValidationError) -> WrongSetting:
    """Convert the first problem that pydantic found into our own error."""
    problem = error.errors()[0]
    place, given = problem["loc"], problem["input"]
    where = ".".join(str(part) for part in place)
    if problem["type"] == "extra_forbidden" and len(place) == 1:
        return _explain_unknown(where, Settings.model_fields)

    message = problem["msg"].removeprefix("Value error, ")
    if where:
        message = f"{where}: {message}"
    if where and not isinstance(given, dict):
        message += f" (given: {str(given)[:200]})"
    return WrongSetting(f"invalid setting: {message}", fix=f"run `{LIST_COMMAND}` for the list")


def _explain_unreadable(error: Exception) -> UsageError:
    """Return the error for a damaged halab.toml, or for damaged JSON in the environment."""
    if isinstance(error, SettingsError):
        return WrongSetting(
            f"unreadable setting in the environment: {error}", fix=f"see `{LIST_COMMAND}`"
        )
    return UsageError(f"halab.toml is not valid TOML: {error}", fix="correct that line of the file")
