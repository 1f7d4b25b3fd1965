"""The commands under "On real servers" build the cluster by themselves, over plain SSH."""

import re

import nbformat

from halab.course import chapters

#: Where a block of commands runs, and the block.
BLOCK = re.compile(r"\*\*On (every|the first) node\b.*?```bash\n(.*?)```", re.S)
CHAPTERS = chapters.pick("02", "05")


def blocks(chapter):
    cells = nbformat.read(chapters.path(chapter), as_version=4).cells
    (text,) = [cell.source for cell in cells if cell.source.startswith("## On real servers")]
    found = BLOCK.findall(text)
    assert len(found) == text.count("```bash") > 0
    return found


def test_they_give_a_cluster_that_passes_the_checks_of_02_to_05(new_lab):
    live = new_lab().up()
    keys = live.settings.paths.keys
    options = ["-i", str(keys / "id_ed25519"), "-o", f"UserKnownHostsFile={keys}/known_hosts"]

    def ssh(node, commands):
        script = f"set -e; exec < /dev/null\n{commands}"
        argv = ["ssh", "-F", "/dev/null", *options, f"root@{node.address}", script]
        done = live.halab("exec", "--", *argv, timeout=300)
        assert done.ok, f"{node.name}: {commands}\n{done.stdout}{done.stderr}"

    nodes = live.settings.identities
    for node in nodes:  # as on any Debian, an installation starts the services
        ssh(node, "rm /usr/sbin/policy-rc.d")
    for chapter in CHAPTERS:
        for where, commands in blocks(chapter):
            for node in nodes if where == "every" else nodes[:1]:
                ssh(node, commands)
    done = live.halab("check", *CHAPTERS, timeout=600)
    assert done.ok, done.stdout + done.stderr
