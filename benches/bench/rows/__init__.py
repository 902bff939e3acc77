"""All rows, in the order of the table."""

from __future__ import annotations

from .. import baseline
from ..row import Row
from . import (
    age,
    application,
    bulk,
    commands,
    consume,
    dead,
    default_queue,
    fleet,
    groups,
    history,
    jobs,
    lines,
    one,
    overlap,
    run,
    ssh,
    transfer,
    until_done,
    up_to_date,
    wait,
)


def all_rows(quick: bool) -> list[Row]:
    modules = [run, groups, up_to_date, age, jobs, ssh, transfer, overlap, one, bulk, consume, commands, lines]
    modules += [default_queue, application, wait, fleet, until_done, dead, history]
    rows = [row for module in modules for row in module.rows(quick)]
    baseline.add_to(rows)
    return rows
