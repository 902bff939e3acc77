//! `worker jobs`: lists the user's jobs, and the broker's other work queues.

mod offline;

use super::broker::{Broker, admin_config, store, with_connection};
use super::cleanup::crowding::extent_of_deletion;
use super::cleanup::delete::delete_jobs;
use super::cleanup::prune::{KEPT_JOBS, is_pruned};
use super::lookup::jobs_elsewhere;
use super::next_step;
use super::next_step::Advice;
use super::progress::figures::{Figures, JobStatus, Progress};
use super::progress::other_workers::Others;
use super::record::word::display;
use super::store::Job;
use crate::run::line::args::JobsArgs;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use work_queue::cli::Common;
use wq_admin::columns::{self, Column, compact};
use wq_admin::management::{Address, Management};
use wq_admin::{self as admin, Consent, terminal_size};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::output::{Report, Verbosity};
use wq_base::{ExitCode, Fault, Kind, SignalEscalation, interruptible, on_signal};
use wq_observer::observe::Leftovers;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_private_broker as private;
use wq_queue::queues::{Auxiliary, QueueName};

const NO_JOBS: &str = "there are no jobs; `worker run` starts one";

/// The age from which `worker jobs` suggests deleting a job.
const OLD: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// The maximum number of stopped jobs for which `worker jobs` prints how to continue them. The latest jobs are chosen.
const MAX_EXPLAINED: usize = 3;

const COLUMNS: [(&str, Column); 7] = [
    ("NAME", Column::Text(usize::MAX)),
    ("AGE", Column::Number),
    ("STATE", Column::Text(10)),
    ("DONE", Column::Number),
    ("LEFT", Column::Number),
    ("FAILED", Column::Number),
    ("COMMAND", Column::Text(12)),
];

struct Row {
    job: Job,
    figures: Figures,
    has_queue: bool,
}

/// What `worker jobs` has found in the broker.
struct Listing {
    jobs: Vec<Row>,
    other_queues: Vec<(QueueName, Leftovers)>,
    /// Why the other work queues could not be listed, if so. It is reported after the table.
    queues_fault: Option<Fault>,
}

/// Runs `worker jobs`: prints a table of the jobs and of the broker's other work queues, followed by advice. With
/// `--delete-older-than`, prints the old jobs and deletes them. If `--job` has selected a job, `only` is its name.
pub fn list_jobs(
    args: &JobsArgs,
    only: Option<&QueueName>,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    if has_never_run_job(common, report) {
        note_other_jobs(0, common, report)?;
        return Ok(ExitCode::DONE);
    }

    let api = Address::given(args.management.clone())?;
    let broker = match Broker::open(common, &args.given, report) {
        Ok(broker) => broker,
        Err(error) => {
            // Without a broker, show what the ledgers know before failing.
            if args.delete_older_than.is_none() {
                offline::print_from_ledgers(only, common, report);
            }
            return Err(error);
        }
    };

    let interrupt = on_signal(SignalEscalation::FIRST, || {})?;
    let api_scheme = api.as_ref().map(Address::scheme);
    let connector = broker.connector(admin::RETRY_FOR, &interrupt, api_scheme)?;

    let listing = read_listing(args, only, &broker, api.as_ref(), &connector, report)?;
    print(&listing.jobs, &listing.other_queues, report);
    report.result()?;

    if args.delete_older_than.is_some() {
        return Ok(delete_listed(
            &listing.jobs,
            args,
            &broker,
            &connector,
            report,
        )?);
    }

    note_other_jobs(listing.jobs.len(), common, report)?;
    note_stopped_jobs(&listing.jobs, &broker, &connector, report);
    note_old_jobs(&listing.jobs, &broker, report);

    if let Some(fault) = listing.queues_fault {
        // The user has asked for the other queues only if the management API was given.
        if api.is_some() || fault.kind == Kind::Interrupted {
            return Err(fault.into());
        }
        report.note(&format!("other work queues cannot be listed: {fault}"));
    }
    Ok(ExitCode::DONE)
}

/// Whether the user has neither a broker nor any job record.
fn has_never_run_job(common: &Common, report: &Report) -> bool {
    if common.has_url() || private::saved_url(report).is_some() {
        return false;
    }

    // Job records remain when the data of the private local broker is moved aside.
    store(common, report).map_or(true, |store| store.jobs().is_empty())
}

/// Counts the queues of the selected jobs. Unless `only` or `--delete-older-than` narrows the selection, also counts
/// the broker's other work queues.
fn read_listing(
    args: &JobsArgs,
    only: Option<&QueueName>,
    broker: &Broker,
    api: Option<&Address>,
    connector: &Connector,
    report: &Report,
) -> Result<Listing, Fault> {
    let lists_other_queues = only.is_none() && args.delete_older_than.is_none();

    with_connection(connector, report, |connection| {
        // List the queues while `connection` is open. The listing takes seconds, and without a connection the user's
        // private local broker might stop itself as idle in that time.
        let listed_names = if lists_other_queues {
            queue_names(broker, api, connector, report)
        } else {
            Ok(Vec::new())
        };

        let selected = selected_jobs(args, only, broker);
        let jobs = with_figures(selected, connector, connection, report)?;

        let (names, queues_fault) = match listed_names {
            Ok(names) => (names, None),
            Err(fault) => (Vec::new(), Some(fault)),
        };
        Ok(Listing {
            other_queues: other_queues(names.iter(), &jobs, connection)?,
            jobs,
            queues_fault,
        })
    })
}

fn delete_listed(
    rows: &[Row],
    args: &JobsArgs,
    broker: &Broker,
    connector: &Connector,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let jobs: Vec<&Job> = rows.iter().map(|row| &row.job).collect();
    let consent = if args.yes {
        Consent::Given
    } else {
        Consent::Missing
    };
    let extent = extent_of_deletion(broker, report);
    delete_jobs(&jobs, extent, consent, connector, report)
}

/// Returns the jobs that `worker jobs` is asked to list or to delete, the latest first.
fn selected_jobs(args: &JobsArgs, only: Option<&QueueName>, broker: &Broker) -> Vec<Job> {
    let mut jobs = broker.store.jobs();
    jobs.retain(|job| only.is_none_or(|name| job.name == *name));

    if let Some(age) = args.delete_older_than {
        jobs.retain(|job| job.record.age() > age && !job.is_running());
        let queue = Name::Queue.value(&args.given);
        jobs.retain(|job| queue.is_none_or(|queue| queue == job.name.as_str()));
    }
    jobs
}

/// Prints how to continue `job`, if it has stopped. `common` must select the job's broker.
pub fn note_next_step(
    job: &Job,
    advice: Advice,
    common: &Common,
    given: &[GivenOption],
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let is_open = |job: &Job| {
        job.record.end.is_none() && !job.is_running() && !report.is_json() && !report.is_quiet()
    };
    let Some(job) = job.reload()?.filter(is_open) else {
        return Ok(());
    };

    let count = |connection: &mut _| row_of(&job, connector, connection, report);
    if let Some(row) = with_connection(connector, report, count)? {
        let broker = Broker::offline(common, given, report)?;
        if advice == Advice::CausesAndNextStep {
            next_step::note_causes(&row.job, row.figures, &broker, connector, report)?;
            with_connection(connector, report, |connection| {
                next_step::warn_if_paused(&job, &broker, connection, report);
                Ok(())
            })?;
        }
        next_step::note(&row.job, row.figures, row.has_queue, &broker, report);
    }
    Ok(())
}

fn note_stopped_jobs(jobs: &[Row], broker: &Broker, connector: &Connector, report: &Report) {
    let has_work = |row: &&Row| {
        matches!(
            row.figures.state,
            JobStatus::Unfinished | JobStatus::Incomplete
        )
    };
    let stopped: Vec<_> = jobs.iter().filter(has_work).collect();
    let (older, latest) = stopped.split_at(stopped.len().saturating_sub(MAX_EXPLAINED));

    for row in latest {
        next_step::note(&row.job, row.figures, row.has_queue, broker, report);
        next_step::note_retries(&row.job, row.figures, broker, connector, report);
    }

    if !older.is_empty() && !report.is_json() {
        let hint = broker.hint("jobs --job NAME");
        report.note(&format!("for an older job, see `{hint}`"));
    }
}

fn note_old_jobs(jobs: &[Row], broker: &Broker, report: &Report) {
    let is_old = |row: &Row| row.job.record.age() > OLD && row.figures.state != JobStatus::Running;
    if !jobs.iter().any(is_old) {
        return;
    }

    report.note(&format!(
        "a job is deleted automatically only if it is done and there are {KEPT_JOBS} newer jobs; to delete all old \
         jobs:"
    ));
    let line = broker.hint("jobs --delete-older-than 30d");
    report.line_on_stderr(&format!("  {line}"));
}

/// Prints a note for each job in the private local broker of another machine that shares this home directory, or a note
/// that there are no jobs at all. `listed` is the number of jobs that the caller has already printed.
fn note_other_jobs(listed: usize, common: &Common, report: &Report) -> Result<(), Fault> {
    let mut jobs = jobs_elsewhere(common, report)?;
    jobs.retain(|job| job.record.outlives_queues());

    for Job { name, record, .. } in &jobs {
        report.note(&format!(
            "job {name} is in the private broker of {}",
            record.host
        ));
    }
    if listed + jobs.len() == 0 {
        report.note(NO_JOBS);
    }
    Ok(())
}

fn queue_names(
    broker: &Broker,
    api: Option<&Address>,
    connector: &Connector,
    report: &Report,
) -> Result<Vec<String>, Fault> {
    match api.zip(connector.endpoints.first()) {
        Some((api, node)) => Management::new(api, node, &connector.options)?.queue_names(),
        None if broker.is_private => {
            let report = report.for_thread(Verbosity::Normal);
            interruptible(&connector.options.when_interrupted, move || {
                let names = private::queue_names(&report);
                names.map_err(|error| Fault::new(Kind::Other, format!("{error:#}")))
            })
        }
        None => Err(Fault::new(
            Kind::Config,
            "listing them needs --management URL",
        )),
    }
}

/// Returns a row for each of the `recorded` jobs that still exists, the oldest first.
fn with_figures(
    recorded: Vec<Job>,
    connector: &Connector,
    connection: &mut Connection,
    report: &Report,
) -> Result<Vec<Row>, Fault> {
    let mut jobs = Vec::new();
    for job in recorded.into_iter().rev() {
        match row_of(&job, connector, connection, report) {
            Ok(row) => jobs.extend(row),
            Err(_) if connection.is_alive() && is_pruned(&job) => {}
            Err(fault) => return Err(fault),
        }
    }
    Ok(jobs)
}

/// Returns the row that describes `job`, or `None` if nothing is left of the job.
fn row_of(
    job: &Job,
    connector: &Connector,
    connection: &mut Connection,
    report: &Report,
) -> Result<Option<Row>, Fault> {
    // A job that has succeeded is not running even if it is locked: `worker run` also locks old jobs to delete them.
    let is_running = !job.record.has_succeeded() && job.is_running();
    let Some(leftovers) = Leftovers::count(connection, &job.name)? else {
        return row_without_queue(job, is_running, report);
    };

    let mut ledger = job.read_ledger()?;
    // Add the outcomes of other workers from the job's history. This changes the ledger only in memory.
    if Figures::lacks_outcomes(&job.record, ledger.totals(), leftovers) {
        let config = admin_config(connector, &job.name)?;
        let others = Others::read(job, &config, report).unwrap_or_default();
        others.add_to_ledger(&mut ledger, &mut |_| {});
    }

    let progress = if is_running {
        Progress::Running
    } else if leftovers.has_no_tasks() {
        Progress::Exhausted
    } else {
        Progress::Stopped
    };
    Ok(Some(Row {
        job: job.clone(),
        figures: Figures::new(&job.record, ledger.totals(), leftovers, progress),
        has_queue: true,
    }))
}

/// Returns the row of a job whose queue is gone. If the job has ended and its outcomes are not kept for `--resume`,
/// returns `None`, and removes the job provided that it is unlocked and was started on this machine. Also returns
/// `None` if another process has deleted the job.
fn row_without_queue(job: &Job, is_running: bool, report: &Report) -> Result<Option<Row>, Fault> {
    if !job.record.outlives_queues() {
        remove_if_started_here(job, report)?;
        return Ok(None);
    }

    let progress = if is_running {
        Progress::Running
    } else {
        Progress::Stopped
    };
    let totals = job.read_ledger()?.totals();
    let row = Row {
        job: job.clone(),
        figures: Figures::new(&job.record, totals, Leftovers::default(), progress),
        has_queue: false,
    };

    // Another process may have deleted the job meanwhile.
    let still_exists = job.reload()?.is_some();
    Ok(still_exists.then_some(row))
}

/// Removes the files of `job`, unless it is locked or was started on another machine. For another machine that shares
/// the home directory, `localhost` is a different broker, which may still have the job's queue.
fn remove_if_started_here(job: &Job, report: &Report) -> Result<(), Fault> {
    let Some(lock) = job.try_lock()? else {
        return Ok(());
    };

    if job.record.host == report.host() {
        job.remove(lock);
    }
    Ok(())
}

/// Returns the counts of the queues in `names` that are neither a job's queue nor an auxiliary queue. Queues that
/// cannot be counted are left out.
fn other_queues<'a>(
    names: impl Iterator<Item = &'a String>,
    jobs: &[Row],
    connection: &mut Connection,
) -> Result<Vec<(QueueName, Leftovers)>, Fault> {
    let names: BTreeSet<&str> = names.map(String::as_str).collect();
    let own: BTreeSet<&str> = jobs.iter().map(|row| row.job.name.as_str()).collect();
    let is_auxiliary = |name| Auxiliary::possible_owners(name).any(|owner| names.contains(owner));
    let others = names.difference(&own).filter(|name| !is_auxiliary(name));

    let mut queues = Vec::new();
    for name in others.filter_map(|name| name.parse::<QueueName>().ok()) {
        match Leftovers::count(connection, &name) {
            Ok(leftovers) => queues.extend(leftovers.map(|leftovers| (name, leftovers))),
            Err(fault) if !connection.is_alive() => return Err(fault),
            Err(_) => {}
        }
    }
    Ok(queues)
}

/// Prints the other work `queues` and then the `jobs`, each as a JSON event or as a row of one table.
fn print(jobs: &[Row], queues: &[(QueueName, Leftovers)], report: &mut Report) {
    let mut rows = Vec::new();
    for (name, Leftovers { tasks, dead, .. }) in queues {
        report.json_event(
            "queue",
            || json!({ "name": name.as_str(), "left": tasks, "dead": dead }),
        );
        let cells = [
            name.as_str(),
            "-",
            "queue",
            "-",
            &tasks.to_string(),
            &dead.to_string(),
            "-",
        ];
        rows.push(cells.map(str::to_owned));
    }

    for Row { job, figures, .. } in jobs {
        let record = &job.record;
        report.json_event("job", || figures.fields(record));
        rows.push([
            record.name.clone(),
            compact(record.age()),
            <&str>::from(figures.state).to_owned(),
            figures.done.to_string(),
            figures.left.to_string(),
            (figures.dead + figures.discarded).to_string(),
            display(&record.command),
        ]);
    }

    if !rows.is_empty() && !report.is_json() {
        let width = terminal_size().map_or(usize::MAX, |(_, width)| width);
        let table = columns::render(COLUMNS, rows.into_iter(), width).join("\n");
        report.event("jobs", || Some(table), || json!({}));
    }
    report.flush();
}
