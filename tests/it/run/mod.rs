//! `worker run` and `worker jobs`.

/// How the command line is read, and what it refuses.
mod command_line;

/// What a later call says about an older job, and when it completes that job.
mod second_call;

/// Inputs that are outdated, `--changed`, and calls that need no broker.
mod outdated;

/// Random calls, edits and decisions, against a model.
mod outdated_model;

/// The table of `worker jobs`.
mod overview;

/// The progress bar, and the line of progress in a log.
mod progress;

/// `--joblog`.
mod joblog;

/// Several lists, and GNU parallel's spellings of options.
mod lists;

/// Several inputs in one command: `-n` and `-X`.
mod groups;

/// A group of `-n` stays whole when its job is resumed.
mod whole_groups;

/// Lines for the shell, and lists of commands.
mod shell;

/// Failures before a pipe, and the processes that a shell line leaves.
mod pipes;

/// Background processes that outlive their command.
mod leftovers;

/// `--halt`, and what the end says about failures.
mod halting;

/// When a failed input starts again.
mod retries;

/// Live output, tags, and Ctrl+Z.
mod live;

/// The list of jobs, and their deletion.
mod jobs;

/// What a job repeats and loses after a disaster, and when it ends.
mod ledger;

/// Full disks of ext4, XFS and btrfs, and unmounting.
mod file_systems;

/// What is done after a sync has failed.
#[cfg(target_os = "linux")]
mod failed_sync;

/// What a run does while its disk is full.
mod full_disk;

/// `--resume` with a command, which runs what has not succeeded of a list.
mod long_form;

/// Which job such a line continues, and what it says before it repeats or skips an input.
mod which_job;

/// What counts as done in such a call, and how the call ends.
mod endings;

/// Two machines with one home, whose locks are local.
mod two_nodes;

/// `--resume` after the broker has lost the job, or on another broker.
mod lost_broker;

/// How subcommands find a job with `--job`.
mod lookup;

/// The order of stdout and stderr, output after a command's exit, meters and tags.
mod streams;

/// The progress bar and Ctrl+Z, as a terminal shows them.
mod terminal;

/// Lines that GNU parallel reads in another way.
mod surprises;

/// Lines that are certainly wrong.
mod refusals;

/// What the end of a run, and the commands after it, tell the user to do.
mod next_steps;

/// A key in a job's command stays out of logs.
mod secret_command;

/// What the log of a job says if nobody watches it.
mod unwatched;

/// `--output`, whose files are complete or absent.
mod output_files;
/// What `--output` deletes, keeps and refuses to replace.
mod output_safety;
/// How `--output` knows whether a file is up to date, and `--force`.
mod output_stamps;

/// Nightly scripts in which nothing is wrong.
mod ordinary_days;
/// `--output` with `-q NAME`, called again.
mod output_names;

/// Workers that join a running job.
mod joining;

/// What a job prints, and its exit code.
mod output;

/// Jobs that are interrupted, killed or failed, and then continued.
mod resuming;

use crate::env::{self, Ended, Running};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// Logs its input to `ran`. An input that starts with `slow` waits for the file `go`, and one that starts with `bad`
/// fails until there is a file `fixed`.
pub const SCRIPT: &str = r#"echo "$1" >> ran; echo "begin $1"
case $1 in
slow*) until [ -e go ]; do sleep 0.02; done ;;
bad*) [ -e fixed ] || { echo "cannot read $1" >&2; exit 3; } ;;
esac
echo "end $1""#;

/// A user with a state directory and a working directory, whose jobs are deleted on drop.
pub struct User {
    home: TempDir,
    pub url: String,
}

impl User {
    pub fn new() -> Self {
        let home = TempDir::new().unwrap();
        fs::create_dir(home.path().join("work")).unwrap();
        let url = env::shared().url.clone();
        Self { home, url }
    }

    /// A path in the working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join("work").join(name)
    }

    /// `worker` with these space-separated arguments.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = env::command("worker");
        command.args(arguments.split_whitespace());
        command
            .env("AMQP_URL", &self.url)
            .current_dir(self.path(""));
        command.env("XDG_STATE_HOME", self.home.path().join("state"));
        command
    }

    pub fn worker(&self, arguments: &str) -> Ended {
        env::spawn(self.command(arguments)).ended()
    }

    /// Runs a line of bash, in which `worker` is the one under test.
    pub fn bash(&self, line: &str) -> Ended {
        self.start_bash(line).ended()
    }

    /// Like [`Self::bash`], for a script with dozens of calls.
    pub fn long_bash(&self, script: &str) -> Ended {
        self.start_bash(script).ended_within(3 * env::DEADLINE)
    }

    fn start_bash(&self, line: &str) -> Running {
        let worker = self.command("");
        let script = format!(r#"worker() {{ "$0" "$@"; }}; {line}"#);
        env::spawn(self.wrapped(&["bash", "-c", &script], &worker))
    }

    /// `worker run` with [`SCRIPT`], which `inputs` follow.
    pub fn script(&self, options: &str, inputs: &str) -> Command {
        let mut command = self.command(&format!("run --backoff 1ms {options}"));
        command
            .args(["sh", "-c", SCRIPT, "sh"])
            .args(inputs.split_whitespace());
        command
    }

    /// `inner` as the arguments of `wrapper`.
    pub fn wrapped(&self, wrapper: &[&str], inner: &Command) -> Command {
        let mut command = env::wrapped(wrapper, inner);
        command.current_dir(self.path(""));
        command
    }

    pub fn start(&self, options: &str, inputs: &str) -> Running {
        env::spawn(self.script(options, &format!("::: {inputs}")))
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    /// The inputs that [`SCRIPT`] has got, sorted and separated by spaces.
    pub fn ran(&self) -> String {
        let text = fs::read_to_string(self.path("ran")).unwrap_or_default();
        let mut inputs: Vec<_> = text.lines().collect();
        inputs.sort_unstable();
        inputs.join(" ")
    }

    pub fn wait_until_ran(&self, inputs: &str) {
        env::wait_until(inputs, || {
            let ran = self.ran();
            (ran == inputs).then_some(()).ok_or(ran)
        });
    }

    /// The `job` events of `worker jobs`, the oldest first.
    pub fn jobs(&self) -> Vec<Value> {
        self.worker("jobs --log-format json")
            .expect(0)
            .events("job")
    }

    pub fn latest_name(&self) -> String {
        self.jobs().last().unwrap()["name"]
            .as_str()
            .unwrap()
            .to_owned()
    }
}

impl Drop for User {
    fn drop(&mut self) {
        if !std::thread::panicking() && self.home.path().join("state").exists() {
            for job in self.jobs() {
                self.worker(&format!(
                    "delete --yes -q {}",
                    job["name"].as_str().unwrap()
                ));
            }
        }
    }
}

/// What [`SCRIPT`] prints for these inputs if they succeed.
pub fn outputs(inputs: &str) -> String {
    let pieces = inputs
        .split(' ')
        .map(|it| ["begin ", it, "\nend ", it, "\n"].concat());
    pieces.collect()
}
