"""What a verdict says about a service that the next boot would not start."""

import re

from halab.grading.expect import Finding


def not_at_boot(name: str, unit: str, problem: str) -> Finding:
    """Explain an answer of `facts.boot_problem`."""
    if problem.startswith("nothing starts"):
        return Finding(
            f"On {name}, {unit} is not enabled, so the next boot would not start it.",
            "enable the service with `systemctl`",
            f"`systemctl enable {unit}` on {name}",
        )
    if problem.startswith("PCMK_"):
        return Finding(
            f"On {name}, `{problem}` keeps the node from running resources after its next boot.",
            f"remove that setting from /etc/default/{unit}, or from the unit",
            command="grep -rs PCMK_node_start_state /etc/default /etc/systemd/system",
        )
    sentence = f"On {name}, {unit} would not be running after the next boot: {problem.rstrip('.')}."
    if masked := re.search(r"([^\s,]+)(, which)? is masked", problem):
        command = f"systemctl is-enabled {masked[1]}"
        return Finding(sentence, f"run `systemctl unmask {masked[1]}` there", command=command)
    if "conflicts with" in problem:
        rival = problem.split()[0]
        return Finding(sentence, f"disable {rival} there", command=f"systemctl cat {rival}")
    setting = "that setting"
    if problem.startswith("systemd ends"):
        sentence, setting = f"On {name}, {problem}.", "`RuntimeMaxSec`"
    return Finding(
        sentence,
        f"remove {setting} from the unit or its drop-in file, then run `systemctl daemon-reload`",
        command=f"systemctl cat {unit}",
    )
