"""A finished run, and the files that record it."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from . import picture, table
from .row import Row


@dataclass
class Report:
    version: str  # of RabbitMQ
    facts: dict[str, str]
    rows: list[Row]

    @property
    def series(self) -> str:
        """The broker's major and minor version, such as `4.3`."""
        return ".".join(self.version.split(".")[:2])

    def json(self) -> str:
        rows = [
            {
                "key": row.key,
                "title": row.title,
                "metric": row.metric,
                "samples": {name: [asdict(sample) for sample in samples] for name, samples in row.samples.items()},
                "skipped": row.skipped,
            }
            for row in self.rows
        ]
        return json.dumps({"rabbitmq": self.version, "machine": self.facts, "rows": rows}, indent=1) + "\n"

    def save(self, directory: Path) -> None:
        """Writes the raw samples first, so that a rendering error cannot lose them."""
        (directory / f"{self.series}.json").write_text(self.json())
        (directory / f"{self.series}.md").write_text(table.page(self.version, self.facts, self.rows) + "\n")
        (directory / f"{self.series}.svg").write_text(picture.draw(self.rows))
