"""Many files in one command: `worker run -X` against GNU parallel and xargs."""

from __future__ import annotations

import shlex
import stat
import tempfile
from collections.abc import Callable
from pathlib import Path

from ..lab import Lab
from ..measure import Failed, Process, Sample
from ..row import Contender, Goal, Row

SLOTS = 4
TIMEOUT = 300
OLD_MODE, NEW_MODE = 0o644, 0o600


class Files:
    """Small files, and their names in `list`. They are in the checkout, because /tmp may be in memory."""

    def __init__(self, count: int) -> None:
        self.names = [f"files/{number}" for number in range(count)]
        self.directory: tempfile.TemporaryDirectory[str] | None = None

    def root(self, lab: Lab) -> Path:
        if self.directory is None:
            self.directory = tempfile.TemporaryDirectory(dir=lab.scratch)
            self.fill(Path(self.directory.name))
        return Path(self.directory.name)

    def fill(self, root: Path) -> None:
        (root / "files").mkdir()
        for name in self.names:
            (root / name).write_text(name)
        (root / "list").write_text("".join(f"{name}\0" for name in self.names))

    def contender(self, name: str, words: Callable[[Lab], list[str]]) -> Contender:
        def measure(lab: Lab) -> Sample:
            root = self.root(lab)
            for file in self.names:
                (root / file).chmod(OLD_MODE)

            line = shlex.join([*words(lab), "chmod", f"{NEW_MODE:o}"])
            script = f"cd {shlex.quote(str(root))} && XDG_STATE_HOME=$PWD/state {line} < list"
            process = Process(lab, ["sh", "-c", script], queue="bench-run")
            seconds = process.finish(len(self.names), timeout=TIMEOUT).seconds

            if any(stat.S_IMODE((root / file).stat().st_mode) != NEW_MODE for file in self.names):
                raise Failed(f"{name} has not changed every file")
            return Sample(len(self.names), seconds)

        return Contender(name, measure)


def row(key: str, count: int) -> Row:
    files = Files(count)
    slots = str(SLOTS)
    # xargs would put a short list into one command.
    share = str(count // SLOTS)

    contenders = [
        files.contender("worker run -X", lambda lab: [lab.ours("worker"), "run", "-0", "-X", "-j", slots]),
        files.contender("parallel -X", lambda lab: [lab.tool("parallel"), "--will-cite", "-0", "-X", "-j", slots]),
        files.contender("xargs -P", lambda lab: [lab.tool("xargs"), "-0", "-P", slots, "-n", share]),
    ]
    goal = Goal("tasks/s", ">=", 1, peer="parallel -X")
    return Row(key, f"chmod {count:,} files, many in each command, {SLOTS} slots", "tasks/s", contenders, [goal])


def rows(quick: bool) -> list[Row]:
    scale = 10 if quick else 1
    return [row("groups-small", 2000 // scale), row("groups-large", 200_000 // scale)]
