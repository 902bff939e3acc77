//! `worker history list`: a line per attempt.

use super::{precise, read, time};
use crate::admin::config::Config;
use crate::base::{Fault, escape};
use crate::history::{Attempt, Header, Outcome, body_start};
use crate::output::{Fields, Report};
use crate::task::line;
use crate::task::stderr::{error_line, visible_lines};
use humantime::{format_rfc3339_millis, format_rfc3339_seconds};
use serde_json::json;
use std::time::SystemTime;

const LINES_PER_WRITE: u64 = 100;

/// Which attempts are listed. An attempt must match every criterion that is given.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    pub batches: Vec<String>,
    pub hosts: Vec<String>,
    pub ids: Vec<String>,
    pub bodies: Vec<Vec<u8>>,
    pub only_failures: bool,
    /// The attempt ended at this time or later.
    pub since: Option<SystemTime>,
}

impl Filter {
    fn matches(&self, header: &Header, attempt: &Attempt<'_>) -> bool {
        let end = time(attempt.start_ms + attempt.duration_ms());
        (!self.only_failures || attempt.outcome.is_failure())
            && self.since.is_none_or(|since| since <= end)
            && allows(&self.hosts, |host| *host == header.host)
            && allows(&self.ids, |id| *id == attempt.id)
            && allows(&self.batches, |batch| {
                attempt.batch().as_ref() == Some(batch)
            })
            && allows(&self.bodies, |body| {
                let (start, size) = body_start(body);
                start == attempt.body && size == attempt.size
            })
    }

    fn names_one_task(&self) -> bool {
        self.ids.len() == 1 || self.bodies.len() == 1
    }
}

fn allows<T>(wanted: &[T], matches: impl Fn(&T) -> bool) -> bool {
    wanted.is_empty() || wanted.iter().any(matches)
}

/// Prints the selected attempts in the order in which they were stored.
pub fn list(config: &Config, filter: &Filter, report: &mut Report) -> Result<(), Fault> {
    let mut count = 0;
    let balance = read(config, report, |report, header, attempt| {
        if !filter.matches(header, attempt) {
            return;
        }
        let text = || Some(text(header, attempt, filter.names_one_task()));
        report.event("attempt", text, || fields(header, attempt));
        count += 1;
        if count % LINES_PER_WRITE == 0 {
            report.flush();
        }
    })?;
    report.flush();
    if count == 0 {
        report.note("no recorded attempt matches");
    }
    for gap in balance.gaps.iter().filter(|gap| gap.hides_outcomes()) {
        report.warn(&format!("the history is incomplete: {gap}"));
    }
    Ok(())
}

/// One line or, with `has_details`, a line followed by the lines of the error.
fn text(header: &Header, attempt: &Attempt<'_>, has_details: bool) -> String {
    let escaped = |text: &str| escape(text.as_bytes());
    let mut parts = vec![format!(
        "{} {:>6} {:<6} #{} {} {} {}{}",
        format_rfc3339_seconds(time(attempt.start_ms)),
        attempt.duration_us.map_or_else(|| "-".to_owned(), precise),
        attempt.outcome.as_ref(),
        attempt.attempt,
        escaped(&header.host),
        if attempt.id.is_empty() {
            "-".to_owned()
        } else {
            escaped(&attempt.id)
        },
        line(attempt.body.as_bytes()),
        if attempt.size.is_some() { "…" } else { "" },
    )];
    let (error, stderr) = (attempt.error.as_deref(), attempt.stderr.as_deref());
    let stderr = stderr.unwrap_or_default();
    if has_details {
        parts.extend(error.unwrap_or_default().lines().map(escaped));
        parts.extend(visible_lines(stderr).map(|line| format!("| {}", escaped(line))));
    } else {
        parts.extend(error.map(escaped));
        let last_line = error_line(stderr.as_bytes()).filter(|_| attempt.outcome != Outcome::Done);
        parts.extend(last_line.map(escape));
    }
    parts.extend(
        attempt
            .log
            .iter()
            .map(|log| format!("log: {}", escaped(log))),
    );
    parts.join(if has_details { "\n    " } else { "; " })
}

fn fields(header: &Header, attempt: &Attempt<'_>) -> Fields {
    let succeeded = (attempt.outcome == Outcome::Done).then_some(0);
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
        "duration_ms": attempt.duration_us.map(|it| it as f64 / 1000.0),
        "exit_code": attempt.exit_code.or(succeeded),
        "signal": attempt.signal,
        "error": attempt.error,
        "stderr": attempt.stderr,
        "log": attempt.log,
    })
}
