"""Jobs of `worker run`, which are interrupted, killed and resumed beside the other jobs, during the faults.

Rule 8: a run starts no task that was not on its list. Exit code 0 means that every input has succeeded and is in
the output, with --keep-order in the order of the list. Exit code 1 needs an input that fails. With --output, each final
name is whole after every call, no whole file is made again without --force, and a finished job leaves nothing else.
The same holds while `worker --job` works on the job.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from collections import Counter
from pathlib import Path

from broker import BIN, ENVIRONMENT
from transfer import Transfer

# Logs the run and the input. A bad input fails until the file `fixed` exists, and a flaky one at its first attempt.
# An odd one succeeds with an exit code of --ok-exit.
SCRIPT = """
echo "$0 $1" >> started
case $1 in
*bad) [ -e fixed ] || exit 3 ;;
*flaky) [ "$TASK_ATTEMPT" != 1 ] || exit 4 ;;
*nap) sleep 0.2 ;;
esac
echo "$1" >> succeeded
echo "$1"
case $1 in *odd) exit 5 ;; esac
"""

# Writes an extra file, and then its file in two halves, and fails or naps between them.
FILE_SCRIPT = """
echo "$0 $1" >> started
echo "$1" > "$2.index"
echo "begin $1" >> "$2"
case $1 in
*bad) [ -e fixed ] || exit 3 ;;
*flaky) [ "$TASK_ATTEMPT" != 1 ] || exit 4 ;;
*nap) sleep 0.2 ;;
esac
echo "end $1" >> "$2"
case $1 in *odd) exit 5 ;; esac
"""

OPTIONS = "--heartbeat 2s --connect-timeout 3s --kill-after 200ms".split()
SIGNALS = [[], [signal.SIGINT], [signal.SIGTERM] * 2, [signal.SIGKILL], [signal.SIGTSTP, signal.SIGCONT]]
DISTURBED_CALLS = 3

# The exit codes without a broker, for a job that is unfinished, and after a signal outside the job.
UNFINISHED = (69, 75, 130, -signal.SIGINT, -signal.SIGTERM, -signal.SIGKILL)
NO_JOB = 73
STUCK = 180
GONE = "gone without a record"


def is_stopped(process):
    """Whether the process has stopped or exited. It needs a moment to suspend its commands first."""
    return process.poll() is not None or "T (stopped)" in Path(f"/proc/{process.pid}/status").read_text()


class Run:
    options = OPTIONS

    def __init__(self, soak, number):
        self.soak, self.name = soak, f"run{number}"
        self.random = soak.chance(self.name)
        self.folder = soak.folder / self.name
        self.folder.mkdir()
        self.has_ok_exit = self.random.random() < 0.3
        shares = {"ok": 20, "nap": 10, "flaky": 1, "bad": 1, "odd": 5 * self.has_ok_exit}
        kinds = self.random.choices(list(shares), list(shares.values()), k=self.random.choice([1, 20, 100]))
        self.inputs = [f"{self.name}-{place}-{kind}" for place, kind in enumerate(kinds)]
        self.keeps_order = self.random.random() < 0.5
        self.url = soak.site.draw_url(self.random)
        self.environment = ENVIRONMENT | {"AMQP_URL": self.url, "XDG_STATE_HOME": str(soak.folder / "state")}
        self.figures = Counter(runs=1)
        self.is_wrong = False
        self.transfer = None

    def wrong(self, text):
        self.is_wrong = True
        self.soak.wrong(f"{self.name}: {text}")

    def lines(self, name):
        path = self.folder / name
        lines = path.read_text().splitlines() if path.exists() else []
        # A tag ends with a tab.
        return [line.rpartition("\t")[2] for line in lines]

    def output_options(self):
        return self.random.choice([[], ["--line-buffer"]]) + self.random.choice([[], ["--tag"], ["--tagstring", "{#}"]])

    def command_on_hosts(self, script, transfer):
        """The command that runs `script`, with the options for this kind of `transfer`, which may be `None`."""
        if not transfer:
            return ["sh", "-c", script, self.name]
        self.transfer = Transfer(self, transfer)
        return self.transfer.command(script)

    def command(self):
        # In the line, `set` gives the script its input, and the job's name replaces `$0`.
        line = "set -- {1}" + SCRIPT.replace("$0", self.name)
        return self.random.choice([["sh", "-c", SCRIPT, self.name], [line]])

    def first_line(self):
        """The arguments that start the job, and its stdin."""
        options = ["--backoff", "100ms", "--queue-type", self.random.choice(["classic", "quorum"])]
        options += ["--keep-order"] * self.keeps_order + self.output_options()
        if self.random.random() < 0.3:
            options += ["--retries", "3", "--halt", self.random.choice(["soon,fail=1", "now,fail=2"])]
        options += ["--ok-exit", "5,6"] * self.has_ok_exit
        words = [*options, *self.command()]
        if self.random.random() < 0.5:
            return [*words, ":::", *self.inputs, *self.random.choice([[], [":::", "it's a second list"]])], ""
        return words, "".join(f"{task}\n" for task in self.inputs)

    def call(self, words, stdin="", signals=()):
        """Returns the exit code and stderr of one `worker run`."""
        result = self.execute(words, stdin, signals)
        if self.transfer:
            self.transfer.check_files()
        return result

    def execute(self, words, stdin, signals):
        line = [BIN / "worker", "run", *self.options, "-j", self.random.choice("124"), *words]
        with (self.folder / "out").open("a") as out, (self.folder / "errors").open("a+") as errors:
            before = errors.tell()
            streams = {"stdin": subprocess.PIPE, "stdout": out, "stderr": errors, "process_group": 0}
            process = subprocess.Popen(line, cwd=self.folder, env=self.environment, text=True, **streams)
            with process.stdin:
                process.stdin.write(stdin)
            if signals:
                time.sleep(self.random.uniform(0.05, 3))
            for number in signals:
                process.send_signal(number)
                if number == signal.SIGTSTP:
                    self.soak.holds_within(20, lambda: is_stopped(process))
                time.sleep(0.15)
            try:
                process.wait(STUCK)
            except subprocess.TimeoutExpired:
                process.kill()
                self.wrong("it does not end")
            errors.seek(before)
            self.figures.update(run_calls=1)
            return process.wait(), errors.read()

    def run(self):
        deadline, (words, stdin) = time.monotonic() + 2 * STUCK, self.first_line()
        long_form = (["--resume", *words], stdin)
        words, stdin = self.random.choice([(words, stdin), long_form])
        while not self.is_wrong:
            is_disturbed = self.figures["run_calls"] < DISTURBED_CALLS
            code, errors = self.call(words, stdin, self.random.choice(SIGNALS) if is_disturbed else ())
            needs_list = code == NO_JOB or "not sent completely" in errors or GONE in errors
            words, stdin = long_form if needs_list or self.random.random() < 0.5 else (["--resume"], "")
            if code == 0:
                self.check_success()
                break
            if code == 1:
                self.check_failure(errors)
            elif code not in (*UNFINISHED, NO_JOB) or time.monotonic() > deadline:
                self.wrong(f"it has ended with {code}: {errors[-600:]}")
        self.check_starts()
        if not self.is_wrong:
            self.delete()
        return self.figures

    def check_success(self):
        if missing := set(self.inputs) - set(self.lines("succeeded")):
            self.wrong(f"exit code 0, but these have not succeeded: {sorted(missing)[:3]}")
        if self.transfer:
            self.transfer.check_end()
        if not (self.transfer and self.transfer.may_skip and self.figures["run_calls"] > 1):
            self.check_printed()
        self.figures.update(runs_succeeded=1)

    def check_printed(self):
        output = self.lines("out")
        if missing := set(self.inputs) - set(output):
            self.wrong(f"exit code 0, but these have not been printed: {sorted(missing)[:3]}")
        # A dead letter that is run again comes after the tasks that were printed meanwhile.
        good = [task for task in dict.fromkeys(output) if not task.endswith("bad")]
        if self.keeps_order and good != [task for task in self.inputs if not task.endswith("bad")]:
            self.wrong("the output is out of order")

    def check_failure(self, errors):
        if (self.folder / "fixed").exists() or not any(task.endswith("bad") for task in self.inputs):
            self.wrong(f"exit code 1 without a failing input: {errors[-600:]}")
        (self.folder / "fixed").touch()

    def check_starts(self):
        own = {f"{self.name} {task}" for task in self.inputs}
        if foreign := set(self.lines("started")) - own:
            self.wrong(f"it has run what was not on its list: {sorted(foreign)[:3]}")

    def delete(self):
        """Deletes the job, unless the broker is down. Later runs then prune it, or it stays."""
        worker = {"env": self.environment, "capture_output": True, "text": True, "timeout": STUCK}
        listed = subprocess.run([BIN / "worker", "jobs", *OPTIONS[:4], "--log-format", "json"], **worker)
        for job in map(json.loads, listed.stdout.splitlines()):
            if job["directory"] == str(self.folder):
                subprocess.run([BIN / "worker", "delete", "--yes", *OPTIONS[:4], "-q", job["name"]], **worker)
        shutil.rmtree(self.folder)


class RunWithFiles(Run):
    """A job with --output."""

    def __init__(self, soak, number):
        super().__init__(soak, number)
        self.is_forced = self.random.random() < 0.2
        self.extra_files = self.random.choice(["keep", "delete"])

    def command(self):
        line = "set -- {1} {out}" + FILE_SCRIPT.replace("$0", self.name)
        command = self.random.choice([["sh", "-c", FILE_SCRIPT, self.name, "{1}", "{out}"], [line]])
        options = self.random.choice([[], ["--rate", "200/s"]]) + ["--force"] * self.is_forced
        options += ["--extra-files", self.extra_files]
        return ["--output", "files/{1}", *options, *command]

    def files(self):
        return [task for task in self.inputs if (self.folder / "files" / task).exists()]

    def call(self, words, stdin="", signals=()):
        whole, starts = {f"{self.name} {task}" for task in self.files()}, len(self.lines("started"))
        result = super().call(words, stdin, signals)
        again = whole & set(self.lines("started")[starts:])
        if again and not self.is_forced:
            self.wrong(f"these have started although their files were whole: {sorted(again)[:3]}")
        for task in self.files():
            if self.lines(f"files/{task}") != [f"begin {task}", f"end {task}"]:
                self.wrong(f"the file of {task} is not whole")
            if self.extra_files == "keep" and self.lines(f"files/{task}.index") != [task]:
                self.wrong(f"the file of {task} exists without its extra file")
        return result

    def check_success(self):
        found = {path.name for path in (self.folder / "files").iterdir()}
        extras = {f"{task}.index" for task in self.inputs if self.extra_files == "keep"}
        if difference := found ^ (set(self.inputs) | extras):
            self.wrong(f"exit code 0, but these files are missing or left over: {sorted(difference)[:3]}")
        self.figures.update(runs_succeeded=1, runs_with_files=1)


class JoinedRun(RunWithFiles):
    """A job with --output that `worker --job` joins during each call. The joined worker drains after the call."""

    def execute(self, words, stdin, signals):
        has_ended = threading.Event()
        joining = threading.Thread(target=self.join, args=(has_ended,))
        joining.start()
        try:
            code, errors = super().execute(words, stdin, signals)
            if code == 0 and self.files() != self.inputs:
                self.wrong("exit code 0 before the joined worker has made its files")
            return code, errors
        finally:
            has_ended.set()
            joining.join()

    def join(self, has_ended):
        """Starts a worker, and starts it again whenever it exits, since it may come before the job exists."""
        line = [BIN / "worker", "--job", "last", *self.options, "-j", "2"]
        with (self.folder / "joined").open("a") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, "process_group": 0}
            while not has_ended.wait(0.3):
                worker = subprocess.Popen(line, cwd=self.folder, env=self.environment, **streams)
                while worker.poll() is None and not has_ended.wait(0.1):
                    pass
                worker.terminate()
                try:
                    worker.wait(STUCK)
                except subprocess.TimeoutExpired:
                    worker.kill()
                    self.wrong("the joined worker does not end")

    def check_success(self):
        super().check_success()
        has_worked = any(re.search(r"this worker: [1-9]", line) for line in self.lines("joined"))
        self.figures.update(joined_runs=int(has_worked))


class RunWithTransfer(Run):
    """A job on two hosts with --transfer."""

    def __init__(self, soak, number):
        super().__init__(soak, number)
        self.environment["PATH"] = f"{soak.folder}/ssh/bin:{os.environ['PATH']}"

    def command(self):
        hosts = self.random.choice(["a,b", "a,:"])
        return ["-S", hosts, *self.command_on_hosts(SCRIPT, self.random.choice(["stdout", "output", "forced"]))]


def run_until_ended(soak, numbers):
    while not soak.ended.is_set():
        number = next(numbers)
        shares = {JoinedRun: 3, RunWithFiles: 3, Run: 11, RunWithTransfer: 3}
        [kind] = soak.chance(f"files{number}").choices(list(shares), list(shares.values()))
        soak.figures.append(kind(soak, number).run())
