"""Jobs of `worker run` that each meet one disaster and are resumed. They have a broker of their own.

Rule 10: the outputs of all sessions together are those of the list, with --keep-order in its order. An input that was
printed before the disaster never starts again. A kill may repeat the one output that was being written.
"""

import itertools
import os
import pty
import select
import shutil
import signal
import subprocess
import time
import tty
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from broker import BIN, Site
from directories import CallsInDirectories
from lists import ChangingList, OnChangingNodes
from runs import STUCK, Run

# The second half of the list waits for the file `go`, so that the disaster comes in the middle on any machine.
SCRIPT = """
echo "$0 $1" >> started
case $1 in *late) until [ -e go ]; do sleep 0.05; done ;; *nap) sleep 0.05 ;; esac
echo "$1"
"""

DISASTERS = ["run killed", "terminal closed", "both killed", "disk full", "broker killed"]

# Without hosts, with hosts behind the tunnel, and with hosts that reach the broker by a name that is no loopback name.
PLACES = ["here", "tunnelled", "direct"]

# How the files reach the hosts. Without --force, a resumed input whose output file is whole would print nothing.
TRANSFERS = [None, "forced", None, "stdout"]

MOUNT = 'mount -t tmpfs -o size=2m tmpfs "$0" && echo mounted && cat'


@contextmanager
def small_disk(folder: Path) -> Iterator[Path | None]:
    """A file system of 2 MB, or `None` if this user may not create one."""
    folder.mkdir()
    line = ["unshare", "--map-root-user", "--mount", "sh", "-c", MOUNT, folder]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as owner:
        yield Path(f"/proc/{owner.pid}/root{folder}") if owner.stdout.readline() else None


class CrashingRun(Run):
    records = "work-queue/jobs/*/*/record.json"

    def __init__(self, soak, site, number):
        super().__init__(soak, f"-crash{number}")
        self.site, self.disaster = site, DISASTERS[number % len(DISASTERS)]
        self.place = PLACES[(number + soak.seed) % len(PLACES)]
        self.transfer_kind = TRANSFERS[(number + soak.seed) % len(TRANSFERS)]
        kinds = [*self.random.choices(["ok", "nap"], [10, 1], k=120), *["late"] * 30]
        self.inputs = [f"{self.name}-{place}-{kind}" for place, kind in enumerate(kinds)]
        url = site.url.replace("127.0.0.1", "127.1") if self.place == "direct" else site.url
        self.environment |= {"AMQP_URL": url, "PATH": f"{soak.folder}/ssh/bin:{os.environ['PATH']}"}
        self.options = ["--kill-after", "200ms"]
        self.out = self.folder / "out"

    def wrong(self, text):
        super().wrong(f"{self.disaster}, {self.place}{', -k' * self.keeps_order}: {text}")

    def run(self):
        with small_disk(self.folder / "disk") as disk:
            if self.disaster == "disk full" and not disk:
                self.disaster = "run killed"
            elif self.disaster == "disk full":
                self.environment["XDG_STATE_HOME"] = str(disk)
            printed, starts = self.first_session(disk)
            if self.transfer:
                self.transfer.check_files()
            code, errors = self.call(["--resume"])
            if code:
                self.wrong(f"the resumed job has ended with {code}: {errors[-600:]}")
            elif self.transfer:
                self.transfer.check_end()
            self.check_output()
            self.check_repeats(printed, starts)
            self.check_starts()
            self.figures.update({self.disaster.replace(" ", "_"): 1})
            if not self.is_wrong:
                self.delete()
        return self.figures

    def first_session(self, disk):
        """Returns what was printed before the disaster, and the number of starts until then."""
        hosts = ["-S", "a,b"] * (self.place != "here")
        command = self.command_on_hosts(SCRIPT, self.transfer_kind if hosts else None)
        words = [*hosts, *["-k"] * self.keeps_order, "-j", self.random.choice("24"), *command]
        terminal, writer = pty.openpty() if self.disaster == "terminal closed" else (None, None)
        with self.out.open("a") as out, (self.folder / "errors").open("a") as errors:
            streams = {"stdin": subprocess.DEVNULL, "stdout": writer or out, "stderr": errors}
            if writer:
                tty.setraw(writer)
            line = [BIN / "worker", "run", *self.options, *words, ":::", *self.inputs]
            process = subprocess.Popen(line, cwd=self.folder, env=self.environment, **streams)
        if writer:
            os.close(writer)
        self.await_starts(self.random.randint(20, 120))
        self.strike(process, terminal, disk)
        printed, starts = self.lines("out"), len(self.lines("started"))
        (self.folder / "go").touch()
        if self.disaster in ("both killed", "broker killed"):
            self.site.broker("start")
        if self.disaster == "disk full":
            # The run may end by itself, or wait for room.
            with suppress(subprocess.TimeoutExpired):
                process.wait(self.random.uniform(1, 5))
            (disk / "filler").unlink()
        try:
            process.wait(STUCK)
        except subprocess.TimeoutExpired:
            process.kill()
            self.wrong("it does not end")
        return printed, starts

    def await_starts(self, count):
        """Also waits until the list is sent, because a job cannot succeed without that."""
        state = Path(self.environment["XDG_STATE_HOME"])

        def is_sent():
            with suppress(FileNotFoundError):
                records = [path.read_text() for path in state.glob(self.records)]
                return any(f'"{self.name}"' in text and '"sent": null' not in text for text in records)

        deadline = time.monotonic() + STUCK
        while (len(self.lines("started")) < count or not is_sent()) and time.monotonic() < deadline:
            time.sleep(0.005)

    def strike(self, process, terminal, disk):
        if self.disaster in ("run killed", "both killed"):
            process.kill()
            process.wait()
        if self.disaster in ("both killed", "broker killed"):
            self.site.kill()
        if self.disaster == "disk full":
            with suppress(OSError):
                (disk / "filler").write_bytes(bytes(3_000_000))
        if self.disaster == "terminal closed":
            # A terminal has shown all that was written to it.
            process.send_signal(signal.SIGSTOP)
            with self.out.open("ab") as out:
                while select.select([terminal], [], [], 0.3)[0]:
                    out.write(os.read(terminal, 65536))
            os.close(terminal)
            process.send_signal(signal.SIGHUP)
            process.send_signal(signal.SIGCONT)

    def check_output(self):
        output = self.lines("out")
        if missing := set(self.inputs) - set(output):
            self.wrong(f"these were never printed: {sorted(missing)[:3]}")
        allowed = 1 if self.disaster in ("run killed", "both killed") else 0
        if len(output) - len(set(output)) > allowed:
            self.wrong(f"{len(output) - len(set(output))} outputs were printed again")
        if self.keeps_order and not missing and list(dict.fromkeys(output)) != self.inputs:
            self.wrong("the output is out of order")

    def check_repeats(self, printed, starts):
        started = [line.split()[1] for line in self.lines("started")]
        if again := set(started[starts:]) & set(printed[:-1]):
            self.wrong(f"{len(again)} inputs have started after their output, such as {min(again)}")
        repeated = [task for task, count in Counter(started).items() if count > 1]
        if repeated and self.disaster == "terminal closed":
            self.wrong(f"a closed terminal has started these twice: {repeated[:3]}")


class RunOnPrivateBroker(CrashingRun):
    """A run whose own broker is killed. Nobody helps it, and it must finish without being resumed."""

    records = "work-queue/broker/*/jobs/*/record.json"

    def __init__(self, soak, site, number):
        super().__init__(soak, site, number)
        self.disaster, self.place = "private broker killed", self.random.choice(["here", "tunnelled"])
        self.state = soak.folder / "private"
        self.environment["XDG_STATE_HOME"] = str(self.state)
        del self.environment["AMQP_URL"]

    def run(self):
        try:
            return super().run()
        finally:
            subprocess.run([BIN / "worker", "broker", "stop"], env=self.environment, capture_output=True)

    def first_session(self, disk):
        result = super().first_session(disk)
        if missing := set(self.inputs) - set(self.lines("out")):
            self.wrong(f"it has ended without {len(missing)} outputs: {self.lines('errors')[-5:]}")
        return result

    def strike(self, process, terminal, disk):
        for path in self.state.glob("work-queue/broker/*/broker.pid"):
            os.killpg(int(path.read_text()), signal.SIGKILL)

    def delete(self):
        """The job goes with the broker's directory, at the end of the soak."""
        shutil.rmtree(self.folder)


def run_until_ended(soak):
    """Runs each disaster at least once."""
    site = Site(1, soak.folder, "crashes")
    try:
        for number in itertools.count():
            if soak.ended.is_set() and number >= len(DISASTERS):
                break
            soak.figures.append(CrashingRun(soak, site, number).run())
            if number % (4 * len(DISASTERS)) == 0:
                soak.figures.append(RunOnPrivateBroker(soak, site, number).run())
                soak.figures.append(OnChangingNodes(soak, site, number).run())
            soak.figures.append(ChangingList(soak, site, number).run())
            if number % 2 == 0:
                soak.figures.append(CallsInDirectories(soak, site, number).run())
    finally:
        site.keep_logs()
        site.broker("stop")
