//! What a failed test shows: its processes with their stderr, its files, and the broker's log lines for its queues.
//!
//! The test runner keeps what a test and its threads print, and shows it only if the test fails. So processes are
//! reported as they run, in the order of events. Files and logs are read when the test panics, before its fixtures go.

use super::root;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::panic;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;
use std::time::SystemTime;

/// Some tests print megabytes. These limits apply to each process, file and log.
const MAX_LINES: usize = 200;
const MAX_WIDTH: usize = 400;

/// The limits on the files that are shown from a working directory.
const MAX_FILES: usize = 40;
const MAX_FILE_SIZE: u64 = 1 << 20;

/// Where a test has left traces.
#[derive(Default)]
struct Traces {
    /// The names of its queues and brokers.
    names: BTreeSet<String>,
    working_directories: BTreeSet<PathBuf>,
    /// The values of `XDG_STATE_HOME`. They hold the names of jobs, and the logs of `worker broker`.
    state_directories: BTreeSet<PathBuf>,
}

thread_local! {
    static TRACES: RefCell<Traces> = RefCell::default();
}

/// Prints a line with the time in UTC, by which it can be compared with a broker's log.
pub(super) fn report(text: &str) {
    let now = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    let time = now.split_once('T').unwrap().1;
    eprintln!("{time} {}", shortened(text));
}

/// Reports that the process `id` has started, and remembers its directories.
pub(super) fn note_process(id: u32, command: &Command) {
    let words = [command.get_program()]
        .into_iter()
        .chain(command.get_args());
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    report(&format!("[{id}] $ {}", words.join(" ")));

    let working = command.get_current_dir().filter(|path| *path != root());
    let state = command
        .get_envs()
        .find(|(name, _)| *name == "XDG_STATE_HOME")
        .and_then(|(_, value)| value);
    update_traces(|traces| {
        traces.working_directories.extend(working.map(Into::into));
        traces.state_directories.extend(state.map(Into::into));
    });
}

/// Remembers the name of a queue or a broker.
pub(super) fn note_name(name: &str) {
    update_traces(|traces| traces.names.extend([name.to_owned()]));
}

/// Remembers a directory whose files have the output of processes.
pub(super) fn note_directory(path: &Path) {
    update_traces(|traces| traces.working_directories.extend([path.to_owned()]));
}

/// Returns a function that reports the lines on the stderr of the process `id`.
pub(super) fn stderr_reporter(id: u32) -> impl FnMut(&[u8]) + Send {
    let mut count = 0;
    move |line| {
        count += 1;
        if count <= MAX_LINES {
            let start = String::from_utf8_lossy(&line[..line.len().min(4 * MAX_WIDTH)]);
            report(&format!("[{id}] {}", start.trim_end()));
        } else if count == MAX_LINES + 1 {
            report(&format!("[{id}] (further lines are not shown)"));
        }
    }
}

fn update_traces(update: impl FnOnce(&mut Traces)) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print_panic = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            print_panic(panic);
            TRACES.take().show();
        }));
    });

    TRACES.with_borrow_mut(update);
}

impl Traces {
    /// Runs during a panic, so it must not panic.
    fn show(mut self) {
        for directory in &self.working_directories {
            show_text_files(directory);
        }

        for state in &self.state_directories {
            let mut stores = entries(&state.join("work-queue/jobs"));
            for broker in entries(&state.join("work-queue/broker")) {
                show_file(&broker.join("output.log"));
                show_text_files(&broker.join("log"));
                stores.push(broker.join("jobs"));
            }

            let jobs = stores.iter().flat_map(|store| entries(store));
            self.names.extend(jobs.map(|job| file_name(&job)));
        }

        for broker in entries(&root().join("target/brokers")) {
            self.show_broker(&broker);
        }
    }

    /// Shows the log lines that name one of the test's queues, or all lines if the broker is the test's own.
    fn show_broker(&self, broker: &Path) {
        let is_own = self.names.contains(&file_name(broker));
        let has_own_name = |line: &str| self.names.iter().any(|name| has_name(line, name));
        let is_wanted = |line: &String| (is_own || has_own_name(line)) && !is_routine(line);

        for node in entries(broker) {
            let log = lines_of(&node.join("log.old")).chain(lines_of(&node.join("log")));
            let wanted: Vec<_> = log.filter(is_wanted).collect();
            show_text(
                &format!("the log in {}", node.display()),
                &wanted.join("\n"),
            );
        }
    }
}

/// Most commands probe for a dozen delay queues and indexes, and the broker logs each that is missing.
fn is_routine(line: &str) -> bool {
    line.contains("not_found: no queue") && (line.contains(".delay.") || line.contains(".index."))
}

/// Whether `line` has `name`, and not just a name with a longer number.
fn has_name(line: &str, name: &str) -> bool {
    let mut rests = line.split(name).skip(1);
    rests.any(|rest| !rest.starts_with(|next: char| next.is_ascii_digit()))
}

/// Shell lines redirect the stderr of their commands to such files.
fn show_text_files(directory: &Path) {
    let is_text = |path: &PathBuf| {
        let is_small =
            |file: fs::Metadata| file.is_file() && (1..=MAX_FILE_SIZE).contains(&file.len());
        fs::symlink_metadata(path).is_ok_and(is_small)
            && fs::read(path).is_ok_and(|bytes| !bytes.contains(&0))
    };

    let files = entries(directory).into_iter().filter(is_text);
    for file in files.take(MAX_FILES) {
        show_file(&file);
    }
}

fn show_file(path: &Path) {
    let lines: Vec<_> = lines_of(path).collect();
    show_text(&path.display().to_string(), &lines.join("\n"));
}

/// Prints the last lines of `text`, unless it is empty.
pub(super) fn show_text(title: &str, text: &str) {
    if text.is_empty() {
        return;
    }

    eprintln!("--- {title}");
    let left_out = text.lines().count().saturating_sub(MAX_LINES);
    for line in text.lines().skip(left_out) {
        eprintln!("{}", shortened(line));
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_WIDTH).collect()
}

/// The lines of a file, or none if it cannot be read.
fn lines_of(path: &Path) -> impl Iterator<Item = String> + use<> {
    let lines = File::open(path).map(|file| BufReader::new(file).split(b'\n'));
    let lines = lines.into_iter().flatten().map_while(Result::ok);
    lines.map(|line| String::from_utf8_lossy(&line).into_owned())
}

/// The entries of a directory in the order of their names, or none if it cannot be read.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Runs itself in another process, where it fails.
#[test]
fn a_failed_test_shows_stderr_files_and_log_lines() {
    const MUST_FAIL: &str = "IT_MUST_FAIL";
    if std::env::var_os(MUST_FAIL).is_some() {
        let mut shell = super::Shell::new();
        shell.run("worker run -q $TASK_QUEUE-job --retries 0 false ::: a 2> log; worker delete --yes -q $TASK_QUEUE-job");

        let mut command = Command::new("sh");
        command.args(["-c", "echo the $0 >&2; echo; exec sleep 600", "clue"]);
        let mut unfinished = super::spawn(command);
        unfinished.line();
        panic!("as planned");
    }

    let broker = super::shared();
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", std::thread::current().name().unwrap()]);
    test.env(MUST_FAIL, "yes").env("AMQP_URL", &broker.url);
    test.env_remove("RUST_TEST_NOCAPTURE");

    let shown = super::spawn(test).ended().expect(101).stdout;

    assert!(shown.contains("] the clue\n"), "{shown}");
    assert!(shown.contains("0 done, 1 failed"), "{shown}");
    if broker.name().is_some() {
        assert!(shown.contains("not_found: no queue 'it-shell-"), "{shown}");
    }
}
