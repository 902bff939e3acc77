"""Draws results as an SVG bar chart, with a group of bars for each row."""

from __future__ import annotations

import statistics
from html import escape

from .row import Row, figures, show

# Sizes in pixels.
WIDTH = 860
LABEL = 290
BAR = 400
LINE = 20
GAP = 34

OURS = "#2f6f4f"
PEER = "#b9c2bd"
TEXT = "#222222"


def draw(rows: list[Row]) -> str:
    parts = []
    y = 30
    for row in rows:
        values = {name: figures(row.metric, samples) for name, samples in row.samples.items()}
        shown = [one for one in row.contenders if any(values.get(one.name, [])) and not one.is_bound]
        if len(shown) < 2 or row.is_job:
            continue
        better = "higher is better" if row.is_higher_better else "lower is better"
        parts.append(text(12, y, f"{row.title} ({row.metric}, {better})", weight="bold"))
        y += 8
        largest = max(statistics.median(values[one.name]) for one in shown)
        for contender in shown:
            length = max(statistics.median(values[contender.name]) / largest * BAR, 1)
            parts.append(text(LABEL - 8, y + 14, contender.name, anchor="end"))
            parts.append(
                f'<rect x="{LABEL}" y="{y + 3}" width="{length:.1f}" height="{LINE - 5}" '
                f'rx="2" fill="{OURS if contender.is_ours else PEER}"/>'
            )
            parts.append(text(LABEL + length + 6, y + 14, show(row.metric, row.samples[contender.name])))
            y += LINE
        y += GAP
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" '
        f'viewBox="0 0 {WIDTH} {y}" font-family="sans-serif" font-size="12">'
    )
    back = f'<rect width="{WIDTH}" height="{y}" fill="#ffffff"/>'
    return "\n".join([head, back, *parts, "</svg>"]) + "\n"


def text(x: float, y: float, words: str, anchor: str = "start", weight: str = "normal") -> str:
    return (
        f'<text x="{x:.1f}" y="{y}" text-anchor="{anchor}" font-weight="{weight}" fill="{TEXT}">{escape(words)}</text>'
    )
