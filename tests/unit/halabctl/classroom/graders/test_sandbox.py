"""What a hand-in sees of the checkout."""

from halab.host.lab_host import Host
from halabctl.classroom.graders import sandbox


def test_both_packages_stay_visible_but_the_tests_do_not(settings):
    hidden = {path.name for path in sandbox._rest_of_checkout(Host(settings))}
    assert "tests" in hidden and not hidden & {"halab", "halabctl", "checks"}


def test_a_teachers_module_loses_its_solutions(tmp_path, monkeypatch):
    module = tmp_path / "chapter_50.py"
    module.write_text("PORT = 80\ndef solutions(settings): return 'SECRET'")
    monkeypatch.setattr(sandbox._course, "own_folders", lambda: [tmp_path])
    monkeypatch.setattr(sandbox.chapters, "names", list)
    assert sandbox._without_solutions.__wrapped__()[module] == "PORT = 80\n"
