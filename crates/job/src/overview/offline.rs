//! Lists the jobs from their files on disk alone, for when the user's private local broker cannot start.

use super::rows::Row;
use super::table::{Extent, print};
use crate::broker::store_of;
use crate::progress::figures::Progress;
use crate::store::Job;
use wq_base::output::Report;
use wq_queue::queues::QueueName;

/// Prints the table of jobs from the outcomes stored on disk, without a broker. Unreadable jobs are left out silently,
/// because the caller reports the broker's error next.
pub fn print_from_ledgers(only: Option<&QueueName>, url: Option<&str>, report: &mut Report) {
    let jobs = store_of(url, report).map(|store| store.jobs());
    let mut jobs = jobs.unwrap_or_default();
    jobs.retain(|job| only.is_none_or(|name| job.name == *name));

    let rows: Vec<Row> = jobs.iter().rev().filter_map(row).collect();
    let extent = if only.is_some() {
        Extent::Whole
    } else {
        Extent::Brief
    };
    print(&rows, &[], extent, report);
    if !rows.is_empty() {
        report.note("the broker does not start, so this table is from the jobs' lists of finished inputs, and failed \
            inputs count as LEFT");
    }
}

fn row(job: &Job) -> Option<Row> {
    let ledger = job.read_ledger().ok()?;
    let progress = if job.is_running() {
        Progress::Running
    } else {
        Progress::Stopped
    };

    Some(Row::from_ledger(job, &ledger, progress))
}
