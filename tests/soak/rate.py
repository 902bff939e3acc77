"""Rule 6: starts never exceed the rate."""

# Starts may be this many seconds ahead of the rate. A permit is valid for 0.1 s, a busy machine reports a start late,
# and after a lost connection the next start may come early.
TOLERANCE = 0.3


def check(rate, runs):
    """Returns how many starts were checked, and the violations. `runs` are the job's worker processes."""
    if not rate:
        return 0, []
    starts = [(at, 1) for run in runs for at in run.task_starts]
    # A worker that is stopped or killed does not wait out its last interval.
    exits = [(run.ended, -1) for run in runs]
    due = 0.0  # when the starts so far are paid for
    for at, intervals in sorted(starts + exits):
        if intervals > 0 and due - at > TOLERANCE:
            return len(starts), [f"starts exceed the rate of {rate}/s: {due - at:.2f} s ahead at {at:.3f}"]
        due = max(due, at) + intervals / rate
    return len(starts), []
