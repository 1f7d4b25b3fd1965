"""What the student's side sees of the machine."""

import sys

from halabctl.root_side.isolation import student_mounts


def test_a_hidden_python_is_shown_even_if_the_root_folder_is_on_its_path(tmp_path, monkeypatch):
    (tmp_path / "python/lib").mkdir(parents=True)
    monkeypatch.setattr(sys, "path", ["/", str(tmp_path / "python/lib")])  # as with PYTHONPATH=.
    monkeypatch.setattr(sys, "base_prefix", str(tmp_path / "python"))
    assert student_mounts._list_python_folders({tmp_path}) == [tmp_path / "python"]
