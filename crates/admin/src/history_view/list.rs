//! `worker history list`: a line per attempt.

use super::balance::Balance;
use super::{Period, precise, read, time};
use crate::config::Config;
use crate::status::terminal_size;
use humantime::{format_rfc3339_millis, format_rfc3339_seconds};
use serde_json::json;
use wq_base::output::{Fields, Report, between_words};
use wq_base::stderr::{error_line, visible_lines};
use wq_base::{Fault, counted, escape};
use wq_queue::history::{Attempt, Header, Outcome, RecordedBody};
use wq_queue::task::line;

const LINES_PER_WRITE: u64 = 100;

/// The indent of the rest of a line that is too wide for the terminal. It is deeper than that of an attempt's details.
const CONTINUATION_INDENT: usize = 6;

/// Which attempts are listed. An attempt must match every criterion that is given.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    pub period: Period,
    pub hosts: Vec<String>,
    pub ids: Vec<String>,
    pub bodies: Vec<Vec<u8>>,
    pub only_failures: bool,
}

impl Filter {
    fn names_one_task(&self) -> bool {
        self.ids.len() == 1 || self.bodies.len() == 1
    }
}

/// Applies a filter to attempts, and afterwards warns if the result may be incomplete or inexact.
pub(super) struct Selector<'a> {
    filter: &'a Filter,
    bodies: Vec<RecordedBody<'a>>,
    selected: u64,
    /// The number of attempts that may have matched `--body` wrongly, because their records hold
    /// only the start of the body and no hash of it.
    uncertain: u64,
}

impl<'a> Selector<'a> {
    pub(crate) fn new(filter: &'a Filter) -> Self {
        Self {
            filter,
            bodies: filter
                .bodies
                .iter()
                .flat_map(|body| RecordedBody::named_by(body))
                .collect(),
            selected: 0,
            uncertain: 0,
        }
    }

    pub(crate) fn selects(&mut self, header: &Header, attempt: &Attempt<'_>) -> bool {
        let filter = self.filter;
        let is_selected = (!filter.only_failures || attempt.outcome.is_failure())
            && filter.period.scope.has_attempt(attempt)
            && allows(&filter.hosts, |host| *host == header.host)
            && allows(&filter.ids, |id| *id == attempt.id)
            && allows(&self.bodies, |body| body.matches(attempt));
        let is_uncertain =
            !self.bodies.is_empty() && attempt.size.is_some() && attempt.digest.is_none();

        self.selected += u64::from(is_selected);
        self.uncertain += u64::from(is_selected && is_uncertain);
        is_selected
    }

    pub(crate) fn finish(self, balance: &Balance, report: &Report) {
        if self.selected == 0 {
            report.note("no recorded attempt matches");
        }
        if self.uncertain > 0 {
            report.warn(&format!(
                "{} may belong to other tasks: release 0.2.0 recorded only the start and size of a long body",
                counted(self.uncertain, "attempt")
            ));
        }
        for gap in balance.gaps.iter().filter(|gap| gap.hides_outcomes()) {
            report.warn(&format!("the history is incomplete: {gap}"));
        }
    }
}

fn allows<T>(wanted: &[T], matches: impl Fn(&T) -> bool) -> bool {
    wanted.is_empty() || wanted.iter().any(matches)
}

/// Prints the selected attempts in the order in which they were stored.
pub(crate) fn list(config: &Config, filter: &Filter, report: &mut Report) -> Result<(), Fault> {
    let mut selector = Selector::new(filter);
    let width = terminal_size().map(|(_, width)| width);

    let reading = read(config, &filter.period, report, |report, header, attempt| {
        if !selector.selects(header, attempt) {
            return;
        }

        let text = || Some(fit(text(header, attempt, filter.names_one_task()), width));
        report.event("attempt", text, || fields(header, attempt));
        if selector.selected.is_multiple_of(LINES_PER_WRITE) {
            report.flush();
        }
    })?;

    report.flush();
    selector.finish(&reading.balance, report);
    Ok(())
}

/// Breaks the lines of `text` between words, if stdout is a terminal of this `width`.
fn fit(text: String, width: Option<usize>) -> String {
    let Some(width) = width else {
        return text;
    };

    let lines = text
        .lines()
        .map(|line| between_words(line, width, CONTINUATION_INDENT));
    lines.collect::<Vec<_>>().join("\n")
}

/// Formats `attempt` as one line. With `has_details`, the error, the stderr and the log path follow on lines of their
/// own.
fn text(header: &Header, attempt: &Attempt<'_>, has_details: bool) -> String {
    let escaped = |text: &str| escape(text.as_bytes());
    let mut parts = vec![heading(header, attempt)];

    let error = attempt.error.as_deref();
    let stderr = attempt.stderr.as_deref().unwrap_or_default();
    if has_details {
        parts.extend(error.unwrap_or_default().lines().map(escaped));
        parts.extend(visible_lines(stderr).map(|line| format!("| {}", escaped(line))));
    } else {
        parts.extend(error.map(escaped));
        if attempt.outcome != Outcome::Done {
            parts.extend(error_line(stderr.as_bytes()).as_deref().map(escape));
        }
    }

    if let Some(log) = &attempt.log {
        parts.push(format!("log: {}", escaped(log)));
    }

    let separator = if has_details { "\n    " } else { "; " };
    parts.join(separator)
}

/// Formats the start time, duration, outcome, number, host, task ID and body of `attempt`.
fn heading(header: &Header, attempt: &Attempt<'_>) -> String {
    let started = format_rfc3339_seconds(time(attempt.start_ms));
    let duration = attempt.duration_us.map_or_else(|| "-".to_owned(), precise);
    let outcome: &str = attempt.outcome.as_ref();
    let number = attempt.attempt;
    let host = escape(header.host.as_bytes());
    let id = if attempt.id.is_empty() {
        "-".to_owned()
    } else {
        escape(attempt.id.as_bytes())
    };

    let body = line(attempt.body.as_bytes());
    let is_body_cut = attempt.size.is_some();
    let ellipsis = if is_body_cut { "…" } else { "" };

    format!("{started} {duration:>6} {outcome:<6} #{number} {host} {id} {body}{ellipsis}")
}

fn fields(header: &Header, attempt: &Attempt<'_>) -> Fields {
    json!({
        "id": attempt.id,
        "batch": attempt.batch(),
        "body": attempt.body,
        "body_size": attempt.size,
        "attempt": attempt.attempt,
        "replays": attempt.replays,
        "outcome": attempt.outcome,
        "host": header.host,
        "pid": header.pid,
        "slot": attempt.slot,
        "started": format_rfc3339_millis(time(attempt.start_ms)).to_string(),
        "duration_ms": attempt.duration_us.map(|micros| micros as f64 / 1000.0),
        "exit_code": attempt.exit_status(),
        "signal": attempt.signal,
        "error": attempt.error,
        "stderr": attempt.stderr,
        "log": attempt.log,
    })
}
