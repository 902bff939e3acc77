"""Jobs with `--transfer` on a fast and a slow host, which reach the broker directly. They run when the broker's faults
are over.

Rule 15: a job ends as long as one of its hosts is reachable.
"""

import os
import shlex
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from runs import Run

KINDS = ["fast host dies", "slow host dies", "bad input"]

# Passes stdin on, at 200 kB/s once the file `throttled` exists.
THROTTLE = """
import os, sys, time
while data := os.read(0, 8192):
    time.sleep(len(data) / 200_000 * os.path.exists("throttled"))
    sys.stdout.buffer.write(data)
    sys.stdout.flush()
"""

# Stands before the soak's ssh. A dead host cannot be reached again.
SSH = """#!/bin/bash
for host; do case $host in fast | slow) break ;; esac; done
[ ! -e "dead.$host" ] || {{ echo "ssh: connect to host $host port 22: No route to host" >&2; exit 255; }}
echo $$ > "client.$host"
[ $host = fast ] || exec < <({throttle} 2> /dev/null)
exec {ssh} "$@"
"""

# Logs its worker in the job's folder, $0.
SCRIPT = """
echo $PPID >> "$0/workers"
[ "$1" != bad ] && sleep 1 && cp "$1" "$2" && echo "$1"
"""


def descendants(pid):
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True).stdout.split()
    return [each for child in children for each in [int(child), *descendants(child)]]


def send(pids, number):
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


class RunOnUnequalHosts(Run):
    options = ["--heartbeat", "4s", "--transfer", "--env", "XDG_CACHE_HOME"]

    def __init__(self, soak, kind):
        super().__init__(soak, "-" + kind.replace(" ", "-"))
        self.kind, self.frozen = kind, []

        ssh = self.folder / "ssh"
        throttle = shlex.join([sys.executable, "-c", THROTTLE])
        ssh.write_text(SSH.format(throttle=throttle, ssh=shlex.quote(f"{soak.folder}/ssh/bin/ssh")))
        ssh.chmod(0o755)

        self.environment |= {
            "PATH": f"{self.folder}:{os.environ['PATH']}",
            "XDG_CACHE_HOME": str(self.folder / "cache"),
            # The launcher does not take this spelling for a loopback address, so it opens no tunnel.
            "AMQP_URL": soak.site.url.replace("127.0.0.1", "127.1"),
        }

    def run(self):
        # The hosts share a home, and get the worker before the link is slow.
        self.call(["-S", "fast", "true", ":::", "first"])
        (self.folder / "throttled").touch()

        try:
            if self.kind == "bad input":
                self.run_job("1/fast,1/slow", ["bad"], 2_000_000, expected_code=1)
            else:
                self.run_with_death()
        finally:
            send(self.frozen, signal.SIGKILL)

        if not self.is_wrong:
            self.delete()
        return self.figures

    def run_job(self, hosts, inputs, size, expected_code):
        for name in inputs:
            (self.folder / name).write_bytes(self.random.randbytes(size))

        command = ["sh", "-c", SCRIPT, self.folder, "{}", "{out}"]
        code, errors = self.call(["-S", hosts, "--output", "files/{}", *command, ":::", *inputs])
        if code != expected_code:
            self.wrong(f"it has ended with {code}: {errors[-600:]}")

    def run_with_death(self):
        """The dead host has had enough inputs to fill the slot of the other."""
        victim = self.kind.split()[0]
        hosts = "4/fast,1/slow" if victim == "fast" else "1/fast,4/slow"
        inputs = [f"input{number}" for number in range(16)]

        killer = threading.Thread(target=self.freeze, args=(victim,))
        killer.start()
        self.run_job(hosts, inputs, 50_000, expected_code=0)
        killer.join()

        for name in inputs:
            output = self.folder / "files" / name
            if not output.exists() or output.read_bytes() != (self.folder / name).read_bytes():
                self.wrong(f"the file of {name} is missing or wrong")
        if sorted(self.lines("out")) != sorted(inputs):
            self.wrong("not every input has printed its line once")

    def freeze(self, host):
        """Stops all processes of `host` once it runs a command. Like a power cut, that closes no connection."""

        def processes():
            return [pid for client in self.lines(f"client.{host}") for pid in descendants(client)]

        if self.soak.holds_within(60, lambda: set(map(int, self.lines("workers"))) & set(processes())):
            (self.folder / f"dead.{host}").touch()
            self.frozen = processes()
            send(self.frozen, signal.SIGSTOP)
            self.figures.update(hosts_dead=1)


def run(soak):
    with ThreadPoolExecutor(len(KINDS)) as pool:
        soak.figures += pool.map(lambda kind: RunOnUnequalHosts(soak, kind).run(), KINDS)
