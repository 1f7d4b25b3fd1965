"""Find an author's mistakes ("slips") in chapters before students get them. This needs no lab."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from nbformat import NotebookNode
from nbformat.validator import iter_validate

from halab.core import manifests
from halab.core.errors import UsageError
from halab.core.manifests import Manifest
from halab.core.paths import NOTEBOOKS
from halab.course import chapters, exercises, notebook_file, solution_markers
from halabctl.checker import runner
from halabctl.checker.slips import FIX, Harmless, find_misspelt_keys
from halabctl.editions import maximum_points, needed_files, picture_files
from halabctl.editions.maximum_points import Checks
lazy from halabctl.checker import source_slips

#: A call of halab that names a chapter, outside a comment: the function, and the chapter.
CHAPTER_CALL = re.compile(r"""(?m)^[^#\n]*halab\.(begin|tools|check|points)\(\s*["']([^"']+)["']""")


def prefix_with_place(place: str, slips: Iterable[str]) -> Iterator[str]:
    """Put the place before each slip. Print the harmless ones as warnings, and yield the others."""
    for slip in slips:
        if isinstance(slip, Harmless):
            maximum_points.warn_once(f"{place}: {slip}")
        else:
            yield f"{place}: {slip}"


def examine(names: list[str]) -> None:
    """Raise UsageError with the file and the cell of each slip in these chapters."""
    chapter_manifests = [chapters.all_manifests()[name] for name in names]
    for manifest in chapter_manifests:
        if not re.fullmatch(manifests.NAME, manifest.name):
            raise UsageError(
                f"{manifest.notebook} has no valid name for a chapter",
                fix="after its number, use at most 60 of the characters a-z, A-Z, 0-9, - and _",
            )
    examine_checks(names)
    checks = maximum_points.collect_checks(names)
    slips: list[str] = []
    for manifest in chapter_manifests:
        chapter_checks = {
            key: marker for key, marker in checks.items() if key.startswith(f"{manifest.name}/")
        }
        slips += find_slips_in_chapter(manifest, chapter_checks)
    if slips:
        fix = "correct this, and run the command again; see docs/chapters.md"
        raise UsageError("\n".join(slips), fix=fix)


def examine_teachers_checks(names: list[str], held_back_folder: Path | None) -> None:
    """Run `examine_checks` on those of these chapters that have checks by a teacher."""
    teacher_folders = manifests.list_teacher_folders()
    if not (teacher_folders or held_back_folder):
        return
    with_teacher_checks = []
    for name in names:
        has_held_back = held_back_folder and runner.find_held_back_modules(name, held_back_folder)
        if has_held_back or runner.find_module(name).parent in teacher_folders:
            with_teacher_checks.append(name)
    examine_checks(with_teacher_checks, held_back_folder)


def examine_checks(names: list[str], held_back_folder: Path | None = None) -> None:
    """Raise UsageError for the slips in the checks of these chapters.

    `held_back_folder` is a folder of held-back checks.
    """

    def list_modules(chosen: list[str]) -> list[Path]:
        paths = [runner.find_module(name) for name in chosen]
        if held_back_folder:
            for name in chosen:
                paths += runner.find_held_back_modules(name, held_back_folder)
        return paths

    slips = list(maximum_points.list_checks(list_modules(names)).slips)
    for folder in [
        *manifests.list_teacher_folders(),
        *([held_back_folder.resolve()] if held_back_folder else []),
    ]:
        used = [path for path in list_modules([*chapters.names(), *names]) if path.parent == folder]
        slips += source_slips.find_in_other_files(folder, used)
    if slips:
        raise UsageError("\n".join(slips), fix=FIX)


def find_slips_in_chapter(manifest: Manifest, checks: Checks) -> Iterator[str]:
    """Yield the slips in a chapter's notebook, each with its file and its cell."""
    notebook, marker_slips = notebook_file.load(manifest.notebook)
    for error in iter_validate(notebook):
        yield f"{manifest.notebook} is no valid notebook: see {error.json_path}"
        return
    names = [cell.metadata.get("halab", {}).get("exercise") for cell in notebook.cells]
    code = "\n".join(cell.source for cell in notebook.cells if cell.cell_type == "code")
    kinds = [cell.metadata.get("halab", {}).get("kind") for cell in notebook.cells]
    graded = [name for name, kind in zip(names, kinds, strict=True) if kind != "practice"]
    if not checks and (any(graded) or ("check", manifest.name) in CHAPTER_CALL.findall(code)):
        file = manifest.code.with_name(runner.find_module(manifest.name).name)
        yield f"{file} {'has no checks' if file.exists() else 'is missing'}"
    for index, cell in enumerate(notebook.cells):
        slips = [marker_slips[index]] if index in marker_slips else []
        if not (slips or solution_markers.is_removed(cell)):
            slips += find_slips_in_cell(manifest, cell, names)
            if manifest.folder != NOTEBOOKS:
                slips += needed_files.find_slips(manifest, cell, code)
        if "exercise" in cell.metadata.get("halab", {}):
            slips += find_slips_in_exercise(manifest, notebook.cells[index:], checks)
            if names[index] in names[:index]:
                slips.append(f'an earlier exercise has the name "{names[index]}" too')
        yield from prefix_with_place(f"{manifest.notebook}, cell {index + 1} (id {cell.id})", slips)


def find_slips_in_cell(
    manifest: Manifest, cell: NotebookNode, exercise_names: list[str | None]
) -> Iterator[str]:
    """Yield a slip for each picture, chapter or exercise that a cell names wrongly.

    `exercise_names` has the exercise of each cell of the chapter, or None.
    """
    if cell.cell_type == "markdown":
        visible = solution_markers.match_parts(*solution_markers.KINDS).sub("", cell.source)
        for picture in picture_files.find_paths(visible):
            if slip := picture_files.describe_problem(manifest.folder, picture):
                text = f"the picture {picture} {slip}"
                # No edition takes it along, but students may have it at that place.
                is_absent = picture.startswith("../") or not os.path.isfile(
                    manifest.folder / picture
                )
                yield Harmless(text) if is_absent else text
    if cell.cell_type != "code":
        return
    chapter_names = chapters.names()
    for function, chapter in CHAPTER_CALL.findall(cell.source):
        numbers = [name[:2] for name in chapter_names] if function in ("begin", "tools") else []
        if chapter not in chapter_names and chapter.zfill(2) not in numbers:
            yield f'halab.{function} names "{chapter}", but this chapter is "{manifest.name}"'
    if option := notebook_file.EXERCISE_OPTION.match(cell.source):
        option_name = manifest.renamed.get(option[1], option[1])
        described = cell.metadata.get("halab", {}).get("exercise")
        continues_exercise = (
            "--keep" in cell.source.lstrip().partition("\n")[0] and option_name in exercise_names
        )
        if described and described not in (option_name, option[1]) and not continues_exercise:
            yield f'it has --exercise {option[1]}, but its metadata name the exercise "{described}"'


def find_slips_in_exercise(
    manifest: Manifest, cells: list[NotebookNode], checks: Checks
) -> Iterator[str]:
    """Yield the slips in an exercise's description. `cells` run from its cell to the end."""
    description = cells[0].metadata.halab
    yield from map(Harmless, find_misspelt_keys(description, exercises.Marker.model_fields))
    try:
        marker = exercises.read_marker(description, "it")
    except UsageError as error:
        yield error.expected
        return
    if cells[0].cell_type != "code":
        yield "an exercise must be a code cell"
    if solution_markers.is_removed(cells[0]):
        yield 'students need this exercise; take "remove" out of its metadata'
    if not exercises.NAME.fullmatch(marker.exercise):
        yield "an exercise's name has 1 to 54 of the characters a-z, A-Z, 0-9, - and _"
    if marker.kind == "practice" and marker.checks:
        yield 'a practice has no checks; write "checks": [], or choose another kind'
    if marker.after and marker.after not in [cell.id for cell in cells]:
        yield f'"after" is "{marker.after}", but no cell from this one on has that id'
    known_ids = {*checks, *(check.partition("[")[0] for check in checks)}
    ids = {check: exercises.resolve_check_id(check, manifest.name) for check in marker.checks}
    for check, full_id in ids.items():
        if checks and full_id not in known_ids:
            names = ", ".join(check_id.partition("/")[2] for check_id in checks)
            text = f'unknown check "{check}"; the checks of this chapter are {names}'
            # Earlier releases passed over a full id, if the exercise had a check to run.
            yield Harmless(text) if check == full_id and known_ids & set(ids.values()) else text
