"""Jobs of `worker run -S` on two hosts that fall silent, are reset or lose their worker. They run when the broker's
faults are over. The hosts are real sshd processes, which ssh starts as its proxy.

Rule 9: silence alone starts no task twice, and no two copies of a task ever run at the same time.
"""

import itertools
import os
import signal
import subprocess
import threading
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

from broker import ROOT
from runs import Run

# Logs its start and its worker, then ticks for a second of running time.
SCRIPT = """
echo "$0 $1" >> started
echo $PPID >> workers
for _ in 1 2 3 4 5 6 7 8 9 10; do sleep 0.1; echo $$ >> "ticks.$1"; done
echo "$1" >> succeeded
echo "$SOAK_PREFIX$1"
"""

FAULTS = ["silent", "reset", "killed"]

# Six jobs in a row have each fault with and without --transfer.
TRANSFERS = [None, "output", None, "stdout"]

# Long enough for the launcher to notice, and shorter than the 40 s after which a free worker takes over.
SILENCE = 8


def set_up(folder):
    """Writes an `ssh` for the hosts, which leaves its process ID in the file `clients` of its directory."""
    subprocess.run([ROOT / "scripts/lib/ssh-setup", folder], check=True)
    with (folder / "sshd_config").open("a") as config:
        print(f'SetEnv HOME="{folder}"', file=config)
        if os.getuid() == 0:
            print("UsePAM yes", file=config)
            Path("/run/sshd").mkdir(exist_ok=True)
    with (folder / "ssh_config").open("a") as config:
        proxy = f"echo $PPID >> clients; exec /usr/sbin/sshd -i -f {folder}/sshd_config"
        print(f"ProxyCommand sh -c '{proxy}'", file=config)


class RunOnHosts(Run):
    options = ["--kill-after", "200ms"]

    def __init__(self, soak, number):
        super().__init__(soak, f"-hosts{number}")
        self.fault = FAULTS[number % len(FAULTS)]
        self.transfer_kind = TRANSFERS[(number + soak.seed) % len(TRANSFERS)]
        self.inputs = [f"{self.name}-{place}-ok" for place in range(12)]
        self.environment |= {"PATH": f"{soak.folder}/ssh/bin:{os.environ['PATH']}", "SOAK_PREFIX": ""}

    def host_options(self):
        (self.folder / "hosts").write_text("# both\na\nb\n")
        hosts = self.random.choice([["-S", "a,b"], ["-S", "node[1-2]"], ["--sshloginfile", "hosts"]])
        return hosts + self.random.choice([[], ["--workdir", self.folder], ["--env", "SOAK_PREFIX"]])

    def run(self):
        disturber = threading.Thread(target=self.disturb, daemon=True)
        disturber.start()
        options = self.host_options() + self.output_options()
        words = [*options, *["--keep-order"] * self.keeps_order, *self.command_on_hosts(SCRIPT, self.transfer_kind)]
        code, errors = self.call([*words, ":::", *self.inputs])
        disturber.join()
        if code:
            self.wrong(f"with a {self.fault} host, it has ended with {code}: {errors[-600:]}")
        self.check_success()
        self.check_starts()
        self.check_copies()
        if not self.is_wrong:
            self.delete()
        return self.figures

    def disturb(self):
        if not self.soak.holds_within(60, lambda: self.lines("workers")):
            return
        time.sleep(self.random.uniform(0, 0.5))
        clients = [int(line) for line in self.lines("clients")]
        with suppress(ProcessLookupError):
            if self.fault == "killed":
                os.kill(int(self.lines("workers")[0]), signal.SIGKILL)
            elif self.fault == "reset":
                os.kill(self.random.choice(clients), signal.SIGKILL)
            else:
                self.silence(self.random.sample(clients, self.random.randint(1, len(clients))))
            self.figures.update({f"hosts_{self.fault}": 1})

    @staticmethod
    def silence(clients):
        for client in clients:
            os.kill(client, signal.SIGSTOP)
        time.sleep(SILENCE)
        for client in clients:
            with suppress(ProcessLookupError):
                os.kill(client, signal.SIGCONT)

    def check_copies(self):
        repeated = [line for line, count in Counter(self.lines("started")).items() if count > 1]
        if repeated and self.fault == "silent":
            self.wrong(f"silence has started these twice: {repeated[:3]}")
        for task in self.inputs:
            turns = [copy for copy, _ in itertools.groupby(self.lines(f"ticks.{task}"))]
            if len(turns) != len(set(turns)):
                self.wrong(f"two copies of {task} have run at the same time")
