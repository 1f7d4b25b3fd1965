"""What a hand-in sees of the checkout, and of a teacher's folder."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from halab.core.errors import UsageError
from halab.core.paths import CHECKS, NOTEBOOKS, ROOT
from halabctl.classroom.graders import sandbox
from halabctl.classroom.request import Request
from tests.needs import needs_mounts

SHOW = """
import sys
from pathlib import Path
from halabctl.classroom.graders import sandbox
top = Path(sys.argv[1])
sandbox._show_only(top, [top / "code", top / "deep/settings.toml", top / "missing", Path("/usr")])
print(*sorted(str(path.relative_to(top)) for path in top.rglob("*")))
"""


@needs_mounts
def test_a_hand_in_sees_only_a_list(tmp_path):
    for name in ("code/module.py", "deep/settings.toml", "deep/marks.ods", "class.csv", ".netrc"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    command = ["unshare", "--mount", sys.executable, "-c", SHOW, str(tmp_path)]
    seen = subprocess.check_output(command, text=True).split()
    assert seen == ["code", "code/module.py", "deep", "deep/settings.toml"]


@pytest.mark.parametrize("option", ["roster", "fill", "gradebook"])
def test_no_file_of_the_command_may_lie_where_a_hand_in_looks(tmp_path, option):
    def request(path):
        Request((tmp_path / "in",), tmp_path / "out", **{option: path}).refuse_wrong_use()

    for folder in (ROOT, NOTEBOOKS, tmp_path):
        request(folder / "class.csv")
    (tmp_path / "link.csv").symlink_to(CHECKS / "class.csv")
    for path in (CHECKS / "class.csv", Path("/etc/class.csv"), tmp_path / "link.csv"):
        with pytest.raises(UsageError, match="hand-ins could read"):
            request(path)


def test_of_a_teachers_folder_it_sees_only_what_an_edition_has(tmp_path, monkeypatch):
    shutil.copy(NOTEBOOKS / "03-pacemaker.ipynb", tmp_path / "50-own.ipynb")
    module = tmp_path / "chapter_50.py"
    module.write_text("PORT = 80\ndef solutions(settings): return 'SECRET'")
    for name in ("answers.py", "marks.json", "class.toml"):
        (tmp_path / name).write_text("")
    monkeypatch.setenv("HALAB_COURSE", str(tmp_path))
    files = sandbox.build_edition.__wrapped__()
    own = {path.name for path in files if path.parent == tmp_path}
    assert own == {"50-own.ipynb", "chapter_50.py"}
    assert files[module] == b"PORT = 80\n"
