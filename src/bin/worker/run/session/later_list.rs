//! Gives an existing job a new input list. The job's stored outcomes decide which inputs are left to run, and their
//! tasks replace whatever the broker still has of the earlier list.

use super::conclusion::Conclusion;
use super::feed::Feed;
use super::signals::Signals;
use super::sink::LedgerSink;
use super::{Origin, Session, count_with_workers};
use crate::admin::{self, Action, CancelSyntax, CancelTarget, Consent, Selection};
use crate::observe::Leftovers;
use crate::requests::{self, Client};
use crate::run::job::broker::{Broker, admin_config, with_connection};
use crate::run::job::ledger::Entry;
use crate::run::job::progress::other_workers::{Others, is_in_history};
use crate::run::job::record::Record;
use crate::run::job::record::transition::Transition;
use crate::run::job::record::word::display;
use crate::run::job::store::lock::LineLock;
use crate::run::job::store::{Job, Lock};
use crate::run::join::{DEPARTURE_TIME, is_same_work};
use crate::run::line::request::Request;
use std::time::{Duration, Instant};
use work_queue::amqp::Connection;
use work_queue::base::{ExitCode, Fault, Kind, interrupt_handle, sleep_until};
use work_queue::cli::Common;
use work_queue::output::{Report, Verbosity};

/// How long a resumed job waits for the remote workers (`-S`) of its earlier, killed run to disconnect. Within this
/// time, a worker that has lost its `worker run` suspends its commands and loses its connection to the broker.
const HOSTS_TIMEOUT: Duration = Duration::from_secs(45);
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct LaterList {
    pub job: Job,
    pub lock: Lock,
    /// The record that a new job would get from this command line.
    pub line: Record,
    pub feed: Feed,
    /// The corrections to the job's stored outcomes, for inputs where a newer job with the same command line has a
    /// different result.
    pub amendments: Vec<Entry>,
    /// The lock that keeps other processes with the same command line from choosing a job to resume. It is held until
    /// this job's record is updated, which makes this job the latest with that command line.
    pub line_lock: Option<LineLock>,
}

impl LaterList {
    /// Sends the inputs that have not succeeded, and runs them.
    pub fn send(
        mut self,
        request: &Request,
        common: &Common,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let broker = Broker::for_new_job(common, &request.given, report)?;
        let signals = Signals::install()?;
        let connector = broker.connector(admin::RETRY_FOR, &signals.first, None)?;
        let config = admin_config(&connector, &self.job.name)?;
        let arrive = |connection: &mut Connection| {
            self.arrive(request, &broker, &config, connection, report)
        };
        let (has_workers, leftovers) = with_connection(&connector, report, arrive)?;
        self.job.name.hint_as_job();
        report.note(&format!(
            "resuming job {}: {}",
            self.job.name,
            display(&self.line.command)
        ));
        let record = &self.job.record;
        if has_workers && record.end.is_none() {
            stop_earlier_tasks(record, &config, report)?;
        }
        let others = leftovers.filter(|_| record.end.is_none());
        let others = others
            .map(|_| Others::read(record, &config, report))
            .transpose()?;
        let earlier = Selection {
            batches: vec![record.batches().latest().to_owned()],
            ..Selection::default()
        };
        let leftovers = leftovers.unwrap_or_default();
        let is_first_call = !record.keeps_ledger;
        let outdates_workers = has_workers && !is_same_work(record, &self.line);

        // Update the record before anything is sent, so that the job does not seem complete until the new list is sent.
        let job = &mut self.job;
        amend(job, &self.amendments)?;
        job.advance(Transition::ListReplaced(self.line.into()))?;
        self.line_lock.into_iter().for_each(LineLock::release);
        if outdates_workers {
            // Give the workers that joined with `--job` time to leave, or they would run the new inputs with the old
            // command.
            sleep_until(Instant::now() + DEPARTURE_TIME, &signals.first)?;
        }
        begin_list(
            job,
            self.feed.inputs_before(),
            &others.unwrap_or_default(),
            report,
        )?;
        let has_leftovers = !leftovers.is_empty();
        job.advance(Transition::BatchBegun { has_leftovers })?;

        if leftovers.dead > 0 {
            let mut silent = report.for_thread(Verbosity::Quiet);
            admin::run(
                Action::DropDead(earlier, Consent::Given),
                &config,
                &mut silent,
            )?;
            admin::run(
                Action::ReplayDead(Selection::default()),
                &config,
                &mut silent,
            )?;
        }
        let origin = Origin::Later {
            feed: Box::new(self.feed),
            is_first_call,
        };
        Session::new(self.job, self.lock, &broker, &signals).run(origin, report)
    }

    /// Moves the job to `broker`, and declares its queue if the queue is missing. Returns whether workers were
    /// connected, and the counts of the queue if it existed.
    fn arrive(
        &mut self,
        request: &Request,
        broker: &Broker,
        config: &admin::Config,
        connection: &mut Connection,
        report: &Report,
    ) -> Result<(bool, Option<Leftovers>), Fault> {
        let job = &mut self.job;
        let (has_workers, leftovers) = count_with_workers(connection, &job.name)?;
        if job.store() != broker.store {
            check_name_is_free(job, leftovers.is_some(), broker, config, report)?;
            job.move_to(&broker.store)?;
        }
        if leftovers.is_none() {
            request.work_queue(&job.name).open(connection)?;
        }
        Ok((has_workers, leftovers))
    }

    /// Finishes a run in which every input of the new list has already succeeded. This does not contact the broker.
    pub fn conclude(mut self, broker: &Broker, report: &mut Report) -> anyhow::Result<ExitCode> {
        let (started, job, inputs) = (Instant::now(), &mut self.job, self.feed.inputs());
        let is_first_call = !job.record.keeps_ledger;
        if job.store() != broker.store {
            self.line.host.clone_from(&job.record.host);
        }
        amend(job, &self.amendments)?;
        let unlisted = begin_list(job, self.feed.inputs_before(), &Others::default(), report)?;
        self.feed.record_digests(job)?;
        let line = self.line.into();
        // This changes the record only in memory. `Conclusion::finish` saves it.
        job.record.apply(Transition::ListFoundDone {
            line,
            inputs,
            unlisted,
        });
        let options = job.record.work().run_options();
        let options = options.map_err(|text| Fault::new(Kind::Config, text))?;
        let (_handle, never) = interrupt_handle();
        let sink = LedgerSink::open(job, &options, None, &never, report)?;
        if is_first_call {
            sink.warn_about_overwriting();
        }
        self.feed.enter(job, &sink);
        let conclusion = Conclusion::without_work(self.job, self.lock, broker, sink, started);
        let code = conclusion.finish(None, report);
        self.line_lock.into_iter().for_each(LineLock::release);
        code
    }
}

/// Fails if `job` cannot move to `broker` because an unrelated job or queue there has its name. An existing queue is
/// accepted as the job's own if the job has been on this broker before, perhaps through another URL.
fn check_name_is_free(
    job: &Job,
    has_queue: bool,
    broker: &Broker,
    config: &admin::Config,
    report: &Report,
) -> Result<(), Fault> {
    let (name, record) = (&job.name, &job.record);
    let was_here = record
        .queues
        .earlier_stores
        .contains(&broker.store.0.as_path().into());
    let discard = if broker.store.find(name)?.is_some() {
        broker.job_hint("delete --yes", name)
    } else if has_queue && !was_here && !is_in_history(record, config, report)? {
        broker.hint(&format!("delete --yes {}", name.as_option("-q")))
    } else {
        return Ok(());
    };
    let text = format!(
        "job {name} from host {} cannot continue on this broker, where its name is in use; give the URL with which the \
         job has run before, or discard the job or queue that has that name here, with all its tasks:",
        record.host
    );
    Err(Fault::new(Kind::Queue, text).with_commands(vec![discard]))
}

/// Applies `entries`, the corrections from newer jobs with the same command line, to the stored outcomes of `job`. Call
/// this before updating the job's record: the update makes `job` the latest of those jobs, and from then on its
/// outcomes overrule theirs.
fn amend(job: &Job, entries: &[Entry]) -> Result<(), Fault> {
    if entries.is_empty() {
        return Ok(());
    }
    let (mut ledger, mut journal) = job.open_ledger()?;
    for entry in entries {
        ledger.apply(entry);
    }
    let written = journal.rewrite(&ledger);
    written.map_err(|error| job.cannot_write(&error))
}

/// Adds the successes of `others` (other workers) to the job's stored outcomes, and records that a new input list
/// begins. `inputs` is the number of inputs that the job had before. Returns how many of those have not succeeded.
fn begin_list(job: &Job, inputs: u64, others: &Others, report: &Report) -> Result<u64, Fault> {
    let (mut ledger, mut journal) = job.open_ledger()?;
    ledger.set_length(inputs);
    let before = ledger.totals().inputs.done;
    others.enter(&mut ledger, &mut |_| {});
    others.warn_about_output(ledger.totals().inputs.done - before, report);
    ledger.apply(&Entry::NewList(inputs));
    journal
        .rewrite(&ledger)
        .map_err(|error| job.cannot_write(&error))?;
    Ok(ledger.totals().inputs.unlisted)
}

/// Keeps workers that are still connected from running tasks of the job's previous input list, because the new list
/// sends those inputs again. If the job has hosts (`-S`), this first waits for the earlier run's workers to exit. If
/// any worker remains, the old tasks are cancelled, because that worker cannot see which inputs are done.
fn stop_earlier_tasks(
    record: &Record,
    config: &admin::Config,
    report: &Report,
) -> Result<(), Fault> {
    if record.work().has_hosts() {
        report.note(
            "waiting for the workers of the earlier run, whose commands may still be running",
        );
        let deadline = Instant::now() + HOSTS_TIMEOUT;
        let interrupt = &config.connector.options.when_interrupted;
        let mut client = Client::new(
            config.connector.without_retries(),
            config.queue.name.clone(),
        );
        let are_gone = with_connection(&config.connector, report, |connection| {
            while count_with_workers(connection, &config.queue.name)?.0 {
                if Instant::now() >= deadline || has_only_independent_workers(&mut client) {
                    return Ok(false);
                }
                sleep_until(Instant::now() + POLL_INTERVAL, interrupt)?;
            }
            Ok(true)
        })?;
        if are_gone {
            return Ok(());
        }
    }
    report.note("other workers are connected; cancelling the tasks of the earlier list");
    let batch = CancelTarget::Batch(record.batches().latest().to_owned());
    let mut silent = report.for_thread(Verbosity::Quiet);
    match admin::run(
        Action::Cancel(batch, CancelSyntax::Flag),
        config,
        &mut silent,
    ) {
        Err(fault) if fault.kind == Kind::Interrupted => return Err(fault),
        Err(fault) => report.warn_always(&format!("{fault}; those workers may run an input again")),
        Ok(_) => {}
    }
    Ok(())
}

/// Whether every worker replies that it was not started by `worker run`. Such workers do not exit when a run is killed,
/// so it is pointless to wait for them.
fn has_only_independent_workers(client: &mut Client) -> bool {
    let survey = client.broadcast(&requests::Request::Status, REPLY_TIMEOUT);
    survey.is_ok_and(|survey| {
        let is_complete = survey.unreached() == 0 && !survey.is_uncounted;
        is_complete && !survey.replies.is_empty() && survey.workers().all(|it| it.is_independent)
    })
}
