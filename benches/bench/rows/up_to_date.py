"""A call of `worker run --output` that finds all or nearly all of its outputs up to date, against make."""

from __future__ import annotations

import hashlib
import os
import shlex
import tempfile
from collections.abc import Callable
from pathlib import Path

from ..lab import Lab
from ..measure import Failed, Process, Sample
from ..row import Contender, Goal, Row

SLOTS = 4
TIMEOUT = 300
COMMAND = ["cp", "{}", "{out}"]
MAKEFILE = "all: $(patsubst in/%,out/%,$(file <list))\nout/%: in/%\n\tcp $< $@\n"


class Tree:
    """The files `in/N` with their stamped copies `out/N`. They are in the checkout, because /tmp may be in memory."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.directory: tempfile.TemporaryDirectory[str] | None = None

    def root(self, lab: Lab) -> Path:
        if self.directory is None:
            self.directory = tempfile.TemporaryDirectory(dir=lab.scratch)
            self.fill(Path(self.directory.name))
        return Path(self.directory.name)

    def fill(self, root: Path) -> None:
        """Writes the stamps as docs/formats.md describes them, because 200,000 commands would take minutes."""
        for folder in ("in", "out"):
            (root / folder).mkdir()
        (root / "Makefile").write_text(MAKEFILE)
        (root / "list").write_text("".join(f"in/{number}\n" for number in range(self.count)))

        maker = hashlib.sha256("\0".join(COMMAND).encode()).hexdigest()[:16]
        for number in range(self.count):
            source, copy = root / "in" / str(number), root / "out" / str(number)
            for path in (source, copy):
                path.write_text(f"{number}\n")
            versions = [f"{stat.st_size}@{stat.st_mtime_ns}" for stat in (copy.stat(), source.stat())]
            os.setxattr(copy, "user.work-queue", " ".join(["1", "output", maker, *versions]).encode())

    def contender(self, name: str, line: Callable[[Lab], str], missing: int) -> Contender:
        """Measures `line` after `missing` outputs, spread over the list, have been deleted."""

        def measure(lab: Lab) -> Sample:
            root = self.root(lab)
            deleted = [root / "out" / str(index * self.count // missing) for index in range(missing)]
            for path in deleted:
                path.unlink()
            os.sync()

            script = f"cd {shlex.quote(str(root))} && {line(lab)}"
            process = Process(lab, ["sh", "-c", script], queue="bench-run")
            seconds = process.finish(self.count, timeout=TIMEOUT).seconds

            if not all(path.exists() for path in deleted):
                raise Failed(f"{name} has not made the missing files")
            return Sample(self.count, seconds)

        return Contender(name, measure)


def row(key: str, count: int, missing: int) -> Row:
    """With nothing missing, ours gets the URL of no broker, so it fails if it needs one."""

    def worker(lab: Lab) -> str:
        url = [] if missing else ["--url", "amqp://127.0.0.1:1", "--retry-for", "0s"]
        words = [lab.ours("worker"), "run", *url, "-j", str(SLOTS), "--output", "out/{/}", *COMMAND, "::::", "list"]
        return f"XDG_STATE_HOME=$PWD/state {shlex.join(words)}"

    def make(lab: Lab) -> str:
        return f"{shlex.quote(lab.tool('make'))} -rs -j {SLOTS}"

    tree = Tree(count)
    contenders = [tree.contender("worker run --output", worker, missing), tree.contender("make -j", make, missing)]
    if missing:
        return Row(key, f"make {missing} new copies among {count:,}, {SLOTS} slots", "tasks/s", contenders)

    goal = Goal("tasks/s", ">=", 0.5, peer="make -j")
    return Row(key, f"find {count:,} copies up to date, with no broker", "tasks/s", contenders, [goal])


def rows(quick: bool) -> list[Row]:
    scale = 10 if quick else 1
    return [
        row("up-to-date-small", 2000 // scale, missing=0),
        row("up-to-date-large", 200_000 // scale, missing=0),
        row("up-to-date-nearly", 20_000 // scale, missing=20),
    ]
