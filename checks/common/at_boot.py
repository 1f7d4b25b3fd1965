"""List what a node starts by itself at boot, from the files on its disk.

This program runs on the node: `python3 - < at_boot.py`. It reads each unit and script that starts
at boot, and the scripts that those name. It prints a JSON object: name -> text without comments.

A grading records the answer under a digest of this file. After any change here, `--regrade` needs
a new lab for the checks that ask for it.
"""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from glob import glob
from pathlib import Path

#: A path in a folder where people keep their own scripts. We do not read the programs of packages.
OWN_SCRIPT = re.compile(r"/(?:etc|opt|root|home|srv|usr/local)/[\w./@+-]+")
#: Scripts that run at boot if they are executable: rc.local (systemd-rc-local-generator(8)), the
#: hooks of ifup(8), and generators (systemd.generator(7)).
BOOT_SCRIPTS = (
    "/etc/rc.local",
    "/etc/network/if-pre-up.d/*",
    "/etc/network/if-up.d/*",
    "/etc/systemd/system-generators/*",
)
#: The folders for the unit files that people write (systemd.unit(5)).
UNIT_FOLDERS = ("/etc/systemd/system", "/usr/local/lib/systemd/system")
#: A link in a folder `UNIT.SUFFIX` starts its target together with that unit.
LINK_FOLDER_SUFFIXES = ("wants", "requires", "upholds")
#: The properties in which a unit names the other units that it starts (systemd.unit(5)).
DEPENDENCY_PROPERTIES = ("Requires", "Wants", "BindsTo", "Upholds", "OnSuccess", "Triggers")
#: A service -> the patterns of the files that it reads when it starts.
FILES_BY_SERVICE = {
    "systemd-networkd.service": "/etc/systemd/network/*.net*",
    "systemd-udevd.service": "/etc/udev/rules.d/*",
    "cron.service": "/etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/*",
}
#: A comment or a unit's description. Neither starts anything.
REMARK = re.compile(r"(?m)^\s*([#;]|Description\s*=).*$")


def read_output(*command: str) -> str:
    """Run a command and return what it prints, whatever its exit status."""
    return subprocess.run(command, capture_output=True, text=True, errors="replace").stdout


def read_file(path: str) -> str:
    """Return the text of a file; empty if the file is missing, unreadable or binary."""
    try:
        return Path(path).read_text()
    except (OSError, UnicodeDecodeError):
        return ""


def read_properties(names: set[str]) -> dict[str, dict[str, str]]:
    """Return name -> properties for these units, from one call of systemctl."""
    if not names:
        return {}
    wanted = ",".join(["Id", "FragmentPath", "DropInPaths", *DEPENDENCY_PROPERTIES])
    output = read_output("systemctl", "show", f"--property={wanted}", "--", *sorted(names))
    units = {}
    for block in output.split("\n\n"):
        properties = {}
        for line in block.splitlines():
            key, _, value = line.partition("=")
            properties[key] = value
        if "Id" in properties:
            units[properties["Id"]] = properties
    return units


def find_started_units() -> dict[str, dict[str, str]]:
    """Return name -> properties for each unit that a boot starts, also by a timer, path or socket.

    systemd needs 2 ms for the properties of a unit, so we ask for each unit only once.
    """
    links: list[Path] = []
    for folder in UNIT_FOLDERS:
        for suffix in LINK_FOLDER_SUFFIXES:
            links += map(Path, glob(f"{folder}/*.{suffix}/*"))
    names = {read_output("systemctl", "get-default").strip()}
    started: dict[str, dict[str, str]] = {}
    while new_names := names - started.keys():
        new_units = read_properties(new_names)
        # systemctl answers for an alias under the unit's real name, so note the alias as well.
        started |= {name: {} for name in new_names} | new_units
        for properties in new_units.values():
            for dependency in DEPENDENCY_PROPERTIES:
                names.update(properties.get(dependency, "").split())
        for link in links:  # systemd may not have read them yet
            if link.parent.stem in started:
                names.add(link.name)
    return started


def list_unit_files(properties: dict[str, str]) -> list[str]:
    """Return the paths of a unit's file, if it has one, and of its drop-ins."""
    return f"{properties.get('FragmentPath', '')} {properties.get('DropInPaths', '')}".split()


def list_init_scripts(started: dict[str, dict[str, str]]) -> list[str]:
    """Return the System V scripts that systemd starts, because no unit file has their name."""
    links_by_unit = {}
    for link in glob("/etc/rc[S2345].d/S*"):
        links_by_unit[Path(link).name[3:] + ".service"] = link  # `S01apache2` starts apache2
    units = started | read_properties(links_by_unit.keys() - started.keys())
    scripts = []
    for name in sorted(links_by_unit):
        if not list_unit_files(units.get(name, {})):
            scripts.append(links_by_unit[name])
    return scripts


def read_boot_texts() -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each service, script and interface that starts at boot."""
    started = find_started_units()
    for name in sorted(started):
        if name.endswith(".service"):
            yield name, "\n".join(read_file(path) for path in list_unit_files(started[name]))

    paths = list_init_scripts(started)
    for pattern in BOOT_SCRIPTS:
        paths += [path for path in glob(pattern) if os.access(path, os.X_OK)]
    for service, patterns in FILES_BY_SERVICE.items():
        if service in started:
            for pattern in patterns.split():
                paths += glob(pattern)
    for path in paths:
        yield path, read_file(path)

    interfaces = read_output("ifquery", "--list")
    interfaces += read_output("ifquery", "--list", "--allow=hotplug")
    for name in sorted(set(interfaces.split())):
        yield f"interface {name}", read_output("ifquery", name)


def add_named_scripts(text: str) -> str:
    """Return a text followed by the scripts that it names, all without comments or descriptions."""
    seen_paths: set[str] = set()
    finished_texts = []
    pending_texts = [text]
    while pending_texts:
        code = REMARK.sub("", pending_texts.pop())
        finished_texts.append(code)
        for path in OWN_SCRIPT.findall(code):
            if path not in seen_paths:
                seen_paths.add(path)
                pending_texts.append(read_file(path))
    return "\n".join(finished_texts)


if __name__ == "__main__":
    print(json.dumps({name: add_named_scripts(text) for name, text in read_boot_texts()}))
