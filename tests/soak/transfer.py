"""What `--transfer` adds to a job of `worker run -S`: inputs that are files, and the check of those files.

Rule 13: each input arrives whole, each output is whole and belongs to its input, no input file changes, and neither
a `.wq-…` nor a `wq-scratch-…` entry is left after the job's last call.
"""

import os

# Runs before the job's script, in the scratch directory. The output, $2, gets the input's file at once, and the exit
# code at the end. The script gets the name in that file, and runs in the job's folder, where its logs are. Changing the
# copy of the input's file must not change the original.
PRELUDE = """
read -r folder < folder
case $PWD in "$folder"*/wq-scratch-*) ;; *) echo "$1 has run in $PWD" >> "$folder/complaints" ;; esac
cmp -s "$1" "$folder/$1" || echo "$1 has not arrived whole" >> "$folder/complaints"
[ ! -e "$folder/$1.beside" ] || [ -e "$1.beside" ] || echo "$1 lacks its companion" >> "$folder/complaints"
exec 3> "$2"
cat "$1" >&3
trap 'echo "exit $?" >&3' EXIT
read -r name < "$1"
echo changed >> "$1"
set -- "$name"
cd "$folder"
"""

OPTIONS = {
    "stdout": ["--transfer"],
    "output": ["--transfer", "--output", "files/{1}"],
    "forced": ["--trc", "files/{1}"],
}

# A fault can strike while a large file travels. Only a few inputs have one, so that a long list stays quick.
LARGE_SIZES = [100_000, 100_000, 100_000, 2_000_000]
SMALL_SIZE = 100

# A host whose ssh session has broken removes its scratch directory within 42 s, which may be after the last call.
CLEANUP_TIMEOUT = 60


def identity(path):
    status = path.stat()
    return status.st_ino, status.st_mode, status.st_mtime_ns


class Transfer:
    def __init__(self, run, kind):
        """Writes a file for each input of `run`. `kind` is a key of OPTIONS."""
        self.run, self.kind, self.folder = run, kind, run.folder
        self.random = run.soak.chance(f"{run.name} transfer")
        self.has_output = kind != "stdout"
        # An input prints nothing if its call has ended between the commit of its output and its outcome.
        self.may_skip = kind == "output"

        sizes = self.random.sample(LARGE_SIZES + [SMALL_SIZE] * len(run.inputs), len(run.inputs))
        self.contents, self.identities = {}, {}
        for task, size in zip(run.inputs, sizes, strict=True):
            self.contents[task] = f"{task}\n".encode() + self.random.randbytes(size)
            (self.folder / task).write_bytes(self.contents[task])
            self.identities[task] = identity(self.folder / task)
        self.has_companions = self.random.random() < 0.5
        for task in run.inputs[::2] if self.has_companions else []:
            (self.folder / f"{task}.beside").write_text(task)
        (self.folder / "folder").write_text(f"{self.folder}\n")

        # In a common cache directory, other jobs would remove what this job leaves.
        run.environment["XDG_CACHE_HOME"] = str(self.folder / "cache")

    def command(self, script):
        """The options and the command that run `script`."""
        options = [*OPTIONS[self.kind], "--extra-files", "delete", "--basefile", "folder", "--env", "XDG_CACHE_HOME"]
        options += ["--transferfile", "{1}.beside"] * self.has_companions
        output = self.random.choice(["{out}", "files/{1}"]) if self.has_output else "/dev/null"
        return [*options, "sh", "-c", PRELUDE + script, self.run.name, "{1}", output]

    def wrong(self, text, names):
        if names:
            self.run.wrong(f"with --transfer ({self.kind}), {text}: {sorted(names)[:3]}")

    def check_files(self):
        """Checks what must hold after every call."""
        self.wrong("commands have complained", self.run.lines("complaints"))
        self.wrong("these inputs have changed", [task for task in self.contents if not self.is_unchanged(task)])
        self.wrong("these outputs are wrong", [task for task in self.outputs() if not self.is_output_right(task)])

    def check_end(self):
        """Checks what must hold after the call that has finished the job."""
        if self.has_output:
            self.wrong("these outputs are missing", set(self.contents) - set(self.outputs()))
        self.wrong("these are left on this machine", self.entries(".wq-"))

        self.run.soak.holds_within(CLEANUP_TIMEOUT, lambda: not self.entries("wq-scratch-"))
        self.wrong("these are left on the hosts", self.entries("wq-scratch-"))
        self.run.figures.update({f"transfers_{self.kind}": 1})

    def is_unchanged(self, task):
        path = self.folder / task
        return path.exists() and identity(path) == self.identities[task] and path.read_bytes() == self.contents[task]

    def outputs(self):
        return [path.name for path in self.folder.glob("files/*") if not path.name.startswith(".wq-")]

    def is_output_right(self, task):
        ending = b"exit 5\n" if task.endswith("odd") else b"exit 0\n"
        return task in self.contents and (self.folder / "files" / task).read_bytes() == self.contents[task] + ending

    def entries(self, prefix):
        """The names in the job's folder, at any depth, that begin with `prefix`."""
        walk = os.walk(self.folder)
        return [name for _, directories, files in walk for name in directories + files if name.startswith(prefix)]
