"""The puzzles of chapter 16, by the names of their exercises. The notebook tells their stories.

The small functions are named so that a puzzle reads like its story. Some return an event, and the
others a piece of XML.
"""

from .puzzle import Event, Puzzle, Step

START = Event("the cluster starts")
ALL = "ash and elm and oak"
STICKY = (
    '<rsc_defaults><meta_attributes id="rsc-options" resource-stickiness="100"/></rsc_defaults>'
)
PRIMARY = "the promoted Db"
SEPARATED = Event(
    "Files is banned from elm, and the others from ash",
    change="crm_resource -QB -r Files -N elm; "
    "for r in Web Ftp; do crm_resource -QB -r $r -N ash; done",
)
CLEARED = Event("the bans end", change="for r in Files Web Ftp; do crm_resource -U -r $r; done")
#: A week whose first day is a Monday.
DAYS = {"Monday": "2030-01-07", "Friday": "2030-01-11", "Saturday": "2030-01-12"}


def fails(node: str) -> Event:
    return Event(f"{node} fails", f"--node-fail {node}")


def returns(node: str) -> Event:
    return Event(f"{node} returns", f"--node-up {node}")


def only_stopped(resource: str, before: str = "") -> Event:
    """Return the event that stops `resource`, and starts the one that was stopped `before`."""
    role = "crm_resource -r {} --meta -p target-role -v {}"
    again = f"{role.format(before, 'Started')}; " if before else ""
    return Event(
        f"only {resource} is told to stop", change=again + role.format(resource, "Stopped")
    )


def reports(node: str, name: str, value: str) -> Event:
    """Return the event in which a node's attribute gets a value."""
    change = f"crm_attribute -N {node} -n '{name}' -v {value}"
    return Event(f"{name} of {node} becomes {value}", change=change)


def at(day: str, time: str, event: Event | None = None) -> Event:
    """Return the event in which the clock shows this time, and `event` happens, if given."""
    words, options = (f": {event.words}", event.options) if event else ("", "")
    return Event(f"{day}, {time}{words}", f"--set-datetime '{DAYS[day]} {time}:00' {options}")


def primitives(*names: str, inside: str = "") -> str:
    """Return the XML of a dummy primitive for each name, with the XML `inside` in each."""
    return "".join(f'<primitive id="{name}">{inside}</primitive>' for name in names)


def clone(name: str) -> str:
    """Return the XML of a clone NAMEClone around a dummy primitive."""
    return f'<clone id="{name}Clone">{primitives(name)}</clone>'


def prefers(resource: str, node: str, score: object) -> str:
    """Return the XML of a location constraint."""
    name = f"{resource.lower()}-on-{node}"
    return f'<rsc_location id="{name}" rsc="{resource}" node="{node}" score="{score}"/>'


PUZZLES = {
    "ranking": Puzzle(
        primitives("Mail"),
        [
            Step(START, {"Mail": "oak"}),
            Step(fails("oak"), {"Mail": "elm"}),
            Step(fails("elm"), {"Mail": "ash"}),
            Step(returns("elm"), {"Mail": "elm"}),
            Step(returns("oak"), {"Mail": "oak"}),
        ],
    ),
    "licence": Puzzle(
        primitives("Billing"),
        [
            Step(START, {"Billing": "ash or elm"}),
            Step(fails("ash"), {"Billing": "elm"}),
            Step(fails("elm"), {"Billing": ""}),
            Step(returns("ash"), {"Billing": "ash"}),
        ],
        prefers("Billing", "ash", "INFINITY") + prefers("Billing", "elm", "INFINITY"),
    ),
    "elbow-room": Puzzle(
        primitives("Reports", "Shop"),
        [
            Step(START, {"Shop": "oak", "Reports": "elm"}),
            Step(fails("oak"), {"Shop": "elm", "Reports": "ash"}),
            Step(fails("ash"), {"Shop": "elm", "Reports": "elm"}),
            Step(returns("ash"), apart=("Shop", "Reports")),
        ],
        "".join(
            prefers(name, "oak", 200) + prefers(name, "elm", 100) for name in ("Shop", "Reports")
        ),
    ),
    "homesick": Puzzle(
        f'<group id="Shop">{primitives("Disk", "Address", "Web")}</group>{primitives("Wiki")}',
        [
            Step(START, {"Web": "oak", "Wiki": "oak"}),
            Step(fails("oak"), together=("Disk", "Address", "Web")),
            Step(returns("oak"), dict.fromkeys(("Disk", "Address", "Web"), "oak"), calm=("Wiki",)),
        ],
        prefers("Shop", "oak", 200) + prefers("Wiki", "oak", 90),
        STICKY,
    ),
    "side-by-side": Puzzle(
        primitives("Db", "Cache", "App", "Web"),
        [
            Step(
                START,
                ordered=(("Db", "App"), ("Cache", "App"), ("App", "Web")),
                parallel=(("Db", "Cache"),),
            ),
            Step(only_stopped("Db"), {"Db": "", "App": "", "Web": ""}),
            Step(only_stopped("Cache", "Db"), {"Cache": "", "App": "", "Web": ""}),
            Step(only_stopped("App", "Cache"), {"App": "", "Web": ""}),
        ],
    ),
    "tenants": Puzzle(
        primitives("Files", "Web", "Ftp"),
        [
            Step(START, dict.fromkeys(("Files", "Web", "Ftp"), "oak")),
            Step(fails("oak"), together=("Files", "Web", "Ftp")),
            Step(SEPARATED, {"Files": "ash", "Web": "", "Ftp": ""}),
            Step(CLEARED, together=("Files", "Web", "Ftp")),
            Step(only_stopped("Web"), {"Web": ""}, together=("Files", "Ftp")),
            Step(only_stopped("Ftp", "Web"), {"Ftp": ""}, together=("Files", "Web")),
            Step(only_stopped("Files", "Ftp"), {"Files": "", "Web": "", "Ftp": ""}),
        ],
        prefers("Files", "oak", 100),
    ),
    "ripple": Puzzle(
        clone("Mount") + clone("App"),
        [
            Step(START, {"Mount": ALL, "App": ALL}, ordered=(("Mount", "App"),)),
            Step(fails("oak"), calm=("App",)),
            Step(returns("oak"), {"App": ALL}, calm=("App",), ordered=(("Mount", "App"),)),
            Step(only_stopped("MountClone"), {"Mount": "", "App": ""}),
        ],
        '<rsc_order id="mount-then-app" first="MountClone" then="AppClone"/>',
    ),
    "readers": Puzzle(
        '<clone id="DbClone"><primitive id="Db" type="Stateful"/>'
        f'<meta_attributes promotable="true"/></clone>{primitives("WriteIP", "ReadIP")}',
        [
            Step(START, {PRIMARY: "oak", "WriteIP": "oak", "ReadIP": "ash or elm"}),
            Step(fails("ash"), {PRIMARY: "oak", "WriteIP": "oak", "ReadIP": "elm"}),
            Step(
                reports("oak", "master-Db", "-INFINITY"),
                {PRIMARY: "elm", "WriteIP": "elm", "ReadIP": "oak"},
            ),
            Step(fails("oak"), {PRIMARY: "elm", "WriteIP": "elm", "ReadIP": "elm"}),
            Step(reports("elm", "master-Db", "-INFINITY"), {PRIMARY: "", "WriteIP": ""}),
            Step(only_stopped("DbClone"), {"Db": "", "WriteIP": "", "ReadIP": ""}),
        ],
        defaults=STICKY,
        nodes=tuple(f'<instance_attributes master-Db="{score}"/>' for score in (500, 900, 1000)),
    ),
    "crowded": Puzzle(
        primitives("Archive", "Reports", "Shop", inside='<utilization memory="6"/>'),
        [
            Step(START, apart=("Archive", "Reports", "Shop")),
            Step(fails("ash"), {"Archive": ""}, apart=("Reports", "Shop")),
            Step(fails("elm"), {"Archive": "", "Reports": "", "Shop": "oak"}),
            Step(returns("ash"), {"Archive": ""}, apart=("Reports", "Shop")),
            Step(fails("oak"), {"Archive": "", "Reports": "", "Shop": "ash"}),
        ],
        nodes=('<utilization memory="8"/>',) * 3,
    ),
    "sick-disk": Puzzle(
        primitives("Shop") + clone("Smart"),
        [
            Step(reports("oak", "#health-smart", "yellow"), {"Shop": "oak"}),
            Step(reports("oak", "#health-smart", "red"), {"Shop": "elm", "Smart": ALL}),
            Step(reports("elm", "#health-smart", "red"), {"Shop": "ash", "Smart": ALL}),
            Step(reports("oak", "#health-smart", "green"), {"Shop": "oak"}),
        ],
        prefers("Shop", "oak", 200) + prefers("Shop", "elm", 100),
    ),
    "after-hours": Puzzle(
        primitives("Shop"),
        [
            Step(at("Monday", "08:00", fails("oak")), {"Shop": "ash or elm"}),
            Step(at("Monday", "08:59", returns("oak")), {"Shop": "oak"}),
            Step(at("Monday", "09:00", fails("oak")), {"Shop": "ash or elm"}),
            Step(at("Monday", "09:01", returns("oak")), calm=("Shop",)),
            Step(at("Monday", "17:01"), {"Shop": "oak"}),
            Step(at("Friday", "12:00", fails("oak")), {"Shop": "ash or elm"}),
            Step(at("Friday", "16:59", returns("oak")), calm=("Shop",)),
            Step(at("Saturday", "12:00"), {"Shop": "oak"}),
        ],
        prefers("Shop", "oak", 100),
    ),
}

#: The cluster of the last section. Db and Files each have two nodes, but share only oak.
AUDIT = Puzzle(
    primitives("Cache", "Db", "Files", "Web"),
    [],
    '<rsc_location id="db-not-on-ash" rsc="Db" node="ash" score="-INFINITY"/>'
    '<rsc_location id="cli-ban-Files-on-elm" rsc="Files" role="Started" node="elm" '
    'score="-INFINITY"/>'
    + prefers("Cache", "elm", 50)
    + prefers("Web", "ash", 50)
    + '<rsc_colocation id="db-with-files" rsc="Db" with-rsc="Files" score="INFINITY"/>'
    '<rsc_order id="files-then-db" first="Files" then="Db"/>'
    '<rsc_order id="db-then-web" first="Db" then="Web"/>'
    '<rsc_order id="cache-then-web" first="Cache" then="Web"/>',
    STICKY,
)
