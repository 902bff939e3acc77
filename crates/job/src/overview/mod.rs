//! `worker jobs`: lists the user's jobs, and the broker's other work queues.
//!
//! `rows` and `other_queues` gather what the `table` shows, and `running` asks the workers for them. `notes` follow the
//! table. `offline` does without a broker.

mod notes;
mod offline;
mod other_queues;
mod rows;
mod running;
mod table;

pub use notes::{note_next_step, note_other_jobs};
pub use offline::print_from_ledgers;

use crate::broker::{Broker, store_of, with_connection};
use crate::cleanup::crowding::extent_of_deletion;
use crate::cleanup::delete::delete_jobs;
use crate::progress::other_workers::ArgumentCheck;
use crate::store::Job;
use notes::{note_causes, note_old_jobs, note_paused_jobs, note_stopped_jobs};
use other_queues::{OtherQueue, other_queues, queue_names};
use rows::{Row, with_figures};
use std::ffi::OsStr;
use std::time::Duration;
use table::Extent;
use wq_admin::Consent;
use wq_admin::management::Address;
use wq_amqp::connector::Connector;
use wq_base::output::{Report, Verbosity};
use wq_base::{ExitCode, Fault, Kind, concurrently};
use wq_private_broker as private;
use wq_queue::queues::QueueName;

/// What `worker jobs` is asked for.
pub struct ListConfig<'a> {
    /// The broker's URL, if the user has given one.
    pub url: Option<&'a str>,
    /// The job that `--job` has selected.
    pub only: Option<&'a QueueName>,
    pub management: Option<Address>,
    pub deletion: Option<Deletion<'a>>,
}

impl ListConfig<'_> {
    /// Whether `--job` or `--delete-older-than` narrows the listing.
    fn is_selection(&self) -> bool {
        self.only.is_some() || self.deletion.is_some()
    }
}

/// The settings of `--delete-older-than`.
pub struct Deletion<'a> {
    pub older_than: Duration,
    /// The name of the only job that may be deleted, from `-q`.
    pub queue: Option<&'a OsStr>,
    pub consent: Consent,
    pub takes_argument: ArgumentCheck,
}

/// What `worker jobs` has found in the broker.
struct Listing {
    jobs: Vec<Row>,
    other_queues: Vec<OtherQueue>,
    /// Why the other work queues could not be listed, if so. It is reported after the table.
    queues_fault: Option<Fault>,
}

/// Prints a table of the jobs and of the broker's other work queues, followed by advice. For a deletion, prints the old
/// jobs and deletes them.
pub fn run(
    config: &ListConfig,
    broker: &Broker,
    connector: &Connector,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let listing = read_listing(config, broker, connector, report)?;
    let extent = if config.is_selection() {
        Extent::Whole
    } else {
        Extent::Brief
    };
    table::print(&listing.jobs, &listing.other_queues, extent, report);
    report.result()?;

    if let Some(Deletion {
        consent,
        takes_argument,
        ..
    }) = config.deletion
    {
        let jobs: Vec<&Job> = listing.jobs.iter().map(|row| &row.job).collect();
        let extent = extent_of_deletion(broker, report);
        return delete_jobs(&jobs, extent, consent, takes_argument, connector, report);
    }

    note_other_jobs(listing.jobs.len(), config.url, report)?;
    note_causes(&listing.jobs, broker, report);
    note_paused_jobs(&listing.jobs, broker, connector, report)?;
    note_stopped_jobs(&listing.jobs, broker, connector, report);
    note_old_jobs(&listing.jobs, broker, report);

    if let Some(fault) = listing.queues_fault {
        // The user has asked for the other queues only if the management API was given.
        if config.management.is_some() || fault.kind == Kind::Interrupted {
            return Err(fault);
        }
        report.note(&format!("other work queues cannot be listed: {fault}"));
    }
    Ok(ExitCode::DONE)
}

/// Whether the user has neither a broker nor any job record.
pub fn has_never_run_job(url: Option<&str>, report: &Report) -> bool {
    if url.is_some() || private::saved_url(report).is_some() {
        return false;
    }

    // Job records remain when the data of the private local broker is moved aside.
    store_of(None, report).map_or(true, |store| store.jobs().is_empty())
}

/// Counts the queues of the selected jobs. Unless `--job` or `--delete-older-than` narrows the selection, also counts
/// the broker's other work queues.
fn read_listing(
    config: &ListConfig,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) -> Result<Listing, Fault> {
    with_connection(connector, report, |connection| {
        // List the queues while `connection` is open. The listing takes seconds, and without a connection the user's
        // private local broker might stop itself as idle in that time.
        let listing_report = report.for_thread(Verbosity::Normal);
        let list_names = move || {
            if config.is_selection() {
                return Ok(Vec::new());
            }
            queue_names(
                broker,
                config.management.as_ref(),
                connector,
                listing_report,
            )
        };

        let selected = selected_jobs(config, broker);
        let count_jobs = || with_figures(selected, connector, connection, report);
        let (listed_names, jobs) = concurrently(list_names, count_jobs);
        let jobs = jobs?;

        let (names, queues_fault) = match listed_names {
            Ok(names) => (names, None),
            Err(fault) => (Vec::new(), Some(fault)),
        };
        Ok(Listing {
            other_queues: other_queues(names.iter(), &jobs, connector, connection)?,
            jobs,
            queues_fault,
        })
    })
}

/// Returns the jobs that `worker jobs` is asked to list or to delete, the latest first.
fn selected_jobs(config: &ListConfig, broker: &Broker) -> Vec<Job> {
    let mut jobs = broker.store.jobs();
    jobs.retain(|job| config.only.is_none_or(|name| job.name == *name));

    if let Some(Deletion {
        older_than, queue, ..
    }) = config.deletion
    {
        jobs.retain(|job| job.record.age() > older_than && !job.is_running());
        jobs.retain(|job| queue.is_none_or(|queue| queue == job.name.as_str()));
    }
    jobs
}
