"""The rules for `worker wait` and `--until-done`.

After either has found the job finished, no earlier task runs. And both return soon after the last task.
"""

import json
import re
import time
from datetime import datetime

from ledger import SHARED

# How many seconds after the last task and the last fault both must have returned.
DEADLINE = 60
# After this warning the verdict is six minutes away. The soak does not wait for it; the simulation does.
HOLD_WARNING = "for six minutes; waiting that long"
OUTCOMES = ("done", "dead_lettered", "dropped", "cancelled")
TASK_EVENT = re.compile(rf'{{"time":"[^"]+","event":"(?:received|{"|".join(OUTCOMES)})"[^{{}}\n]*}}')


def task_events(output):
    """The time, name and task of a worker's events that start or end a task."""
    # The log also has stderr, whose last line may be unterminated, and a kill can cut an event short.
    events = (json.loads(text) for text in TASK_EVENT.findall(output))
    return [
        (datetime.fromisoformat(it["time"].replace("Z", "+00:00")).timestamp(), it["event"], it["body"].split()[0])
        for it in events
    ]


def check(job):
    """Returns how many verdicts could be checked, and the violations."""
    verdicts = [("wait", call) for call in job.calls if call.events("idle")]
    verdicts += [("--until-done", run) for run in job.runs if run.has_finished_job]
    events = sorted(event for run in job.runs for event in run.task_events)
    # These bring finished tasks back, or take a queue from under a retry.
    revivals = [call for call in job.calls if call.words[:2] in (["dead", "replay"], ["delete", "--yes"])]
    faults = []
    for who, verdict in verdicts:
        until = min((call.begun for call in revivals if call.ended > verdict.begun), default=float("inf"))
        # A task that has had its outcome may be repeated, since the broker can lose an acknowledgement.
        ended = {task for at, name, task in events if name in OUTCOMES and at <= verdict.ended}
        earlier = job.ledger.select(lambda sent, begun=verdict.begun: sent.ended < begun) - ended - {SHARED}
        running = (task for at, name, task in events if name in ("received", "done") and verdict.ended < at < until)
        if late := sorted(earlier.intersection(running)):
            faults.append(f"{len(late)} tasks ran after {who} had returned at {verdict.ended:.3f}, such as {late[0]}")
    return len(verdicts), faults


def await_return(job, who, has_returned):
    """Waits for a verdict after the last task. Any fault may postpone it, so the deadline starts after the last."""
    while not (has_returned() or job.soak.is_calm.is_set()):
        time.sleep(0.2)
    if not job.soak.holds_within(DEADLINE, has_returned):
        job.wrong(f"{who} has not returned {DEADLINE} s after the last task")
