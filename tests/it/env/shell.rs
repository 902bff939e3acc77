//! A bash session with both commands on `PATH`, for testing transcripts and the manual's examples.

use super::{Admin, Cleanup, Running, evidence, shared, spawn};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use tempfile::TempDir;

/// Separates a command's stdout from its exit code.
const SEPARATOR: char = '\x1e';

/// A shell with its own directory and queue. Dropping it kills its background jobs.
pub struct Shell {
    _kill_jobs: Cleanup,
    bash: Running,
    stdin: ChildStdin,
    directory: TempDir,
    /// Has a numbered file with the stderr of each script. Background jobs keep writing to the file of their script.
    stderr_files: TempDir,
    scripts_run: u32,
    admin: Admin,
}

/// What one command line printed and returned.
#[derive(Debug)]
pub struct ShellOutput {
    pub stdout: String,
    pub stderr: String,
    pub code: i32,
}

/// The directory with the binaries under test. `SHELL_BIN_DIR` selects others, such as an earlier release.
pub fn bin_dir() -> PathBuf {
    let built = Path::new(env!("CARGO_BIN_EXE_worker")).parent().unwrap();
    std::env::var_os("SHELL_BIN_DIR").map_or_else(|| built.to_owned(), PathBuf::from)
}

impl Shell {
    /// Starts a shell whose `AMQP_URL` is the shared broker and whose `TASK_QUEUE` is new.
    pub fn new() -> Self {
        let admin = Admin::new(shared(), "shell");
        let directory = TempDir::new().unwrap();
        let path = std::env::var("PATH").unwrap();
        let mut command = Command::new("bash");
        command
            .env("PATH", format!("{}:{path}", bin_dir().display()))
            .env("AMQP_URL", &shared().url)
            .env("TASK_QUEUE", &admin.queue)
            .env("XDG_STATE_HOME", directory.path().join(".state"))
            .env("LC_ALL", "C")
            .env_remove("TASK_HISTORY")
            .env_remove("AMQP_MANAGEMENT_URL")
            .current_dir(directory.path())
            .process_group(0)
            .stdin(Stdio::piped());
        let mut bash = spawn(command);
        let stdin = bash.stdin();

        let stderr_files = TempDir::new().unwrap();
        evidence::note_directory(stderr_files.path());

        let kill_group = format!("kill -9 -{}", bash.id());
        Self {
            _kill_jobs: Cleanup::new(Command::new("sh").args(["-c", &kill_group])),
            bash,
            stdin,
            directory,
            stderr_files,
            scripts_run: 0,
            admin,
        }
    }

    /// Runs `script` and waits for it. Variables and background jobs persist between calls.
    pub fn run(&mut self, script: &str) -> ShellOutput {
        self.scripts_run += 1;
        let name = format!("stderr-{:03}", self.scripts_run);
        let stderr_file = self.stderr_files.path().join(&name);
        evidence::report(&format!("[{}, {name}] $ {script}", self.bash.id()));

        let redirections = format!("</dev/null 2>'{}'", stderr_file.display());
        let report = format!("echo \"{SEPARATOR}$?\"");
        writeln!(self.stdin, "{{ {script}\n}} {redirections}; {report}").unwrap();

        let mut stdout = String::new();
        loop {
            let line = self.bash.line();
            if let Some((unterminated, code)) = line.split_once(SEPARATOR) {
                return ShellOutput {
                    stdout: stdout + unterminated,
                    stderr: read_text(&stderr_file),
                    code: code.parse().unwrap(),
                };
            }
            stdout.push_str(&line);
            stdout.push('\n');
        }
    }

    /// Reads a file in the shell's directory, replacing bytes that are not UTF-8.
    pub fn read(&self, name: &str) -> String {
        read_text(&self.directory.path().join(name))
    }

    /// Deletes the queues of the jobs that `worker run` has created in this shell.
    pub fn delete_jobs(&mut self) {
        self.run("worker jobs | awk 'NR > 1 { print $1 }' | xargs -r -n 1 worker delete --yes -q");
    }

    /// A client for the shell's queue.
    pub fn admin(&self) -> &Admin {
        &self.admin
    }
}

fn read_text(path: &Path) -> String {
    let content = std::fs::read(path);
    let content = content.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    String::from_utf8_lossy(&content).into_owned()
}
