//! What a failed test shows: its processes with their stderr, its files, and the broker's log lines for its queues.
//!
//! The test runner keeps what a test and its threads print, and shows it only if the test fails. So processes are
//! reported as they run, in the order of events. Files and logs are read when the test panics, before its fixtures go.

#![allow(
    clippy::print_stderr,
    reason = "the test runner keeps only what the macros print"
)]

use super::{broker_script, root};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::panic;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Once, OnceLock};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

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

/// A frozen broker never writes its log.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

static SHARED_BROKER: OnceLock<Option<String>> = OnceLock::new();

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

/// Reports the first lines on a process's stderr as they come, and the last lines when it is dropped.
pub(super) struct StderrReporter {
    process: u32,
    count: usize,
    last_lines: VecDeque<String>,
}

impl StderrReporter {
    pub(super) fn of(process: u32) -> Self {
        Self {
            process,
            count: 0,
            last_lines: VecDeque::new(),
        }
    }

    pub(super) fn add(&mut self, line: &[u8]) {
        let start = String::from_utf8_lossy(&line[..line.len().min(MAX_WIDTH)]);
        let text = format!("[{}] {}", self.process, start.trim_end());

        self.count += 1;
        if self.count <= MAX_LINES {
            return report(&text);
        }

        if self.last_lines.len() == MAX_LINES {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(text);
    }
}

impl Drop for StderrReporter {
    fn drop(&mut self) {
        let title = format!("the last of {} lines of [{}]", self.count, self.process);
        show_text(&title, &self.last_lines.make_contiguous().join("\n"));
    }
}

/// Remembers the name of the broker that the tests share. `None` stands for the broker in `AMQP_URL`.
pub(super) fn note_shared_broker(name: Option<&str>) {
    SHARED_BROKER.get_or_init(|| name.map(str::to_owned));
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

        if let Some(name) = SHARED_BROKER.get() {
            flush_log(name.as_deref());
        }
        for broker in entries(&root().join("target/brokers")) {
            self.show_broker(&broker);
        }
    }

    /// Shows the log lines that name one of the test's queues, or all lines if the broker is the test's own.
    fn show_broker(&self, broker: &Path) {
        let is_own = self.names.contains(&file_name(broker));
        if is_own {
            flush_log(Some(&file_name(broker)));
        }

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

/// Makes a broker write the lines that it has buffered, which are those of the last two seconds.
fn flush_log(broker: Option<&str>) {
    const FLUSH: &str = "[catch Module:filesync(Id) || #{id := Id, module := Module} <- logger:get_handler_config()].";

    let mut command = broker_script(broker);
    command.args(["ctl", "eval", FLUSH]).stdin(Stdio::null());
    let Ok(mut flush) = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn() else {
        return;
    };

    let deadline = Instant::now() + FLUSH_TIMEOUT;
    while matches!(flush.try_wait(), Ok(None)) && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(10));
    }
    let _ = flush.kill();
    let _ = flush.wait();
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
        command.args([
            "-c",
            "seq 1000 >&2; echo the $0 >&2; echo; exec sleep 600",
            "clue",
        ]);
        let mut unfinished = super::spawn(command);
        unfinished.line();
        panic!("as planned");
    }

    let broker = super::shared();
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", thread::current().name().unwrap()]);
    test.env(MUST_FAIL, "yes").env("AMQP_URL", &broker.url);
    test.envs(broker.name().map(|name| ("BROKER_NAME", name)));
    test.env_remove("RUST_TEST_NOCAPTURE");

    let shown = super::spawn(test).ended().expect(101).stdout;

    assert!(shown.contains("] the clue\n"), "{shown}");
    assert!(shown.contains("0 done, 1 failed"), "{shown}");
    if broker.name().is_some() {
        assert!(shown.contains("not_found: no queue 'it-shell-"), "{shown}");
    }
}
