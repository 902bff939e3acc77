"""Renders results as Markdown tables."""

from __future__ import annotations

import statistics
from collections.abc import Iterable
from dataclasses import dataclass

from .row import Contender, Goal, Row, show


@dataclass
class Pair:
    """One of our commands, and a contender that it is compared with."""

    row: Row
    ours: Contender
    peer: Contender

    def cells(self, with_range: bool) -> list[str]:
        """The cells for work, ours, peer and ratio. A ratio above 1 means that ours is better."""
        ratios = self.row.ratios(Goal(self.row.metric, ">=", 1, self.peer.name, self.ours.name))
        if not self.row.is_higher_better:
            ratios = [1 / ratio for ratio in ratios]
        ratio = median(ratios, with_range)
        if ratios and round(statistics.median(ratios), 2) < 1:
            ratio = f"**{ratio}**"
        return [self.row.title, result(self.row, self.ours), result(self.row, self.peer), ratio]


def pairs(row: Row) -> list[Pair]:
    """Pairs each contender with those of ours that a goal compares it with, or else with the first."""
    first, *others = row.contenders
    found = []
    for peer in others:
        names = {goal.ours or first.name for goal in row.goals if goal.peer == peer.name}
        rivals = [one for one in row.contenders if one.is_ours and one.name in names]
        found += [Pair(row, ours, peer) for ours in rivals or [first]]
    return found


def page(version: str, facts: dict[str, str], rows: list[Row]) -> str:
    """The results of a run, comparisons with other tools first."""
    compared = [pair for row in rows for pair in pairs(row)]
    tools = [pair for pair in compared if not pair.peer.is_ours and not pair.peer.is_bound]
    bounds = [pair for pair in compared if pair.peer.is_bound]
    own = [
        [row.title, f"`{one.name}`", *costs(row, one), str(len(row.samples.get(one.name, [])))]
        for row in rows
        for one in row.contenders
        if one.is_ours or one is row.contenders[0]
    ]
    notes = [f"- {name}: {value}" for name, value in facts.items()]
    notes += [f"- {row.title}: {row.note}" for row in rows if row.note]
    notes += [f"- {row.title}, `{name}`: {reason}" for row in rows for name, reason in row.skipped.items()]
    parts = [
        f"## Results on RabbitMQ {version}",
        markdown(
            ["work", "ours", "peer", "ratio", "note on the peer"],
            ([*pair.cells(True), pair.peer.lacks] for pair in tools),
        ),
        "### Our commands in detail",
        markdown(["work", "command", "result", "CPU per task", "peak memory", "rounds"], own),
        "### Distance from the upper bounds",
        markdown(["work", "ours", "bound", "ratio"], (pair.cells(True) for pair in bounds)),
        "### Conditions",
        "\n".join(notes),
    ]
    return "\n\n".join(parts)


def headlines(chosen: list[Pair]) -> str:
    """A short table, limited to each row's first command."""
    lines = ([*pair.cells(False), pair.peer.lacks] for pair in chosen if pair.ours is pair.row.contenders[0])
    return markdown(["work", "ours", "peer", "ratio", "note on the peer"], lines)


def details(rows: list[Row]) -> str:
    """What only developers need: the peers' costs, and which targets were met."""
    peers = ([row.key, one.name, *costs(row, one)] for row in rows for one in row.contenders if not one.is_ours)
    parts = [
        "### Peers in detail",
        markdown(["row", "peer", "result", "CPU per task", "peak memory"], peers),
        "### Targets",
        markdown(
            ["row", "command", "target", "measured", "met"], (target(row, goal) for row in rows for goal in row.goals)
        ),
    ]
    return "\n\n".join(parts)


def target(row: Row, goal: Goal) -> list[str]:
    wanted = f"{goal.metric} {goal.sense} {goal.bound:g}" + (f" × {goal.peer}" if goal.peer else "")
    verdict = {True: "yes", False: "**no**", None: "not measured"}[row.verdict(goal)]
    return [row.key, goal.ours or row.contenders[0].name, wanted, median(row.ratios(goal), True), verdict]


def result(row: Row, contender: Contender) -> str:
    return f"`{contender.name}` {show(row.metric, row.samples.get(contender.name, []))}"


def costs(row: Row, contender: Contender) -> list[str]:
    samples = row.samples.get(contender.name, [])
    return [show(row.metric, samples, spread=True), show("CPU", samples), show("MiB", samples)]


def median(values: list[float], with_range: bool) -> str:
    if not values:
        return "–"
    text = number(statistics.median(values))
    if with_range and len(values) > 1:
        text += f" ({number(min(values))}–{number(max(values))})"
    return text


def number(value: float) -> str:
    return f"{value:.2f}" if value < 10 else f"{value:,.1f}"


def markdown(header: list[str], lines: Iterable[list[str]]) -> str:
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [header, ["---"] * len(header), *lines])
