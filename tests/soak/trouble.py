"""Fault injection: random faults on one broker, or three scripted ones on a cluster."""

import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path

import subcommands


def at_random(minutes):
    """Disturbs the workers and the broker independently for `minutes`."""

    def make(soak):
        until, counts = time.monotonic() + minutes * 60, Counter()
        workers = threading.Thread(target=for_workers, args=(soak, until, counts), name="the workers' trouble")
        workers.start()
        for_broker(soak, until, counts)
        workers.join()
        return counts

    return make


def in_turn(soak, names, until):
    """Yields each name equally often, in random order."""
    random, left = soak.chance(names), []
    while time.monotonic() < until and not soak.ended.is_set():
        left = left or random.sample(list(names), len(names))
        yield left.pop(), random


def for_workers(soak, until, counts):
    for what, random in in_turn(soak, ("kill", "freeze", "stop", "force stop"), until):
        time.sleep(random.uniform(0.3, 2.5))
        workers = soak.workers()
        if workers and (worker := random.choice(workers)).disturb(what):
            soak.say(f"{worker.name}: {what}")
            counts[what] += 1


def for_broker(soak, until, counts):
    """Injects one broker fault at a time, and repairs it before the next."""
    site, links = soak.site, soak.site.links

    def set_links(delay, is_silent=False):
        links.delay, links.is_silent = delay, is_silent

    close = '[rabbit_networking:close_connection(C, "soak") || C <- rabbit_networking:connections()]'
    watermark = "vm_memory_monitor:set_vm_memory_high_watermark"
    # Each fault with its repair.
    troubles = {
        "kill the broker": (site.kill, lambda: site.broker("start")),
        "freeze the broker": (lambda: site.broker("freeze"), lambda: site.broker("thaw")),
        "stop its application": (lambda: site.ctl("stop_app"), lambda: site.ctl("start_app")),
        "close all connections": (lambda: site.evaluate(close), None),
        "memory alarm": (lambda: site.evaluate(f"{watermark}(0.00001)"), lambda: site.evaluate(f"{watermark}(0.4)")),
        "disk alarm": (
            lambda: site.ctl("set_disk_free_limit", "100000GB"),
            lambda: site.ctl("set_disk_free_limit", "50MB"),
        ),
        "cut links": (links.cut, None),
        "delay links": (lambda: set_links(0.1), lambda: set_links(0)),
        "silent links": (lambda: set_links(0, True), lambda: set_links(0)),
    }
    for what, random in in_turn(soak, tuple(troubles), until):
        # Jobs must get somewhere between two faults.
        time.sleep(random.uniform(2, 12))
        length = random.uniform(0.2, 5)
        soak.say(f"{what} for {length:.1f} s")
        begin, repair = troubles[what]
        begin()
        time.sleep(length)
        if repair:
            repair()
        counts[what] += 1


# --- Three nodes

ALL = (1, 2, 3)


def acts(soak):
    """The leader is killed, the leader is frozen, two nodes are killed. Each time both commands must go on
    when another client does, and in the end all workers must reply to requests."""
    site, queue = soak.site, soak.jobs[0].queue

    def leader(asked):
        found = []
        soak.wait("there is a leader", 180, lambda: found.append(site.leader(queue, asked)) or found[-1])
        return found[-1]

    def others(*nodes):
        return [node for node in ALL if node not in nodes]

    judged = 0
    if not go_on(soak, "at first", ALL):
        soak.wrong("the broker does not go on without a fault")
    time.sleep(3)  # until the queue is old enough to survive
    first = leader(1)
    soak.say(f"node {first}, the leader, is killed")
    site.broker("kill", node=first)
    judged += go_on(soak, "without the leader", others(first))
    site.broker("start", node=first)

    second = leader(first)
    soak.say(f"node {second}, the leader, is frozen")
    site.broker("freeze", node=second)
    judged += go_on(soak, "while it is frozen", others(second))
    site.broker("thaw", node=second)

    # The thawed node may stay partitioned: if the others reconnect just as it wakes, RabbitMQ does not
    # heal the split. A restart does.
    asked = others(second)[0]
    third = leader(asked)
    third = asked if third == second else third
    soak.say(f"nodes {second} and {third} are killed")
    for node in (second, third):
        site.broker("kill", node=node)
    time.sleep(5)
    site.broker("start")
    if go_on(soak, "after their return", ALL):
        judged += 1
        soak.wait("all workers reply after their return", 30, lambda: all_workers_reply(soak.jobs[0]))
    if not judged:
        soak.wrong("the broker went on after no fault: nothing shows that our commands do")
    return {"kill a leader": 1, "freeze a leader": 1, "kill two nodes": 1}


def go_on(soak, when, nodes):
    """Waits until another client goes on through each of these nodes, which are up; and then until tasks and
    files that were sent after that are confirmed, and each worker has done something. Whether the broker went
    on at all: where it stood still nothing is held against our commands."""
    if not all([another_client_goes_on(soak, node) for node in nodes]):
        soak.say(f"the broker itself does not go on {when}; our commands are not judged")
        return False
    job, since = soak.jobs[0], time.monotonic()
    soak.wait(
        f"both ways of sending go on {when}",
        60,
        lambda: all(producer.calls and producer.calls[-1] > since for producer in job.producers),
    )
    ledger = job.ledger
    ledger.refresh()
    before = dict(ledger.places)

    def all_have_worked():
        ledger.refresh()
        return all(ledger.places.get(worker.name, 0) > before.get(worker.name, 0) for worker in job.workers)

    if not soak.is_soon(f"all workers go on {when}", 60, all_have_worked):
        # Seen with 3.10: the queue's leader has lost the consumers of a node that it does not count as gone either.
        if any(
            '"partitions":{}' not in soak.site.ctl("cluster_status", "--formatter", "json", node=node).replace(" ", "")
            for node in nodes
        ):
            soak.say(f"the nodes are partitioned; not judged: workers {when}")
            return False
        queues = ("list_queues", "name", "messages_ready", "messages_unacknowledged", "consumers")
        for what in (queues, ("list_consumers",)):
            soak.log("state", soak.site.ctl(*what, node=nodes[0]))
        soak.wrong(f"not all workers go on {when}")
    return True


def all_workers_reply(job):
    statuses = subcommands.run(job, ["status"]).events("status")
    return any(len(status["workers"] or []) == len(job.workers) for status in statuses)


def another_client_goes_on(soak, node):
    """Checks the broker with an independent client, to distinguish its failures from ours."""
    job = soak.jobs[0]
    port, deadline = soak.site.ports[node - 1], time.monotonic() + 90
    while time.monotonic() < deadline:
        task = f"control-{node}-{time.monotonic_ns()}-quick"
        job.ledger.sending([task])
        command = [sys.executable, Path(__file__).parent / "control.py", str(port), job.queue, task]
        try:
            subprocess.run(command, check=True, capture_output=True, timeout=10)
        except subprocess.SubprocessError:
            time.sleep(0.2)
            continue
        job.ledger.confirm([task])
        return True
    return False
