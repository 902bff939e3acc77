"""Short tasks on two hosts, each a private sshd on this machine."""

from __future__ import annotations

import os
import shlex
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from ..delay import DelayProxy
from ..lab import PATH, Lab, Skip
from ..measure import Failed, Process, Sample
from ..row import Contender, Goal, Row

QUEUE = "bench-ssh"
HOSTS = "node1,node2"
SSHD = Path("/usr/sbin/sshd")
# GNU parallel logs in once per task, so it needs about 20 s for these on two cores.
TASKS = 100
QUICK_TASKS = 20
TIMEOUT = 300


@contextmanager
def hosts(lab: Lab, round_trip: float = 0) -> Iterator[Path]:
    """Starts the servers, `round_trip` seconds away. Yields the home directory that they share."""
    with hosts_with_links(lab, round_trip or None) as (home, _):
        yield home


@contextmanager
def hosts_with_links(lab: Lab, round_trip: float | None) -> Iterator[tuple[Path, list[DelayProxy]]]:
    """Like `hosts`, and also yields the proxy in front of each host, unless `round_trip` is None."""
    if not SSHD.exists():
        raise Skip("sshd is not installed")
    if os.geteuid() == 0:
        # As root, sshd needs this directory, which otherwise its service creates.
        Path("/run/sshd").mkdir(exist_ok=True)
    # The path of parallel's control socket must be short.
    with tempfile.TemporaryDirectory() as name, ExitStack() as servers:
        directory, links = Path(name), []
        subprocess.run([lab.script("scripts", "lib", "ssh-setup"), name], check=True)
        for host in HOSTS.split(","):
            with socket.create_server(("127.0.0.1", 0)) as probe:
                port = probe.getsockname()[1]
            log = directory / f"{host}.log"
            log.touch()
            # A home of its own keeps the user's login scripts and cache out of the measurement.
            options = [f"-oListenAddress=127.0.0.1:{port}", f"-oSetEnv=HOME={name}"]
            server = subprocess.Popen([SSHD, "-D", "-f", directory / "sshd_config", "-E", log, *options])
            servers.enter_context(server)
            servers.callback(server.terminate)
            while "listening" not in log.read_text():
                if server.poll() is not None:
                    raise Failed(f"sshd: {log.read_text()}")
                time.sleep(0.05)

            if round_trip is not None:
                links.append(servers.enter_context(DelayProxy(f"ssh://127.0.0.1:{port}", round_trip / 2)))
                port = links[-1].port
            with (directory / "ssh_config").open("a") as config:
                config.write(f"Host {host}\nHostName 127.0.0.1\nPort {port}\n")
        yield directory, links


def shell(home: Path, line: str) -> list[str]:
    """A command that runs `line` with an `ssh` that finds the hosts."""
    return ["env", f"PATH={home}/bin:{PATH}", f"HOME={home}", f"XDG_STATE_HOME={home}/state", "sh", "-c", line]


def count_of(lab: Lab) -> int:
    return lab.size(TASKS, QUICK_TASKS)


def ours(lab: Lab) -> Sample:
    """The whole job: sending the list, copying the worker, and finding out that the job is finished."""
    lab.need_option("worker", "--sshlogin")
    lab.empty(QUEUE)
    new_task, worker = shlex.quote(lab.ours("new_task")), shlex.quote(lab.ours("worker"))
    return job(lab, f"{new_task} --file - && {worker} -S {HOSTS} -j 2 --until-done -- true {{}}")


def job(lab: Lab, line: str) -> Sample:
    count = count_of(lab)
    with hosts(lab) as home:
        process = Process(lab, shell(home, f"seq {count} | {line}"), queue=QUEUE)
        # The CPU time and the memory would leave out the hosts.
        return Sample(count, process.finish(count, timeout=TIMEOUT).seconds)


def parallel(options: str) -> Contender:
    def contender(lab: Lab) -> Sample:
        return job(lab, f"{shlex.quote(lab.tool('parallel'))} {options} {HOSTS} -j 2 true")

    return Contender(f"parallel {options}", contender, lacks="no broker; loses the tasks of a lost host")


def rows(quick: bool) -> list[Row]:
    contenders = [Contender("worker -S", ours), parallel("-S"), parallel("--controlmaster -S")]
    goals = [Goal("tasks/s", ">=", 1, peer=peer.name) for peer in contenders[1:]]
    title = f"run {QUICK_TASKS if quick else TASKS} commands on two hosts"
    note = "Ours includes fixed costs: sending the list, copying the worker, and noticing the end of the job."
    return [Row("ssh", title, "tasks/s", contenders, goals, note=note)]
