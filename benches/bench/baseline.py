"""Compares our commands with those of an earlier release, which are in BASELINE_DIR."""

from __future__ import annotations

import copy
import os
import subprocess
from pathlib import Path

from .lab import Lab
from .measure import Sample
from .row import Contender, Goal, Row

# For each row's key, the target for its first contender, divided by the same in the earlier release.
TARGETS = {
    "broker-start": ("<=", 0.65),
    "run-one": ("<=", 1.05),
    "transfer-large": (">=", 0.95),
    "run-true": (">=", 0.95),
    "run-lines": (">=", 0.95),
    "run-output": (">=", 0.95),
    "run-output-again": (">=", 0.95),
    "bulk": (">=", 0.95),
    "true-2": (">=", 0.95),
    "lines": (">=", 0.95),
    "default-cat-1": (">=", 0.9),
    "default-true-2": (">=", 0.9),
    "default-lines": (">=", 0.9),
    "empty-1": (">=", 0.95),
    "empty-100": (">=", 0.95),
    "empty-1000": (">=", 0.95),
}


def add_to(rows: list[Row]) -> None:
    if directory := os.environ.get("BASELINE_DIR"):
        for row in rows:
            if row.key in TARGETS:
                earlier = in_release(row.contenders[0], Path(directory))
                row.contenders.append(earlier)
                row.goals.append(Goal(row.metric, *TARGETS[row.key], peer=earlier.name))


def in_release(ours: Contender, directory: Path) -> Contender:
    def run(lab: Lab) -> Sample:
        earlier = copy.copy(lab)
        earlier.bin_dir = directory
        return ours.run(earlier)

    version = subprocess.check_output([directory / "worker", "--version"], text=True).split()[1]
    return Contender(f"release {version}", run, is_baseline=True)
