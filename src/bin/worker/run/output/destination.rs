//! Remembers where a job's output has gone, and warns when that may have lost it.

use crate::run::job::ledger::Totals;
use crate::run::job::store::Job;
use crate::run::job::whole_line::stdout_path;
use crate::run::job::word::{Word, display};
use rustix::fs::{OFlags, fcntl_getfl, fstat};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use std::{fs, io};
use work_queue::base::{counted, replace_file};
use work_queue::output::{Report, is_stdout_piped, stdout_file};

const FILE: &str = "stdout.json";

static WAS_EMPTY: LazyLock<bool> =
    LazyLock::new(|| stdout_file().is_some_and(|it| it.metadata().is_ok_and(|it| it.len() == 0)));

#[derive(Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Destination {
    File(Word),
    Pipe,
    Other,
}

#[derive(Deserialize, Serialize)]
struct Output {
    to: Destination,
    /// The number of successes whose output had gone elsewhere before.
    after: u64,
}

impl Destination {
    fn of_stdout() -> Self {
        match stdout_path() {
            Some(path) => Self::File(path.as_path().into()),
            None if is_stdout_piped() => Self::Pipe,
            None => Self::Other,
        }
    }
}

/// Call this before anything is printed, because stderr may go to the same file.
pub fn note_size() {
    LazyLock::force(&WAS_EMPTY);
}

/// Says once if the output of earlier sessions is gone, or may be.
pub fn report_losses(job: &Job, totals: Totals, report: &Report) {
    let Some(Output { to, after }) = read(job) else {
        return;
    };
    let count = printed(totals).saturating_sub(after);
    let inputs = counted(count, "finished input");
    match &to {
        _ if count == 0 => return,
        Destination::File(path) => {
            let is_empty = || path.to_path().metadata().is_ok_and(|it| it.len() == 0);
            if !(is_empty() || (*WAS_EMPTY && to == Destination::of_stdout())) {
                return;
            }
            report.warn_always(&format!(
                "{} has been emptied, so the output of {inputs} is gone, and they do not run again; append with `>>`",
                display(std::slice::from_ref(path))
            ));
        }
        Destination::Pipe if job.record.end.is_none() => report.warn(&format!(
            "the output of {inputs} went to a pipe, and is not printed again; whatever its reader had not saved is lost"
        )),
        Destination::Pipe => {}
        Destination::Other => return,
    }
    let _ = fs::remove_file(job.file(FILE));
}

/// Records where this session prints. The record only serves warnings, so an error is ignored.
pub fn remember(job: &Job, totals: Totals) {
    let to = Destination::of_stdout();
    if read(job).is_none_or(|earlier| earlier.to != to) {
        let after = printed(totals);
        let json = serde_json::to_vec(&Output { to, after }).unwrap_or_default();
        let _ = replace_file(&job.file(FILE), &json);
    }
}

/// Warns if repeating the command line would empty the file of its output.
pub fn warn_about_overwriting(report: &Report) {
    let appends = fcntl_getfl(io::stdout()).is_ok_and(|flags| flags.contains(OFlags::APPEND));
    let identity = |stat: rustix::fs::Stat| (stat.st_dev, stat.st_ino);
    // A file that also takes stderr is a log.
    let is_log = fstat(io::stdout()).map(identity) == fstat(io::stderr()).map(identity);
    if stdout_file().is_some() && !appends && !is_log {
        report.warn_always(
            "the same line again would empty the file after `>`, and print only what is left; append with `>>`",
        );
    }
}

fn read(job: &Job) -> Option<Output> {
    serde_json::from_slice(&fs::read(job.file(FILE)).ok()?).ok()
}

fn printed(totals: Totals) -> u64 {
    totals.inputs.done - totals.held_successes
}
