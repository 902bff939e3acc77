"""Reports which targets a run has met, and which results have become worse than the published results."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from . import table
from .row import Goal, Row

HEADING = "### Targets"
# A result is worse if its median lies this far beyond the worst published round. Less than that is usually noise.
TOLERANCE = 0.1


def all_targets(rows: list[Row]) -> str:
    verdicts = {True: "yes", False: "**no**", None: "not measured"}
    lines = (
        [*name(row, goal), table.median(goal, row.ratios(goal)), verdicts[row.verdict(goal)]]
        for row in rows
        for goal in row.goals
    )
    return f"{HEADING}\n\n" + table.markdown(["row", "command", "target", "measured", "met"], lines)


def regressions(rows: list[Row], pages: Iterable[Path]) -> str:
    """Compares each target's result with the result on the published `pages`, whether or not the target is met."""
    published = {target: cell for page in pages for target, cell in read(page).items()}
    lines = []
    for row in rows:
        for goal in row.goals:
            earlier, ratios = published.get(name(row, goal)), row.ratios(goal)
            if earlier and ratios and is_worse(goal, goal.median(ratios), earlier):
                lines.append([*name(row, goal), table.median(goal, ratios), earlier])
    if not published:
        text = "No targets have been published."
    else:
        text = table.markdown(["row", "command", "target", "measured", "published"], lines) if lines else "Nothing."
    return f"### Worse than the published results\n\n{text}"


def name(row: Row, goal: Goal) -> tuple[str, ...]:
    wanted = f"{goal.metric} {goal.sense} {goal.bound:g}" + (f" × {goal.peer}" if goal.peer else "")
    return row.key, goal.ours or row.contenders[0].name, wanted


def read(page: Path) -> dict[tuple[str, ...], str]:
    """The cell with the measured result of each published target."""
    section = page.read_text().partition(HEADING)[2] if page.exists() else ""
    rows = [line[2:-2].split(" | ") for line in section.splitlines() if line.startswith("| ")]
    return {tuple(cells[:3]): cells[3] for cells in rows[2:]}


def is_worse(goal: Goal, median: float, published: str) -> bool:
    rounds = [float(number.replace(",", "")) for number in re.findall(r"-?[\d,]+\.\d+", published)]
    if not rounds:
        return False
    if goal.sense == "<=":
        return median > max(rounds) + TOLERANCE * abs(max(rounds))
    return median < min(rounds) - TOLERANCE * abs(min(rounds))
