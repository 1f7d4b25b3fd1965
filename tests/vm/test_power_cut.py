"""What a machine keeps across a power cut."""

import time

from tests.live.livelab import labs

#: Seconds after which a command counts as hanging, on the busiest machine.
TIME_LIMIT = 1800
#: As in chapter 07: a new file, and a link that enables it.
WRITE = "echo kept > /etc/new.service && ln -s /etc/new.service /etc/enabled.service"


def test_a_file_of_three_seconds_ago_survives():
    with labs() as make:
        live = make(engine="vm", nodes=2)
        done = live.halab("up", timeout=TIME_LIMIT)
        assert done.ok, done.stderr

        def after_a_cut():
            node = live.lab.nodes[0]
            node.check_output(WRITE)
            time.sleep(3)
            node.power_off()
            node.start()
            node.wait_for_ssh()
            return node.run("cat /etc/enabled.service").stdout

        assert live.within(after_a_cut, TIME_LIMIT) == "kept\n"
