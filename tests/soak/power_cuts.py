"""Jobs on a simulated machine whose power is cut at random moments. Its disk also holds the private broker.

Rule 14: a call of `--resume` that exits with 0 leaves each input's file, its line in the appended stdout, and its line
in the job log. The same line then runs nothing, even after a restart. The broker starts after every cut, and still has
the tasks that it confirmed three seconds earlier. No call damages an output in stdout, which is binary.
"""

import itertools
import os
import shutil
import subprocess
import tempfile
from collections import Counter
from contextlib import suppress
from pathlib import Path

from broker import BIN, ENVIRONMENT, ROOT
from runs import STUCK

MACHINE = ROOT / "scripts/lib/power-cut"
TASKS = 50

# The commands that both kinds of boot have. The second half of the inputs waits for the last boot.
PRELUDE = """
job() {{
    cat out 2> /dev/null | tr -d '\\0' | wc -c >> ../sizes
    worker run --resume -q job -j {slots} {order} --joblog log \\
        'case {{}} in *late) until [ -e ../last ]; do sleep 0.1; done ;; esac; sleep {nap}
         seq 1000 > {{}}.file; echo {{}} >> ../started; printf "%s\\n\\377" {{}}' :::: ../list >> out
}}
"""

# The kernel may write any file, and commit its journal, at any time. So may this script, just before the cut.
CUT_BOOT = """
if {sends}; then
    AMQP_URL=$(worker broker) || exit
    seq {tasks} | new_task --quiet -u "$AMQP_URL" -q tasks {priority} -f - && echo sent && sleep 3 &
    sender=$!
fi
job & sleep {seconds}
{sends} && wait $sender
find . -name '{early}' -exec sync {{}} + 2> /dev/null
true
"""

LAST_BOOT = """
job || exit
worker status -u "$(worker broker)" -q tasks
mkdir ../results && cp out log ./*.file ../results
"""


def is_possible():
    return subprocess.run([MACHINE, "--check"]).returncode == 0


class JobWithPowerCuts:
    def __init__(self, soak, number):
        self.soak, self.name = soak, f"cut{number}"
        self.random = soak.chance(self.name)
        # A series of RabbitMQ runs in a chroot, which sees only this directory.
        self.folder = Path(tempfile.mkdtemp(dir="/tmp"))
        self.inputs = [f"{place}-{'late' if place >= 1500 else 'early'}" for place in range(1520)]
        self.prelude = PRELUDE.format(
            slots=self.random.choice("24"), order=self.random.choice(["", "-k"]), nap=self.random.choice([0, 0.02])
        )
        self.priority = self.random.choice(["", "--max-priority 5", "--max-priority 5 --priority 3"])
        self.environment = ENVIRONMENT | {
            "HOME": str(self.folder),
            "XDG_STATE_HOME": str(self.folder / "disk/state"),
            "PATH": f"{BIN}:{os.environ['PATH']}",
        }
        self.environment.pop("AMQP_URL", None)

    def wrong(self, text):
        self.soak.wrong(f"{self.name}: {text}")

        # The job's own folder is about to be deleted, together with the disk image.
        kept = self.soak.folder / self.name
        kept.mkdir(exist_ok=True)
        for name in ("sizes", "started", "results/out", "results/log"):
            with suppress(FileNotFoundError):
                shutil.copy(self.folder / name, kept)

    def boot(self, script):
        line = [MACHINE, self.folder, self.prelude + script]
        streams = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
        unsynced = {"UNSYNCED_MB": self.random.choice(["0", "0", "50", "2000"])}
        boot = subprocess.run(line, env=self.environment | unsynced, timeout=2 * STUCK, **streams)
        self.soak.log(self.name, f"{script}\n{boot.stdout}{boot.stderr}exit code {boot.returncode}\n")
        return boot

    def run(self, cuts):
        try:
            if series := os.environ.get("BROKER_SERIES"):
                subprocess.run([ROOT / "scripts/lib/broker-tree", series, self.folder / ".local/rabbitmq"], check=True)
            (self.folder / "list").write_text("".join(f"{name}\n" for name in self.inputs))
            sent = sum(self.boot_and_cut() for _ in range(cuts))
            self.finish(sent)
        finally:
            shutil.rmtree(self.folder)
        return Counter(power_cuts=cuts)

    def boot_and_cut(self):
        """Returns how many tasks the broker has confirmed."""
        sends = self.random.choice(["true", "false"])
        seconds = self.random.uniform(1, 6 if sends == "true" else 14)
        early = self.random.choice(["nothing", "ledger", "out", "log"])
        script = CUT_BOOT.format(sends=sends, tasks=TASKS, priority=self.priority, seconds=seconds, early=early)
        boot = self.boot(script)
        if boot.returncode or "error:" in boot.stderr:
            self.wrong(f"a boot has failed: {boot.stderr[-600:]}")
        return TASKS * boot.stdout.count("sent")

    def finish(self, sent):
        (self.folder / "last").touch()
        last = self.boot(LAST_BOOT)
        if not (self.folder / "results").exists():
            return self.wrong(f"the job has ended with {last.returncode}: {last.stderr[-600:]}")
        if sent and f"waiting {sent}," not in last.stdout:
            self.wrong(f"of {sent} confirmed tasks, the broker has: {last.stdout}")
        self.check_results(self.folder / "results")

        starts = (self.folder / "started").read_text()
        if self.boot("job").returncode or (self.folder / "started").read_text() != starts:
            self.wrong("a restart has undone a finished job")

    def outputs(self, stdout):
        """What each call has appended, without the incomplete output that a cut may leave at its end."""
        # A call may have removed the zeros that a cut has left, so the sizes do not count them.
        stdout = stdout.replace(b"\0", b"")
        sizes = [int(size) for size in (self.folder / "sizes").read_text().split()]
        for start, end in itertools.pairwise([*sizes, len(stdout)]):
            *whole, _ = stdout[start:end].split(b"\n\xff")
            yield from (output.decode(errors="replace") for output in whole)

    def check_results(self, results):
        whole = "".join(f"{number}\n" for number in range(1, 1001))
        files = {path.stem for path in results.glob("*.file") if path.read_text() == whole}
        printed = set(self.outputs((results / "out").read_bytes()))
        logged = {line.split()[-1] for line in (results / "log").read_text().splitlines()[1:]}

        for what, found in [("whole file", files), ("line in stdout", printed), ("line in the job log", logged)]:
            if missing := set(self.inputs) - found:
                self.wrong(f"exit code 0, but {len(missing)} inputs have no {what}, such as {min(missing)}")
        if damaged := printed - set(self.inputs):
            self.wrong(f"stdout has damaged lines, such as {min(damaged)[:80]!r}")


def run(soak, cuts):
    """Cuts the power `cuts` times, and up to three times in one job."""
    if not is_possible():
        return soak.say("power cuts: left out on this machine, because they need root and loop devices")
    for number, done in enumerate(range(0, cuts, 3)):
        soak.figures.append(JobWithPowerCuts(soak, number).run(min(3, cuts - done)))
