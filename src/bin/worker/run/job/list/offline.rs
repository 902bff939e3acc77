//! Lists the jobs from their files on disk alone, for when the user's private local broker cannot start.

use super::{Row, print};
use crate::run::job::broker::store;
use crate::run::job::progress::figures::{Figures, Progress};
use crate::run::job::store::Job;
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_observer::observe::Leftovers;
use wq_queue::queues::QueueName;

/// Prints the table of jobs from the outcomes stored on disk, without a broker. Unreadable jobs are left out silently,
/// because the caller reports the broker's error next.
pub(super) fn print_from_ledgers(only: Option<&QueueName>, common: &Common, report: &mut Report) {
    let jobs = store(common, report).map(|store| store.jobs());
    let mut jobs = jobs.unwrap_or_default();
    jobs.retain(|job| only.is_none_or(|name| job.name == *name));

    let rows: Vec<Row> = jobs.into_iter().rev().filter_map(row).collect();
    print(&rows, &[], report);
    if !rows.is_empty() {
        report.note("the broker does not start, so this table is from the jobs' lists of finished inputs, and failed \
            inputs count as LEFT");
    }
}

fn row(job: Job) -> Option<Row> {
    let totals = job.read_ledger().ok()?.totals();
    let progress = if job.is_running() {
        Progress::Running
    } else {
        Progress::Stopped
    };

    Some(Row {
        figures: Figures::new(&job.record, totals, Leftovers::default(), progress),
        has_queue: false,
        job,
    })
}
