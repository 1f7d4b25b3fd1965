"""How long `halab grade --dry-run` takes, and its memory: `python -m tests.bench.preview [N…]`.

Each of N students has handed in one zip with all chapters, in a download as Moodle packs it.
"""

import os
import subprocess
import sys
import time
import zipfile
from pathlib import Path
from tempfile import TemporaryDirectory

from halab.core.command import python
from halab.course import chapters
from tests.downloads import answered, zipped


def measure(students):
    with TemporaryDirectory() as name:
        download, roster = Path(name, "class.zip"), Path(name, "roster.csv")
        roster.write_text("id,name\n" + "".join(f"s{k},Ada N{k}\n" for k in range(students)))
        with zipfile.ZipFile(download, "w") as archive:
            for k in range(students):
                files = {f"{one}.ipynb": answered(k, one) for one in chapters.names()}
                archive.writestr(f"Ada N{k}_{k}_assignsubmission_file/work.zip", zipped(files))
        start = time.monotonic()
        command = python("halab", "grade", str(download), "--roster", str(roster), "--dry-run")
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        last = process.stdout.read().splitlines()[-1]
        usage = os.wait4(process.pid, 0)[2]
        assert last == f"hand-ins: {students}, 0 with notes; handed in nothing: 0", last
        seconds, cpu = time.monotonic() - start, usage.ru_utime + usage.ru_stime
        print(
            f"{students} students: {seconds:.1f} s, CPU {cpu:.1f} s, {usage.ru_maxrss // 1000} MB"
        )


if __name__ == "__main__":
    for number in sys.argv[1:] or (100, 1000):
        measure(int(number))
