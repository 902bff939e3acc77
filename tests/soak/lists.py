"""Jobs that get another list with each call of `worker run --resume COMMAND`, and lose their broker in between.

Rule 11: exit code 0 means that each input of that call's list has succeeded as often as the list has it. An input
starts only if it is on the list and has not been printed that often, and it keeps its number.
"""

import shutil
import signal
import subprocess
import time
from collections import Counter

from broker import BIN
from runs import STUCK, Run

SCRIPT = """
echo "$1" >> started
case $1 in *bad) [ -e fixed ] || exit 3 ;; *nap) sleep 0.1 ;; esac
echo "$1 $0"
"""

# A node has a name, a machine ID and processes of its own, so its private broker is killed when the call ends.
NAMESPACES = ["unshare", "--map-root-user", "--pid", "--fork", "--kill-child", "--uts", "--mount", "--mount-proc"]
NODE = 'hostname "$0"; echo "$0" > id; [ ! -e /etc/machine-id ] || mount --bind id /etc/machine-id; "$@"; exit'


class ChangingList(Run):
    def __init__(self, soak, site, number):
        super().__init__(soak, f"-lists{number}")
        self.environment["AMQP_URL"] = site.url
        self.inputs, self.created, self.kills = [], 0, 0

    def edit(self):
        self.inputs = [task for task in self.inputs if self.random.random() < 0.9]
        for _ in range(self.random.choice([1, 10, 40])):
            self.created += 1
            new = f"{self.created}-{self.random.choices(['ok', 'nap', 'bad'], [10, 5, 1])[0]}"
            new = self.random.choice(self.inputs) if self.inputs and self.random.random() < 0.1 else new
            self.inputs.insert(self.random.randint(0, len(self.inputs)), new)
        if self.random.random() < 0.3:
            self.random.shuffle(self.inputs)

    def wrapper(self):
        return []

    def lose_broker(self):
        """Deletes the queues behind the back of the job's record."""
        environment = self.environment | {"XDG_STATE_HOME": str(self.folder / "stranger")}
        subprocess.run([BIN / "worker", "delete", "--yes", "-q", self.name], env=environment, capture_output=True)

    def session(self, ending):
        """Returns the exit code. `ending` is a signal, which follows some starts."""
        options = [*self.options, "--retries", "0", "-j", self.random.choice("124"), *["-k"] * self.keeps_order]
        words = ["run", *options, "-q", self.name, "--resume", "sh", "-c", SCRIPT, "{#}", "{}"]
        (self.folder / "list").write_text("".join(f"{task}\n" for task in self.inputs))
        line = [*self.wrapper(), BIN / "worker", *words, "::::", "list"]
        starts = len(self.lines("started")) + self.random.randint(1, 10)
        with (self.folder / "out").open("a") as out, (self.folder / "errors").open("a") as errors:
            process = subprocess.Popen(line, cwd=self.folder, env=self.environment, stdout=out, stderr=errors)
        deadline = time.monotonic() + STUCK
        while process.poll() is None and time.monotonic() < deadline:
            if ending and len(self.lines("started")) >= starts:
                process.send_signal(ending)
                self.kills += ending == signal.SIGKILL
                ending = None
            time.sleep(0.01)
        if process.poll() is None:
            process.kill()
            self.wrong("it does not end")
        return process.wait()

    def printed(self):
        return Counter(line.split()[0] for line in set(self.lines("out")))

    def run(self):
        for ending in [*self.endings(), None]:
            self.edit()
            if not ending:
                (self.folder / "fixed").touch()
            # A kill may come between an output and its entry in the ledger.
            before, starts, is_exact = self.printed(), len(self.lines("started")), not self.kills
            code = self.session(ending)
            again = Counter(self.lines("started")[starts:]) - (Counter(self.inputs) - before)
            if sum(again.values()) > (0 if is_exact else self.kills):
                self.wrong(f"these have started although they were done or not listed: {sorted(again)[:3]}")
            if code == 0 and (missing := Counter(self.inputs) - self.printed()):
                self.wrong(f"exit code 0, but these have not been printed: {sorted(missing)[:3]}")
            if code and not ending:
                self.wrong(f"it has ended with {code}: {self.lines('errors')[-6:]}")
            if self.random.random() < 0.4:
                self.lose_broker()
            self.figures.update(changed_lists=1)
        self.check_numbers()
        if not self.is_wrong:
            self.delete()
        return self.figures

    def endings(self):
        return self.random.choices([signal.SIGKILL, signal.SIGINT], k=4)

    def check_numbers(self):
        output = self.lines("out")
        if len({line.split()[1] for line in output}) != len(set(output)):
            self.wrong("two inputs have had the same number")
        if len(output) - len(set(output)) > self.kills:
            self.wrong(f"{len(output) - len(set(output))} outputs were printed again")


class OnChangingNodes(ChangingList):
    """Each call runs on one of two nodes with the same home, and on that node's private broker."""

    def __init__(self, soak, site, number):
        super().__init__(soak, site, f"{number}-nodes")
        self.environment["XDG_STATE_HOME"] = str(self.folder / "state")
        del self.environment["AMQP_URL"]
        self.may_unshare = subprocess.run([*NAMESPACES, "true"], capture_output=True).returncode == 0
        self.nodes = iter(["one", "two", "one"])

    def run(self):
        return super().run() if self.may_unshare else self.figures

    def wrapper(self):
        return [*NAMESPACES, "sh", "-c", NODE, next(self.nodes)]

    def endings(self):
        return [signal.SIGKILL] * 2

    def lose_broker(self):
        for path in self.folder.glob("state/work-queue/broker/*/data"):
            shutil.rmtree(path, ignore_errors=True)

    def delete(self):
        shutil.rmtree(self.folder, ignore_errors=True)
