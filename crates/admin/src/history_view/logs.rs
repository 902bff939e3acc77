//! `worker logs`: finds a task in the history or on a worker, and prints its last log file, or else the
//! stored end of its stderr.

use super::{Period, read};
use crate::config::Config;
use crate::status::columns::{self, Column, compact};
use crate::status::{task_label, terminal_size};
use serde_json::json;
use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::time::Duration;
use wq_base::output::{Fields, Report, stdout_fault};
use wq_base::stderr::visible_lines;
use wq_base::terms::{TASK, Term};
use wq_base::{Fault, Kind, counted, escape, interruptible, now_ms, stdio};
use wq_observer::observe::history_reader::Gap;
use wq_observer::requests::{RunningTask, WorkerStatus};
use wq_queue::history::{Attempt, Header, Outcome, RecordedBody};
use wq_queue::task::line;

/// The maximum number of tasks that are listed on a terminal if several match the search. The latest are shown.
const MAX_LISTED: usize = 15;

/// How well a task matches the search text of `worker logs`, from worst to best. Only the tasks with the best kind of
/// match are used, so that a search for `1.mov` does not also select `11.mov`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Part,
    Body,
    Id,
}

/// The last attempt of a task that matches the search text of `worker logs`.
struct Found {
    quality: Match,
    id: String,
    body: String,
    attempt: u64,
    /// How the attempt ended. `None` while it is running.
    outcome: Option<Outcome>,
    start_ms: u64,
    host: String,
    log: Option<String>,
    /// The last part of the attempt's stderr, as stored in the history.
    stderr: Option<String>,
}

impl Found {
    /// Whether the `running` attempt is of the same task as this attempt, and so replaces it. That requires the same ID
    /// and body. Even then, an attempt that succeeded and has a different log file must belong to a different task.
    fn is_superseded_by(&self, running: &RunningTask) -> bool {
        let is_unsuccessful = self.outcome.is_some_and(|outcome| outcome != Outcome::Done);
        self.id == running.id
            && self.body == running.body
            && (is_unsuccessful || self.log == running.log)
    }

    fn state(&self) -> &str {
        self.outcome.as_ref().map_or("running", Outcome::as_ref)
    }

    fn fields(&self) -> Fields {
        json!({
            "id": self.id,
            "body": self.body,
            "attempt": self.attempt,
            "outcome": self.state(),
            "host": self.host,
            "log": self.log,
            "stderr": self.stderr,
        })
    }
}

/// A matching attempt from the history.
struct Recorded {
    /// The [`Attempt::sequence`], which tells which of two attempts of a task is later.
    sequence: (u64, u64, u64),
    found: Found,
}

struct Search<'a> {
    text: String,
    whole_bodies: Vec<RecordedBody<'a>>,
    /// The last recorded attempt of each matching task, keyed by [`Attempt::task_number`].
    recorded: HashMap<u128, Recorded>,
    has_cut_bodies: bool,
}

impl Search<'_> {
    fn match_quality(&self, id: &str, body: &str, is_whole_body: bool) -> Option<Match> {
        if id == self.text {
            Some(Match::Id)
        } else if is_whole_body {
            Some(Match::Body)
        } else {
            body.contains(&self.text).then_some(Match::Part)
        }
    }

    /// Remembers `attempt` if it has run, matches the search, and is the latest attempt of its task so far.
    fn add(&mut self, header: &Header, attempt: &Attempt<'_>) {
        let is_body_cut = attempt.size.is_some();
        self.has_cut_bodies |= is_body_cut;

        let has_run = attempt.duration_us.is_some();
        if !has_run {
            return;
        }

        let is_whole_body = self.whole_bodies.iter().any(|whole| whole.matches(attempt));
        let Some(quality) = self.match_quality(&attempt.id, &attempt.body, is_whole_body) else {
            return;
        };

        let task = attempt.task_number();
        let sequence = attempt.sequence();
        let has_later_attempt = self
            .recorded
            .get(&task)
            .is_some_and(|latest| latest.sequence > sequence);
        if has_later_attempt {
            return;
        }

        let found = Found {
            quality,
            id: attempt.id.to_string(),
            body: attempt.body.to_string(),
            attempt: attempt.attempt,
            outcome: Some(attempt.outcome),
            start_ms: attempt.start_ms,
            host: header.host.clone(),
            log: attempt.log.clone(),
            stderr: attempt.stderr.clone(),
        };
        self.recorded.insert(task, Recorded { sequence, found });
    }

    /// Returns the attempt of `task` that is running on `worker`, if it matches the search.
    fn match_running(&self, worker: &WorkerStatus, task: &RunningTask) -> Option<Found> {
        let is_whole_body = self
            .whole_bodies
            .iter()
            .any(|whole| whole.start == task.body);
        let quality = self.match_quality(&task.id, &task.body, is_whole_body)?;

        Some(Found {
            quality,
            id: task.id.clone(),
            body: task.body.clone(),
            attempt: task.attempt,
            outcome: None,
            start_ms: now_ms().saturating_sub(task.age_ms),
            host: worker.host.clone(),
            log: task.log.clone(),
            stderr: None,
        })
    }

    /// Returns the last attempts of the tasks that match best, oldest first. Attempts that are running on `workers`
    /// are not in the history yet, so they are added here and replace the earlier attempts of their tasks.
    fn finish(mut self, workers: &[WorkerStatus]) -> Vec<Found> {
        let recorded = self.recorded.drain();
        let mut all: Vec<_> = recorded.map(|(_, latest)| latest.found).collect();

        for worker in workers {
            for task in &worker.tasks {
                if let Some(running) = self.match_running(worker, task) {
                    all.retain(|found| !found.is_superseded_by(task));
                    all.push(running);
                }
            }
        }

        let best = all.iter().map(|found| found.quality).max();
        all.retain(|found| Some(found.quality) == best);
        all.sort_by_key(|found| found.start_ms);
        all
    }
}

/// Prints the log file of the one task whose ID, body or part of a body is `text`.
///
/// # Errors
/// [`Kind::Other`] unless exactly one task matches and has a log file. [`Kind::InputOutput`] if the log file cannot be
/// read on this host.
pub(crate) fn print_log(config: &Config, text: &[u8], report: &mut Report) -> Result<(), Fault> {
    let mut search = Search {
        text: String::from_utf8_lossy(text).into_owned(),
        whole_bodies: RecordedBody::named_by(text),
        recorded: HashMap::new(),
        has_cut_bodies: false,
    };

    let reading = read(config, &Period::default(), report, |_, header, attempt| {
        search.add(header, attempt);
    })
    .map_err(|fault| with_log_dir_hint(fault, config))?;

    let has_cut_bodies = search.has_cut_bodies;
    let found = search.finish(&reading.workers);

    for task in &found {
        report.json_event("log", || task.fields());
    }

    if let [only_match] = &found[..] {
        return print_attempt_log(config, only_match, report);
    }

    let printable_text = line(text);
    if found.is_empty() {
        let problem = not_found(&printable_text, has_cut_bodies, &reading.balance.gaps);
        return Err(Fault::new(Kind::Other, problem));
    }

    if !report.is_json() {
        report.event("log", || Some(table(&found).join("\n")), || json!({}));
    }
    let tasks = counted(found.len() as u64, TASK.as_str());
    let body = Term("body", "input");
    let problem = format!("{tasks} match `{printable_text}`; give an ID, or more of the {body}");
    Err(Fault::new(Kind::Other, problem))
}

fn not_found(text: &str, has_cut_bodies: bool, gaps: &[Gap]) -> String {
    let mut parts = vec![format!("no {TASK} that has run matches `{text}`")];
    if has_cut_bodies {
        parts.push("a long body matches only as a whole, or within its first 256 bytes".to_owned());
    }
    let gap = gaps.iter().find(|gap| gap.hides_outcomes());
    parts.extend(gap.map(|gap| format!("the history is incomplete: {gap}")));
    parts.join("; ")
}

/// Adds a hint at `--log-dir` if `fault` says that the queue has no history. Such a fault explains how to record a
/// history, but that alone would not give log files.
fn with_log_dir_hint(fault: Fault, config: &Config) -> Fault {
    if fault.kind != Kind::Queue || config.instead_of_log.is_some() {
        return fault;
    }
    Fault::new(
        Kind::Queue,
        format!("{fault}; workers also need --log-dir DIR"),
    )
}

/// Returns the lines of a table of the matching tasks in `found`, which is sorted oldest first. On a terminal, only the
/// latest tasks are listed, and a last line counts the others.
fn table(found: &[Found]) -> Vec<String> {
    let (width, max_rows) = match terminal_size() {
        Some((_, width)) => (width, MAX_LISTED),
        None => (usize::MAX, usize::MAX),
    };
    let first_shown = found.len().saturating_sub(max_rows);
    let (hidden, shown) = found.split_at(first_shown);

    let mut rendered = render_columns(shown, width).into_iter();
    let header = rendered.next();
    let mut lines = Vec::from_iter(header);

    // If several tasks share an ID, the user can tell them apart only by the paths of their log files.
    let ids: HashSet<_> = found.iter().map(|task| &task.id).collect();
    let has_shared_ids = ids.len() < found.len();
    for (row, task) in rendered.zip(shown) {
        lines.push(row);
        if has_shared_ids {
            lines.extend(log_line(task));
        }
    }

    if !hidden.is_empty() {
        lines.push(format!("… and {} earlier", hidden.len()));
    }
    lines
}

/// Returns a header line, and a line for each of `tasks`.
fn render_columns(tasks: &[Found], width: usize) -> Vec<String> {
    let columns = [
        ("AGE", Column::Number),
        ("OUTCOME", Column::Text(11)),
        ("TASK", Column::Name(20)),
        ("ID", Column::Text(usize::MAX)),
    ];

    let now = now_ms();
    let rows = tasks.iter().map(|task| {
        let age = compact(Duration::from_millis(now.saturating_sub(task.start_ms)));
        [
            age,
            task.state().to_owned(),
            task_label(&task.body),
            task.id.clone(),
        ]
    });
    columns::render(columns, rows, width)
}

/// Returns an indented line that names the log file of `task`, if it has a log file.
fn log_line(task: &Found) -> Option<String> {
    let log = task.log.as_ref()?;
    let text = format!("     log on {}: {log}", task.host);
    Some(escape(text.as_bytes()))
}

/// Copies the log file of the attempt `found` to stdout. If the attempt has no log file, prints the stored end of its
/// stderr instead, and fails.
fn print_attempt_log(config: &Config, found: &Found, report: &mut Report) -> Result<(), Fault> {
    let Found { attempt, host, .. } = found;
    let body = line(found.body.as_bytes());
    let name = format!(
        "attempt {attempt} of `{body}` ({}, on {host})",
        found.state()
    );

    let Some(path) = found.log.clone() else {
        return print_stored_stderr(found, &name, config.instead_of_log.as_deref(), report);
    };
    // With JSON, the caller's event names the log file, whose contents are not printed.
    if report.is_json() {
        return Ok(());
    }
    report.note(&format!("{name}: {path}"));

    let other_host = if host == report.host() {
        None
    } else {
        Some(host.clone())
    };
    // The read must be interruptible, because the disk may hang.
    interruptible(config.interrupt(), move || {
        copy_to_stdout(&path, other_host.as_deref())
    })
}

/// Prints the log file at `path`. `other_host` is the host that wrote the file, unless it is this host.
fn copy_to_stdout(path: &str, other_host: Option<&str>) -> Result<(), Fault> {
    let unreadable = |error: io::Error| {
        let text = match other_host {
            Some(host) => {
                format!("the log is {path} on host {host}, and cannot be read here: {error}")
            }
            None => format!("cannot read {path}: {error}"),
        };
        Fault::new(Kind::InputOutput, text)
    };
    let mut file = open(path).map_err(unreadable)?;

    let mut stdout = stdio::stdout();
    let mut buffer = vec![0; 64 << 10];
    loop {
        let written = match file.read(&mut buffer).map_err(unreadable)? {
            0 => return stdout.flush().map_err(|error| stdout_fault(&error)),
            count => stdout.write_all(&buffer[..count]),
        };
        written.map_err(|error| stdout_fault(&error))?;
    }
}

/// For an attempt without a log file, prints the end of its stderr from the history, if any. Always
/// returns an error, because a script takes exit code 0 to mean that it has received the whole log.
fn print_stored_stderr(
    found: &Found,
    name: &str,
    advice: Option<&str>,
    report: &mut Report,
) -> Result<(), Fault> {
    // The advice says where the job's output went, but only a last attempt's stdout goes there.
    let is_last_attempt = matches!(
        found.outcome,
        Some(Outcome::Done | Outcome::Dead | Outcome::Dropped)
    );
    let advice = advice.filter(|_| is_last_attempt);

    let Some(stderr) = &found.stderr else {
        let advice = advice.unwrap_or(
            Term(
                "give the workers --log-dir DIR",
                "next time, add --log-dir DIR",
            )
            .as_str(),
        );
        let text = format!("{name} has no log file; {advice}");
        return Err(Fault::new(Kind::Other, text));
    };

    if !report.is_json() {
        let lines = visible_lines(stderr).map(|line| escape(line.as_bytes()));
        let text = lines.collect::<Vec<_>>().join("\n");
        report.event("log", || Some(text), || json!({}));
    }

    let advice = advice.unwrap_or("--log-dir DIR keeps all output");
    let text = format!("{name} has no log file, and only the end of its stderr was kept; {advice}");
    Err(Fault::new(Kind::Other, text))
}

/// Opens `path` only if it is a regular file that is named like a worker's log. The path comes from
/// a history record, which anyone who may send tasks can forge.
fn open(path: &str) -> io::Result<File> {
    let mut parts = path
        .rsplit('/')
        .next()
        .unwrap_or_default()
        .split('.')
        .skip(1);
    let has_attempt = parts.next().is_some_and(|part| part.parse::<u64>().is_ok());

    if has_attempt && parts.last() == Some("log") && fs::symlink_metadata(path)?.is_file() {
        File::open(path)
    } else {
        Err(io::Error::other("it is not a log file of a worker"))
    }
}
