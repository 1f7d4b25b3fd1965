from collections.abc import Callable

import pytest

from halab.cluster import corosync
from halab.core.command import Result
from halab.core.errors import StudentError

Read = Callable[[str], str]


class Answers:
    """A node that answers one command's result."""

    name = "pacemaker01"

    def __init__(self, status: int, stdout: str = "", stderr: str = "") -> None:
        self.result = Result(self.name, "", status, stdout, stderr)

    def run(self, command: str, *args: object, timeout: float) -> Result:
        return self.result


def test_cmap_keeps_every_key_with_its_value(captured: Read) -> None:
    text = captured("cmap.txt")
    found = corosync.parse_cmap(text)
    assert len(found) == len(text.splitlines())
    assert found["totem.cluster_name"] == "lab"
    assert found["nodelist.node.1.ring0_addr"] == "192.168.100.11"
    assert found["system.allow_knet_handle_fallback"] == "yes"


def test_cmap_keeps_spaces_and_parentheses_of_a_value(captured: Read) -> None:
    assert (
        corosync.parse_cmap(captured("cmap.txt"))["runtime.members.1.ip"].strip()
        == "r(0) ip(192.168.100.10)"
    )


def test_cmap_leaves_out_lines_without_a_value() -> None:
    malformed = (
        "totem.version (u32) = 2\nFailed to initialize the cmap API. Error "
        "CS_ERR_LIBRARY\n = \nkey = value\nblob (bin)\n"
    )
    assert corosync.parse_cmap(malformed) == {"totem.version": "2"}


def test_members_of_a_whole_cluster_have_all_joined(captured: Read) -> None:
    assert corosync.parse_members(corosync.parse_cmap(captured("cmap.txt"))) == {
        1: "joined",
        2: "joined",
        3: "joined",
    }


def test_members_of_the_first_node_alone_are_itself(captured: Read) -> None:
    assert corosync.parse_members(corosync.parse_cmap(captured("cmap-one-of-three.txt"))) == {
        1: "joined"
    }


def test_lost_members_have_left(captured: Read) -> None:
    assert corosync.parse_members(corosync.parse_cmap(captured("cmap-two-left.txt"))) == {
        1: "joined",
        2: "left",
        3: "left",
    }


def test_a_map_without_members_has_no_members() -> None:
    assert (
        corosync.parse_members(
            {"runtime.members.x.status": "joined", "runtime.members.1.ip": "r(0)"}
        )
        == {}
    )


def test_joined_counts_only_members_that_are_there(captured: Read) -> None:
    assert corosync.joined(Answers(0, captured("cmap-two-left.txt"))) == [1]
    assert corosync.joined(Answers(0, captured("cmap.txt"))) == [1, 2, 3]


def test_joined_is_empty_where_corosync_is_down() -> None:
    assert (
        corosync.joined(
            Answers(1, stderr="Failed to initialize the cmap API. Error CS_ERR_LIBRARY")
        )
        == []
    )


def test_cmap_of_a_node_without_corosync_names_node_and_reason() -> None:
    with pytest.raises(
        StudentError,
        match=r"corosync runs on pacemaker01(?s:.*)CS_ERR_LIBRARY(?s:.*)systemctl status corosync",
    ):
        corosync.cmap(
            Answers(1, stderr="Failed to initialize the cmap API. Error CS_ERR_LIBRARY\n")
        )


def test_links_of_a_healthy_cluster_are_all_connected(captured: Read) -> None:
    assert corosync.parse_links(corosync.parse_cmap(captured("cmap-stats.txt"))) == {
        (1, 0): True,
        (2, 0): True,
        (3, 0): True,
    }


def test_links_to_nodes_without_power_are_not_connected(captured: Read) -> None:
    found = corosync.parse_links(corosync.parse_cmap(captured("cmap-stats-two-left.txt")))
    assert found == {(1, 0): True, (2, 0): False, (3, 0): False}


def test_the_configuration_map_has_no_links(captured: Read) -> None:
    assert corosync.parse_links(corosync.parse_cmap(captured("cmap.txt"))) == {}


def test_timeouts_are_those_in_effect_and_not_those_in_the_file(captured: Read) -> None:
    found = corosync.parse_cmap(captured("cmap.txt"))
    assert found["totem.token"] == "3000"
    assert corosync.timeouts(found) == (3650, 4380)


def test_a_link_connects_after_some_answers(captured: Read) -> None:
    found = corosync.parse_cmap(captured("cmap.txt"))
    interval = int(found["runtime.config.totem.interface.0.knet_ping_interval"])
    assert corosync.compute_connect_time(found, 0) == 2 * interval
    found["totem.interface.0.knet_pong_count"] = "5"
    assert corosync.compute_connect_time(found, 0) == 5 * interval


@pytest.mark.parametrize("value", [None, "", "soon", "-1", "9" * 5000])
def test_timeouts_of_a_map_without_such_numbers_are_an_error(value: str | None) -> None:
    cmap = {"runtime.config.totem.token": "3650"}
    if value is not None:
        cmap["runtime.config.totem.consensus"] = value
    with pytest.raises(StudentError, match=r"a number for runtime\.config\.totem\.consensus"):
        corosync.timeouts(cmap)


@pytest.mark.parametrize(("status", "quorate"), [(0, True), (2, False), (1, None), (127, None)])
def test_quorum_is_yes_no_or_unknown_by_the_exit_status(status: int, quorate: bool | None) -> None:
    assert corosync.quorate(Answers(status)) is quorate


#: Debian 13, corosync 3.1.9: the end of what `corosync-quorumtool -s` prints about votequorum.
STATUS = "Quorum:           2  \nFlags:            Quorate LastManStanding \n"


def test_the_rules_in_force_are_among_the_flags() -> None:
    assert corosync.read_quorum_rules(Answers(0, STATUS)) == ["last_man_standing"]
    pair = STATUS.replace("LastManStanding", "2Node WaitForAll Qdevice")
    assert corosync.read_quorum_rules(Answers(2, pair)) == ["two_node", "wait_for_all"]
    assert corosync.read_quorum_rules(Answers(1, stderr="Cannot initialize QUORUM service")) == []


def test_a_cipher_of_none_is_no_encryption_whatever_secauth_says() -> None:
    cases = [
        ({}, False),
        ({"totem.secauth": "on"}, True),
        ({"totem.secauth": "on", "totem.crypto_cipher": "none"}, False),
        ({"totem.crypto_cipher": "aes256"}, True),
        ({"totem.crypto_cipher": "aes256", "totem.transport": "udpu"}, False),
    ]
    assert [corosync.is_encrypting(cmap) for cmap, _ in cases] == [want for _, want in cases]


NODES = {k: (f"pacemaker0{k}", f"192.168.100.{9 + k}") for k in (1, 2, 3)}


def test_each_node_id_has_its_name_and_its_address(captured: Read) -> None:
    assert corosync.parse_identities(corosync.parse_cmap(captured("cmap.txt"))) == NODES


def test_a_node_that_left_keeps_its_address_and_one_that_never_joined_has_no_address(
    captured: Read,
) -> None:
    assert corosync.parse_identities(corosync.parse_cmap(captured("cmap-two-left.txt"))) == NODES
    assert corosync.parse_identities(corosync.parse_cmap(captured("cmap-one-of-three.txt"))) == {
        1: NODES[1],
        2: ("pacemaker02", ""),
        3: ("pacemaker03", ""),
    }


def test_a_node_without_a_name_has_an_empty_one(captured: Read) -> None:
    text = "".join(
        line
        for line in captured("cmap.txt").splitlines(True)
        if not line.startswith("nodelist.node.1.name ")
    )
    assert corosync.parse_identities(corosync.parse_cmap(text)) == NODES | {2: ("", NODES[2][1])}


def test_names_go_with_the_node_id_and_not_with_the_place_in_the_list(captured: Read) -> None:
    text = captured("cmap.txt").replace(
        "nodelist.node.0.nodeid (u32) = 1", "nodelist.node.0.nodeid (u32) = 7"
    )
    assert corosync.parse_identities(corosync.parse_cmap(text))[7] == ("pacemaker01", "")


MALFORMED = (
    "Failed to initialize the cmap API.\nnodelist.node.x.nodeid (u32) = 1\n"
    "nodelist.node.0.nodeid = 1\ntotem.tokn = 1\n = \n"
)


def test_an_unknown_option_is_named_with_the_one_that_is_most_like_it() -> None:
    cmap = {"totem.tokn": "1000", "nodelist.node.0.zzz": "1", "totem.token": "1000"}
    assert list(map(str, corosync.find_unknown_options(cmap))) == [
        "nodelist.node.0.zzz",
        "totem.tokn (did you mean token?)",
    ]


def test_a_map_that_is_malformed_has_neither_nodes_nor_options() -> None:
    cmap = corosync.parse_cmap(MALFORMED)
    assert (corosync.parse_identities(cmap), corosync.find_unknown_options(cmap)) == ({}, [])
    assert (corosync.parse_identities({}), corosync.find_unknown_options({})) == ({}, [])


def test_a_malformed_address_of_a_member_is_empty() -> None:
    cmap = corosync.parse_cmap(
        "nodelist.node.0.nodeid (u32) = 1\nruntime.members.1.ip (str) = r(0) ip\n"
    )
    assert corosync.parse_identities(cmap) == {1: ("", "")}


@pytest.mark.parametrize("number", ["", "one", "٣", "9" * 5000])
def test_a_node_without_a_number_as_its_id_is_left_out(number: str) -> None:
    cmap = {"nodelist.node.0.nodeid": number, "nodelist.node.1.nodeid": "2"}
    assert corosync.parse_identities(cmap) == {2: ("", "")}


def test_numbers_too_long_for_corosync_are_passed_over() -> None:
    long = "9" * 5000
    assert corosync.parse_members({f"runtime.members.{long}.status": "joined"}) == {}
    assert corosync.parse_links({f"stats.knet.node1.link{long}.connected": "1"}) == {}
    assert corosync.read_quorum_votes(Answers(0, f"Quorum:  {'9' * 20}")) == int("9" * 20)
    with pytest.raises(StudentError, match="tx_crypt_packets"):
        corosync.count_encrypted_packets(
            Answers(0, f"stats.knet.handle.tx_crypt_packets (u64) = {long}")
        )


def test_statistics_without_encrypted_packets_count_zero() -> None:
    assert corosync.count_encrypted_packets(Answers(0, "stats.x (u64) = 1")) == 0
    assert (
        corosync.count_encrypted_packets(Answers(0, "stats.knet.handle.tx_crypt_packets (u64) = 7"))
        == 7
    )


def test_a_value_may_contain_any_character_but_a_line_feed() -> None:
    assert corosync.parse_cmap("totem.cluster_name (str) = a\u2028b\n") == {
        "totem.cluster_name": "a\u2028b"
    }


@pytest.mark.parametrize("name", ["cmap.txt", "cmap-one-of-three.txt", "cmap-two-left.txt"])
def test_a_healthy_file_has_no_unknown_option(captured: Read, name: str) -> None:
    assert corosync.find_unknown_options(corosync.parse_cmap(captured(name))) == []


def unknown(captured: Read, *lines: str) -> list[str]:
    cmap = corosync.parse_cmap("\n".join([captured("cmap.txt").rstrip("\n"), *lines]))
    return list(map(str, corosync.find_unknown_options(cmap)))


def compare(started: dict[str, str], running: dict[str, str]) -> dict[str, str]:
    return {key: str(change) for key, change in corosync.compare_settings(started, running).items()}


def test_unknown_options_are_listed_sorted(captured: Read) -> None:
    lines = [
        "totem.vsftype (str) = none",
        "totem.tokn (u32) = 5000",
        "nodelist.node.0.ring0_adr (str) = 192.168.100.10",
        "totem.interface.0.bindnetadr (str) = 10.0.0.0",
        "quorum.two_nodes (u8) = 1",
        "logging.to_sysloog (str) = yes",
        "logging.logger_subsys.QUORUM.debg (str) = on",
        "nodelist.node.2.ring8_addr (str) = 10.0.0.1",
    ]
    found = [text.split()[0] for text in unknown(captured, *lines)]
    assert found == sorted(line.split()[0] for line in lines)


def test_an_option_in_the_wrong_section_is_unknown(captured: Read) -> None:
    assert unknown(captured, "quorum.token (u32) = 1000", "totem.two_node (u8) = 1") == [
        "quorum.token",
        "totem.two_node",
    ]


def test_what_the_file_may_have_besides_is_known(captured: Read) -> None:
    lines = [
        "totem.config_version (u64) = 7",
        "totem.secauth (str) = on",
        "totem.interface.1.linknumber (u8) = 1",
        "nodelist.node.0.quorum_votes (u32) = 1",
        "nodelist.node.0.ring7_addr (str) = 10.7.0.1",
        "quorum.wait_for_all (u8) = 1",
        "quorum.cancel_wait_for_all (u8) = 0",
        "logging.logger_subsys.QUORUM.debug (str) = on",
        "logging.logger_subsys.QUORUM.subsys (str) = QUORUM",
        "system.sched_rr (str) = no",
    ]
    assert unknown(captured, *lines) == []


@pytest.mark.parametrize(
    "key",
    [
        "runtime.config.totem.tokn",
        "runtime.tokn",
        "config.totemconfig_reload_in_progress",
        "uidgid.gid.104",
        "uidgid.config.uid.1",
        "internal_configuration.service.9.tokn",
        "resources.system.tokn",
        "quorum.device.model",
        "nozzle.name",
        "stats.tokn",
    ],
)
def test_keys_of_corosync_itself_and_of_plugins_are_passed_over(captured: Read, key: str) -> None:
    assert unknown(captured, f"{key} (str) = x") == []


SOCKET = 'UNCONN 0 0 192.168.100.10:{} 0.0.0.0:* users:(("corosync",pid=675,fd=29))\n'


def settings(captured: Read, old: str = "", new: str = "") -> dict[str, str]:
    """The settings of a corosync that has read the captured file, with one change."""
    return corosync.parse_settings(
        captured("cmap-conf.txt").replace(old, new) + SOCKET.format(5405)
    )


def test_a_corosync_that_read_its_file_differs_in_nothing(captured: Read) -> None:
    found = settings(captured)
    assert (found["totem.token"], found["UDP sockets"]) == ("1000", "192.168.100.10:5405")
    assert compare(found, settings(captured)) == {}


@pytest.mark.parametrize("name", ["totem.token", "totem.crypto_cipher", "nodelist.node.1.name"])
def test_an_option_that_one_of_the_two_lacks_is_listed(captured: Read, name: str) -> None:
    whole, line = settings(captured), name + r" "
    without = settings(captured, line, "runtime.x ")
    assert compare(without, whole) == {name: f"nothing at the next start, {whole[name]} now"}
    assert compare(whole, without) == {name: f"{whole[name]} at the next start, nothing now"}


def test_options_of_an_interface_and_users_count(captured: Read) -> None:
    lines = "totem.interface.0.mcastport (u16) = 5409\nuidgid.config.uid.33 (u8) = 1\n"
    changed = settings(captured, "totem.token ", f"{lines}totem.token ")
    assert compare(changed, settings(captured)) == {
        "totem.interface.0.mcastport": "5409 at the next start, nothing now",
        "uidgid.config.uid.33": "1 at the next start, nothing now",
    }


@pytest.mark.parametrize(
    ("flag", "option"), [("LastManStanding", "last_man_standing"), ("WaitForAll", "wait_for_all")]
)
def test_a_rule_that_a_reload_changed_only_in_the_map(
    captured: Read, flag: str, option: str
) -> None:
    text, line = captured("cmap-conf.txt"), f"quorum.{option} (u8) = 1\n"
    without, with_rule = "Flags:            Quorate \n", f"Flags:            Quorate {flag} \n"
    deleted = corosync.parse_settings(text + with_rule), corosync.parse_settings(text + without)
    added = (
        corosync.parse_settings(text + line + without),
        corosync.parse_settings(text + line + with_rule),
    )
    name = f"quorum.{option}"
    assert compare(deleted[1], deleted[0]) == {name: "nothing at the next start, 1 now"}
    assert compare(added[1], added[0]) == {name: "1 at the next start, nothing now"}


def test_a_cancelled_wait_for_all_is_no_difference(captured: Read) -> None:
    text = captured("cmap-conf.txt") + SOCKET.format(5405)
    unblocked = corosync.parse_settings(text + "quorum.cancel_wait_for_all (u8) = 0\n")
    assert compare(settings(captured), unblocked) == {}


def test_a_provider_that_a_reload_dropped_from_the_map_runs_on(captured: Read) -> None:
    dropped = settings(captured, "quorum.provider ", "runtime.x ")
    assert dropped["quorum.provider"] == "corosync_votequorum"
    stopped = settings(captured, "runtime.votequorum.this_node_id ", "runtime.x ")
    assert "quorum.provider" not in stopped


def test_another_port_is_told_only_when_no_option_explains_it(captured: Read) -> None:
    now, text = settings(captured), captured("cmap-conf.txt")
    other = corosync.parse_settings(text + SOCKET.format(5409))
    assert compare(other, now) == {
        "UDP sockets": "192.168.100.10:5409 at the next start, 192.168.100.10:5405 now"
    }
    other["totem.token"] = "7000"
    assert compare(other, now) == {"totem.token": "7000 at the next start, 1000 now"}


def test_ports_that_the_kernel_chose_are_all_the_same() -> None:
    text = SOCKET.format(48442) + SOCKET.format(5405) + 'UNCONN 0 0 [::]:111 [::]:* users:(("x"))\n'
    assert corosync.parse_sockets(text) == [("192.168.100.10", "*"), ("192.168.100.10", "5405")]


def test_a_corosync_without_a_membership_gives_no_answer() -> None:
    with pytest.raises(StudentError, match="no membership"):
        corosync.cmap(Answers(124))


@pytest.mark.parametrize(
    ("words", "path"),
    [
        ("/usr/sbin/corosync\n-f\n", "/etc/corosync/corosync.conf"),
        ("/usr/sbin/corosync\n-f\n-c\n/srv/c.conf\n", "/srv/c.conf"),
        ("/usr/sbin/corosync\n-c/srv/c.conf\n-f\n", "/srv/c.conf"),
    ],
)
def test_the_file_that_corosync_read_is_on_its_command_line(words: str, path: str) -> None:
    assert corosync.find_config_path(Answers(0, words)) == path


def test_unknown_sections_are_listed(captured: Read) -> None:
    text = captured("corosync.conf")
    assert corosync.find_unknown_sections(text) == []
    old = (
        "service {\n  ver: 1\n}\nloging {\n}\ntotem {\n  logging {\n  }\n}\nquorum "
        "{\n  device {\n    net {\n    }\n  }\n}\n"
    )
    assert corosync.find_unknown_sections(text + old) == ["loging", "service", "totem.logging"]
