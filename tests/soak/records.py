"""Compares a job's history with its ledger.

Rule 5: the history claims nothing that did not happen. It misses nothing either, unless it says so. Once it
is trimmed, each figure is a lower bound or unknown.
"""

import re
from collections import Counter

import subcommands
from ledger import SHARED

# The histories of jobs with these numbers are trimmed to about a hundred records.
CAPPED = r"^job[0-9]*[258]\.history$"
CAP = '{"max-length-bytes": 20000, "stream-max-segment-size-bytes": 4000}'
FIGURES = ("sent", "done", "dead", "dropped", "cancelled", "attempts", "failed", "retried", "unaccounted")


def cap_some_histories(site):
    site.ctl("set_policy", "--apply-to", "queues", "capped", CAPPED, CAP)


def read(job, *words):
    """The events of a history command, or None if there is no history. A broker fault may need another try."""
    for _ in range(5):
        call = subcommands.run(job, ["history", *words])
        if call.code == 0:
            return call.events("attempt" if words else "history")
        if call.code == 73:
            return None
    return None


def check_trimmed(summary, attempts):
    """The violations in the summary of a trimmed history, of which `attempts` were left a moment earlier."""
    faults = [f"a trimmed history knows `{name}`: {summary}" for name in FIGURES if summary[name] is not None]
    outcomes = Counter(attempt["outcome"] for attempt in attempts)
    most = {name: outcomes[name] for name in ("done", "dead", "dropped", "cancelled")}
    most |= {"attempts": len(attempts), "retried": outcomes["failed"], "unaccounted": 0}
    too_high = [name for name, count in most.items() if summary["at_least"][name] > count]
    return faults + [f"a trimmed history has no evidence for its `{name}`: {summary}" for name in too_high]


def check(job):
    """Returns counts and the violations of rule 5. All workers and senders have exited."""
    ledger = job.ledger
    # The broker trims when it likes, so only the later reader knows whether the earlier one may have missed records.
    attempts, summaries = read(job, "list"), read(job)
    # A deletion takes earlier records with it, and the history starts anew.
    deletions = [call for call in job.calls if call.words == ["delete", "--yes"]]
    was_deleted = any(call.code != 1 or call.events("deleted") for call in deletions)
    if not summaries or attempts is None:
        return Counter(missing_histories=1), []
    summary, faults = summaries[0], []
    done = [attempt for attempt in attempts if attempt["outcome"] == "done"]
    named = {attempt["body"].split()[0] for attempt in done} - {SHARED}
    if invented := named - set(ledger.done):
        faults.append(f"the history says that {min(invented)} is done")
    if summary["at_least"]["done"] > len(ledger.done) or summary["at_least"]["sent"] > len(ledger.sent):
        faults.append(f"the history counts too many of {len(ledger.sent)} sent, {len(ledger.done)} done: {summary}")
    if any("trimmed" in gap for gap in summary["incomplete"]):
        return Counter(histories=1, trimmed_histories=1), faults + check_trimmed(summary, attempts)
    # Unlike the real cap, this one is smaller than a batch of records can be, and then leaves no trace of any.
    if re.match(CAPPED, f"{job.queue}.history") and not attempts and summary["sent"] is None:
        return Counter(emptied_histories=1), faults
    # Few jobs escape all kills, so each worker is also checked by itself.
    stored = Counter(attempt["pid"] for attempt in done)
    known = {attempt["pid"] for attempt in attempts}
    runs = [] if was_deleted else [run for run in job.runs if run.recorded_successes]
    for run in runs:
        is_named = any(f":{run.pid} " in gap for gap in summary["incomplete"])
        is_unknown = run.may_lack_records and run.pid not in known
        if stored[run.pid] < run.recorded_successes and not (is_named or is_unknown):
            faults.append(f"the history has {stored[run.pid]} of {run.recorded_successes} successes of {run.pid}")
    was_warned = any(producer.has_lost_records for producer in job.producers)
    is_whole = not summary["incomplete"] and not was_deleted and job.plan.history == "all"
    if is_whole and summary["sent"] is not None:
        # A command may have done its work and then been cancelled, or have failed: it then has another outcome.
        recorded = {attempt["body"].split()[0] for attempt in attempts}
        unrecorded = ledger.select(lambda sent: sent.id != SHARED) & set(ledger.done) - recorded
        # A worker that ends before its first record is unknown to the history, but its tasks are not.
        is_explained = summary["unaccounted"] != 0 and any(run.may_lack_records for run in job.runs)
        if unrecorded and not is_explained:
            faults.append(f"the history misses {min(unrecorded)}: {summary}")
        if summary["sent"] < len(ledger.confirmed()) and not was_warned:
            faults.append(f"the history misses some of {len(ledger.confirmed())} confirmed tasks: {summary}")
    # With every task accounted for, the done ones are those of the ledger, except where a later run ended otherwise.
    if summary["unaccounted"] == 0 and is_whole:
        others = summary["dead"] + summary["cancelled"]
        if summary["done"] + others < len(ledger.done) and not was_warned:
            faults.append(f"the history counts too few of {len(ledger.done)} done: {summary}")
    return Counter(histories=1, whole_histories=is_whole, checked_workers=len(runs)), faults
