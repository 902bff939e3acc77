//! Gives an existing job a new input list. The job's stored outcomes decide which inputs are left to run, and their
//! tasks replace whatever the broker still has of the earlier list.

use super::feed::Feed;
use super::signals::Signals;
use super::without_broker::IdleJob;
use super::{Origin, Session, carry_over, count_with_workers};
use crate::run::client::BrokerClient;
use crate::run::join::{DEPARTURE_TIME, is_same_work};
use crate::run::line::job_args::{JobArgs, takes_input_as_argument};
use crate::run::line::request::RunRequest;
use std::time::{Duration, Instant};
use work_queue::cli::Common;
use wq_admin::{self as admin, Selection};
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, sleep_until};
use wq_job::broker::{Broker, admin_config, with_connection};
use wq_job::destination;
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::progress::other_workers::{Others, is_in_history};
use wq_job::record::Record;
use wq_job::record::transition::Transition;
use wq_job::shown_command::after_colon;
use wq_job::store::lock::LineLock;
use wq_job::store::{Job, Lock};
use wq_ledger::Entry;
use wq_observer::observe::Leftovers;
use wq_observer::requests;
use wq_observer::requests::Client;
use wq_queue::queues::Cancelled;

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
    pub args: JobArgs,
    pub feed: Feed,
    /// The corrections to the job's stored outcomes, for inputs where a newer job with the same command line has a
    /// different result, or that are outdated and run again.
    pub amendments: Vec<Entry>,
    /// Whether the file that held the job's stdout has been emptied, and the user has decided what happens to its inputs.
    pub has_lost_stdout: bool,
    /// The lock that keeps other processes with the same command line from choosing a job to resume. It is held until
    /// this job's record is updated, which makes this job the latest with that command line.
    pub line_lock: Option<LineLock>,
}

/// What is left of the input list that a [`LaterList`] replaces.
struct PreviousList {
    batch: String,
    leftovers: Leftovers,
    /// Whether the tasks that are running on added workers continue, and count for the new list.
    carries_over: bool,
    other_outcomes: Others,
}

impl LaterList {
    /// Sends the inputs that have not succeeded, and runs them.
    pub fn send(
        mut self,
        request: &RunRequest,
        common: &Common,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let client = BrokerClient::for_new_job(common, request.call(), report)?;
        let signals = Signals::install()?;
        let connector = client.connector(admin::RETRY_FOR, &signals.first, None)?;
        let config = admin_config(&connector, &self.job.name)?;

        let (has_workers, leftovers) = with_connection(&connector, report, |connection| {
            self.move_to_broker(request, &client.broker, &config, connection, report)
        })?;
        self.announce(report);
        // The origin depends on the job's record as it is before the new list.
        let origin = self.origin();

        let mut previous = self.wind_up_previous_list(has_workers, leftovers, &config, report)?;
        self.replace_line(has_workers, &signals)?;
        self.begin_batch(&mut previous, report)?;
        self.settle_leftovers(previous, &config, &signals, report)?;

        Session::new(self.job, self.lock, &client, &signals).run(
            self.args,
            origin,
            Some(self.feed),
            report,
        )
    }

    /// Stops the tasks of the job's previous list or lets them carry over, and collects that list's outcomes.
    fn wind_up_previous_list(
        &self,
        has_workers: bool,
        leftovers: Option<Leftovers>,
        config: &admin::Config,
        report: &Report,
    ) -> Result<PreviousList, Fault> {
        let carries_over = has_workers && self.stop_earlier_tasks(config, report)?;
        let other_outcomes = self.other_outcomes(leftovers, config, report)?;

        Ok(PreviousList {
            batch: self.job.record.batches().latest().to_owned(),
            leftovers: leftovers.unwrap_or_default(),
            carries_over,
            other_outcomes,
        })
    }

    /// Stores the other workers' outcomes of the `previous` list, and records that the job's new list begins.
    fn begin_batch(&mut self, previous: &mut PreviousList, report: &Report) -> Result<(), Fault> {
        let inputs_before = self.feed.inputs_before();
        begin_list(&self.job, inputs_before, &previous.other_outcomes, report)?;
        previous.other_outcomes.missing.warn(report);
        AddedWorkers::of(&self.job).forget_successes();

        let has_leftovers = !previous.leftovers.is_empty();
        self.job.advance(Transition::BatchBegun { has_leftovers })
    }

    /// Clears the dead letters of the `previous` list, and records its running tasks if they carry over.
    fn settle_leftovers(
        &mut self,
        previous: PreviousList,
        config: &admin::Config,
        signals: &Signals,
        report: &Report,
    ) -> Result<(), Fault> {
        if previous.carries_over {
            // Until the added workers have seen the new list, they may start further tasks of the previous list.
            sleep_until(Instant::now() + DEPARTURE_TIME, &signals.first)?;
        }

        if previous.leftovers.dead > 0 {
            clear_dead_letters(previous.batch, config, report)?;
        }

        if previous.carries_over {
            let newly_missing = carry_over::record(&mut self.job, config)?;
            let mut missing_files = previous.other_outcomes.missing;
            missing_files.extend(&newly_missing);
            missing_files.warn(report);
        }
        Ok(())
    }

    fn amend(&self) -> Result<(), Fault> {
        amend(&self.job, &self.amendments)?;
        if self.has_lost_stdout {
            destination::forget(&self.job);
        }
        Ok(())
    }

    fn origin(&self) -> Origin {
        Origin::Later {
            is_first_call: !self.job.record.keeps_ledger,
        }
    }

    fn announce(&self, report: &Report) {
        self.job.name.hint_as_job();
        report.note(&format!(
            "resuming job {}{}",
            self.job.name,
            after_colon(&self.line.command)
        ));
    }

    /// Keeps the connected workers from starting tasks of the job's previous list, because the new list sends those
    /// inputs again. Returns whether running tasks are to be carried over; otherwise they have ended or are cancelled.
    fn stop_earlier_tasks(&self, config: &admin::Config, report: &Report) -> Result<bool, Fault> {
        let record = &self.job.record;
        if record.end.is_some() || (record.work().has_hosts() && await_hosts(config, report)?) {
            return Ok(false);
        }

        if is_same_work(record, &self.line) && carry_over::is_possible(&self.job, config) {
            report.note("commands that are running on workers added with --job continue");
            return Ok(true);
        }

        cancel_earlier_tasks(record, config, report)?;
        Ok(false)
    }

    /// Returns the outcomes that other workers have had with the job's previous list. `leftovers` is `None` if the
    /// broker has lost the job's queue, and thus its history.
    fn other_outcomes(
        &self,
        leftovers: Option<Leftovers>,
        config: &admin::Config,
        report: &Report,
    ) -> Result<Others, Fault> {
        if self.job.record.end.is_some() {
            return Ok(Others::default());
        }

        match leftovers {
            Some(_) => Others::read_to_store(&self.job, takes_input_as_argument, config, report),
            None => Ok(Others::default().with_added_workers(&self.job)),
        }
    }

    /// Gives the job the new command line. This precedes the sending, so that the job does not seem complete until the
    /// new list is sent.
    fn replace_line(&mut self, has_workers: bool, signals: &Signals) -> Result<(), Fault> {
        let outdates_workers = has_workers && !is_same_work(&self.job.record, &self.line);

        self.amend()?;
        let line = self.line.clone().into();
        self.job.advance(Transition::ListReplaced(line))?;
        if let Some(line_lock) = self.line_lock.take() {
            line_lock.release();
        }

        if outdates_workers {
            // Give the workers that joined with `--job` time to leave, or they would run the new inputs with the old
            // command.
            sleep_until(Instant::now() + DEPARTURE_TIME, &signals.first)?;
        }
        Ok(())
    }

    /// Moves the job to `broker`, and declares its queue if the queue is missing. Returns whether workers were
    /// connected, and the counts of the queue if it existed.
    fn move_to_broker(
        &mut self,
        request: &RunRequest,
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

    /// Finishes a run in which no input of the new list needs a task. This does not contact the broker.
    pub fn conclude(
        mut self,
        request: &RunRequest,
        common: &Common,
        broker: &Broker,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        self.announce(report);
        let origin = self.origin();
        self.record_done_list(broker, report)?;

        let idle = IdleJob {
            job: self.job,
            lock: self.lock,
            origin,
            args: self.args,
            feed: self.feed,
        };
        let code = idle.conclude(request, common, broker, report)?;

        if let Some(line_lock) = self.line_lock {
            line_lock.release();
        }
        Ok(code)
    }

    /// Gives the job the new command line, and a list in which every input has succeeded.
    fn record_done_list(&mut self, broker: &Broker, report: &Report) -> Result<(), Fault> {
        self.amend()?;

        let job = &mut self.job;
        if job.store() != broker.store {
            self.line.host.clone_from(&job.record.host);
        }

        let unlisted = begin_list(job, self.feed.inputs_before(), &Others::default(), report)?;
        self.feed.record_digests(job)?;

        // This changes the record only in memory. `Conclusion::finish` saves it.
        job.record.apply(Transition::ListFoundDone {
            line: self.line.clone().into(),
            inputs: self.feed.inputs(),
            unlisted,
        });
        Ok(())
    }
}

/// Drops the dead letters of `earlier_batch`, because the new list sends those inputs again, and replays all others.
fn clear_dead_letters(
    earlier_batch: String,
    config: &admin::Config,
    report: &Report,
) -> Result<(), Fault> {
    let earlier = Selection {
        batches: vec![earlier_batch],
        ..Selection::default()
    };

    admin::drop_letters(config, &earlier, report)?;
    admin::replay_letters(config, &Selection::default(), report)
}

/// Fails if `job` cannot move to `broker` because an unrelated job or queue there has its name.
/// `has_queue` says whether `broker` has a queue of that name.
fn check_name_is_free(
    job: &Job,
    has_queue: bool,
    broker: &Broker,
    config: &admin::Config,
    report: &Report,
) -> Result<(), Fault> {
    let Job { name, record, .. } = job;

    let has_other_job = broker.store.find(name)?.is_some();
    let is_taken = has_other_job || (has_queue && !owns_queue(job, broker, config, report)?);
    if !is_taken {
        return Ok(());
    }

    let text = format!(
        "job {name} from host {} cannot continue on this broker, where its name is in use. Give the URL of the job's \
         earlier broker",
        record.host
    );
    // A queue without a job may belong to another program, so its deletion is not offered.
    if !has_other_job {
        let text = format!("{text}, or start a new job with another name");
        return Err(Fault::new(Kind::Queue, text));
    }

    let text = format!("{text}, or delete the other job of that name, with all its tasks:");
    Err(Fault::new(Kind::Queue, text).with_commands(vec![broker.job_hint("delete --yes", name)]))
}

/// Whether the queue on `broker` that has the name of `job` is the job's own. It is if the job has been on this broker
/// before, perhaps through another URL.
fn owns_queue(
    job: &Job,
    broker: &Broker,
    config: &admin::Config,
    report: &Report,
) -> Result<bool, Fault> {
    let store = broker.store.0.as_path().into();
    if job.record.queues.earlier_stores.contains(&store) {
        return Ok(true);
    }
    is_in_history(&job.record, config, report)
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

    let successes = others.add_to_ledger(&mut ledger, &mut |_| {});
    others.warn_about_output(successes, report);

    ledger.apply(&Entry::NewList(inputs));
    journal
        .rewrite(&ledger)
        .map_err(|error| job.cannot_write(&error))?;
    Ok(ledger.totals().inputs.unlisted)
}

/// Cancels the tasks of the job's previous list, for workers that cannot see which inputs are done.
fn cancel_earlier_tasks(
    record: &Record,
    config: &admin::Config,
    report: &Report,
) -> Result<(), Fault> {
    report.note("other workers are connected; cancelling the tasks of the earlier list");
    let batch = Cancelled::Batch(record.batches().latest().to_owned());
    match admin::cancel(config, batch, report) {
        Err(fault) if fault.kind == Kind::Interrupted => return Err(fault),
        Err(fault) => report.warn_always(&format!("{fault}; those workers may run an input again")),
        Ok(()) => {}
    }
    Ok(())
}

/// Waits for the workers on the hosts of the earlier run to exit, and returns whether no worker is left.
pub(super) fn await_hosts(config: &admin::Config, report: &Report) -> Result<bool, Fault> {
    report.note("waiting for the workers of the earlier run, whose commands may still be running");

    let deadline = Instant::now() + HOSTS_TIMEOUT;
    let interrupt = &config.connector.options.when_interrupted;
    let name = &config.queue.name;
    let mut client = Client::new(config.connector.without_retries(), name.clone());

    with_connection(&config.connector, report, |connection| {
        while count_with_workers(connection, name)?.0 {
            if Instant::now() >= deadline || has_only_independent_workers(&mut client) {
                return Ok(false);
            }
            sleep_until(Instant::now() + POLL_INTERVAL, interrupt)?;
        }
        Ok(true)
    })
}

/// Whether every worker replies that it was not started by `worker run`. Such workers do not exit when a run is killed,
/// so it is pointless to wait for them.
fn has_only_independent_workers(client: &mut Client) -> bool {
    let survey = client.broadcast(&requests::WorkerRequest::STATUS, REPLY_TIMEOUT);
    survey.is_ok_and(|survey| {
        let is_complete = survey.unreached() == 0 && !survey.is_uncounted;
        is_complete
            && !survey.replies.is_empty()
            && survey.workers().all(|worker| worker.is_independent)
    })
}
