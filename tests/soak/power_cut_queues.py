"""A queue on a simulated machine whose power is cut at random moments. Its broker has RabbitMQ's default settings.

Rule 17: without any option for the queue, each confirmed task succeeds or ends as a dead letter, even if the cut comes
just after its confirmation, its retry or its failure.
"""

import os
import shutil
import socket
import subprocess
import tempfile
from collections import Counter
from pathlib import Path

from broker import BIN, ENVIRONMENT, ROOT
from power_cuts import MACHINE, is_possible
from runs import STUCK

TASKS = 300
CUTS_PER_QUEUE = 3

# Only the broker's data is on the machine's disk. The files in `..` are the test's evidence, and survive the cut.
# The sync makes the broker as old as a real one, whose own start is long on disk.
PRELUDE = """
server=$HOME/.local/rabbitmq/lib/rabbitmq/sbin/rabbitmq-server
[ -x "$server" ] || { . "$PROJECT/scripts/lib/rabbitmq" && find_rabbitmq && server=$rabbitmq_scripts/rabbitmq-server; }
"$server" >> ../server.log 2>&1 &
new_task --quiet --retry-for 90s --queue-type classic -q started x 2> /dev/null || exit
sleep 2 && sync -f .

work() {
    worker --quiet -j 4 --retries 1 --backoff 300ms --circuit-breaker off "$@" -- \\
        sh -c 'sleep 0.02; case $0 in *0) exit 1 ;; esac; echo $0 >> ../done' {} 2> /dev/null
}
"""

CUT_BOOT = """
{works} && work &
seq {first} {last} | new_task --quiet -f - || exit
sleep {seconds}
"""

# A retry that was due during a start of the broker can be held back for minutes, and --until-done waits for that.
LAST_BOOT = """
work --until-done
worker dead list --bodies > ../dead
"""


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class QueueWithPowerCuts:
    def __init__(self, soak, number):
        self.soak, self.name = soak, f"cut-queue{number}"
        self.random = soak.chance(self.name)
        # A series of RabbitMQ runs in a chroot, which sees only this directory.
        self.folder = Path(tempfile.mkdtemp(dir="/tmp"))

        port = free_port()
        self.environment = ENVIRONMENT | {
            "HOME": str(self.folder),
            "PROJECT": str(ROOT),
            "PATH": f"{BIN}:{os.environ['PATH']}",
            "AMQP_URL": f"amqp://guest:guest@127.0.0.1:{port}",
            "TASK_QUEUE": self.random.choice(["videos", "task_queue"]),
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(free_port()),
            "RABBITMQ_NODENAME": "plain@localhost",
            "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
            "RABBITMQ_NODE_PORT": str(port),
            "RABBITMQ_DIST_PORT": str(free_port()),
            "RABBITMQ_MNESIA_BASE": str(self.folder / "disk/data"),
            "RABBITMQ_LOG_BASE": str(self.folder / "log"),
            "RABBITMQ_CONFIG_FILE": str(self.folder / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(self.folder / "plugins"),
            "RABBITMQ_CONF_ENV_FILE": "/dev/null",
        }

    def boot(self, script):
        line = [MACHINE, self.folder, PRELUDE + script]
        streams = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
        boot = subprocess.run(line, env=self.environment, timeout=8 * STUCK, **streams)
        self.soak.log(self.name, f"{script}\n{boot.stdout}{boot.stderr}exit code {boot.returncode}\n")

        if boot.returncode:
            self.soak.log(self.name, (self.folder / "server.log").read_text()[-3000:])
            self.soak.wrong(f"{self.name}: a boot has failed: {boot.stderr[-600:]}")
        return boot.returncode == 0

    def run(self, cuts):
        try:
            if series := os.environ.get("BROKER_SERIES"):
                subprocess.run([ROOT / "scripts/lib/broker-tree", series, self.folder / ".local/rabbitmq"], check=True)
            (self.folder / "rabbitmq.conf").touch()
            (self.folder / "plugins").write_text("[].\n")

            if all(self.boot_and_cut(number) for number in range(cuts)) and self.boot(LAST_BOOT):
                self.check(cuts * TASKS)
        finally:
            shutil.rmtree(self.folder)
        return Counter(queue_power_cuts=cuts, tasks_through_power_cuts=cuts * TASKS)

    def boot_and_cut(self, number):
        works = self.random.choice(["true", "true", "false"])
        seconds = self.random.choice([0, self.random.uniform(0, 4)])
        return self.boot(
            CUT_BOOT.format(works=works, first=number * TASKS + 1, last=(number + 1) * TASKS, seconds=seconds)
        )

    def check(self, sent):
        ended = {int(task) for name in ("done", "dead") for task in (self.folder / name).read_text().split()}
        if lost := set(range(1, sent + 1)) - ended:
            self.soak.wrong(f"{self.name}: {len(lost)} of {sent} confirmed tasks are lost, such as {sorted(lost)[:5]}")


def run(soak, cuts):
    if not is_possible():
        return
    for number, done in enumerate(range(0, cuts, CUTS_PER_QUEUE)):
        soak.figures.append(QueueWithPowerCuts(soak, number).run(min(CUTS_PER_QUEUE, cuts - done)))
