//! Keeps accumulated jobs from exhausting the broker, by reminding the user and refusing new jobs. This module deletes
//! no job.

use super::Extent;
use crate::broker::Broker;
use crate::store::Job;
use std::fs;
use std::io::{self, IsTerminal as _};
use std::time::Duration;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted};
use wq_private_broker as private;

/// The number of unfinished or failed jobs at which the user gets a reminder.
const MANY_JOBS: usize = 50;

const DAY: Duration = Duration::from_hours(24);

/// The name of the file whose modification time records when the user was last reminded to delete old jobs.
const REMINDER_FILE: &str = "reminded";

/// The values that a message may suggest for `worker jobs --delete-older-than`, the highest first.
const AGES: [(&str, Duration); 4] = [
    ("30d", DAY.saturating_mul(30)),
    ("7d", DAY.saturating_mul(7)),
    ("1d", DAY),
    ("1h", Duration::from_hours(1)),
];

/// Fails if the user's private local broker is too close to its limit on open files to take a new job. The broker's
/// last free file descriptors are reserved for resuming and deleting the existing jobs.
pub fn check_room(broker: &Broker, report: &Report) -> Result<(), Fault> {
    if !broker.is_private {
        return Ok(());
    }
    let Some(files) = private::lack_of_files(report) else {
        return Ok(());
    };

    let text = format!(
        "the private broker has no room for a new job: it has {} of at most {} files open, and needs the rest for \
         resuming and for a restart. Each old job keeps some files open. {}, or delete the queues of old jobs. The \
         command below lists those jobs. If you add --yes, it deletes their queues, and keeps their lists of finished \
         inputs:",
        files.open,
        files.limit,
        files.remedy()
    );
    let line = deletion_line(&leftover_jobs(broker), broker);
    Err(Fault::new(Kind::InputOutput, text).with_commands(vec![line]))
}

/// Returns how much of a job `worker jobs --delete-older-than` deletes. A user whose broker is full needs only the
/// queues to go, and a lost ledger would make `--resume` repeat finished work. A nearly full broker counts too, because
/// its number of open files may have fallen a little since [`check_room`] suggested the command.
pub(crate) fn extent_of_deletion(broker: &Broker, report: &Report) -> Extent {
    if broker.is_private && private::is_nearly_full(report) {
        Extent::Queues
    } else {
        Extent::WholeJob
    }
}

/// Reminds the user if many unfinished or failed jobs have accumulated. Prints only on a terminal, and at most once a
/// day.
pub fn remind(broker: &Broker, report: &Report) {
    if report.is_quiet() || !io::stderr().is_terminal() {
        return;
    }

    let file = broker.store.0.join(REMINDER_FILE);
    let reminded = fs::metadata(&file).and_then(|file| file.modified());
    if reminded.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < DAY)) {
        return;
    }

    let jobs = leftover_jobs(broker);
    if jobs.len() < MANY_JOBS {
        return;
    }

    if fs::write(file, "\n").is_ok() {
        report.note(&format!(
            "the broker keeps {}; the command below lists the older jobs, and deletes them if you add --yes:",
            counted(jobs.len() as u64, "unfinished or failed job")
        ));
        report.line_on_stderr(&format!("  {}", deletion_line(&jobs, broker)));
    }
}

/// Returns the unfinished and failed jobs that still have queues in the broker.
fn leftover_jobs(broker: &Broker) -> Vec<Job> {
    let mut jobs = broker.store.jobs();
    jobs.retain(|job| {
        !job.record.has_succeeded() && !job.record.queues.is_pruned && !job.is_running()
    });
    jobs
}

/// Returns a `worker jobs --delete-older-than` command that selects at least the older half of `jobs`. `jobs` must be
/// sorted latest first.
fn deletion_line(jobs: &[Job], broker: &Broker) -> String {
    let median = jobs.get(jobs.len() / 2).map(|job| job.record.age());
    let age = AGES.iter().find(|(_, age)| Some(*age) < median);
    let age = age.map_or("0", |(text, _)| text);
    broker.hint(&format!("jobs --delete-older-than {age}"))
}
