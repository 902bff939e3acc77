//! Starts a new job.

use super::dry_run::print_commands;
use super::feed::{Content, Feed, OpenList};
use super::name_reuse::{free_name, predecessor, take_over_name};
use super::output_check::OutputCheck;
use super::review::Review;
use super::selector::Memory;
use super::signals::Signals;
use super::without_broker::IdleJob;
use super::{Origin, Session};
use crate::run::client::BrokerClient;
use crate::run::line::plan::Plan;
use crate::run::line::refusals;
use crate::run::line::request::RunRequest;
use crate::run::reporting::joblog;
use std::ffi::OsStr;
use std::path::Path;
use work_queue::cli::Common;
use wq_admin as admin;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::command_text::{Destination, Part};
use wq_base::output::{Report, Verbosity};
use wq_base::{ExitCode, Fault, Kind, concurrently, counted, now_ms, working_directory};
use wq_job::broker::{Broker, with_connection};
use wq_job::cleanup::crowding;
use wq_job::cleanup::prune::prune;
use wq_job::lookup::is_job;
use wq_job::record::environment::Needs;
use wq_job::record::source::Source;
use wq_job::record::transition::Transition;
use wq_job::record::{Record, is_inside_task};
use wq_job::store::lock::LineLock;
use wq_job::store::{Job, Lock};
use wq_ledger::{Ledger, Order};
use wq_observer::observe::Leftovers;
use wq_options::name::Name;
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly, lock};
use wq_queue::task::new_batch;

/// The maximum number of characters of the program's name that a job's name includes.
const MAX_NAME_LENGTH: usize = 16;

/// The maximum number of random names that are tried for a new job. Each name is already in use with a probability of
/// less than one in a hundred.
const MAX_NAMES: usize = 20;

pub const NO_INPUT: &str = "no input follows `:::`";

pub struct NewJob<'a> {
    pub name: Option<&'a QueueName>,
    pub plan: Plan,
    pub record: Record,
    pub feed: Feed,
    pub line_lock: Option<LineLock>,
}

/// Runs `worker run` without `--resume`: starts a new job for `request`, or only prints its commands in a dry run.
pub fn start(
    request: &RunRequest,
    mut plan: Plan,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let record = prepare(request, &plan, report)?;
    let Some(list) = plan.list.take() else {
        report.note(NO_INPUT);
        return Ok(ExitCode::DONE);
    };

    let review = Review::new(&record, &plan.args.worker.command);
    let memory = Memory::of_new_job(&plan)?;
    let list = OpenList::open(list, request, &plan, report)?;
    if request.is_dry_run {
        let ledger = Ledger::new(Order::AsFinished);
        return print_commands(&plan, list, memory, &review, &ledger, report);
    }

    let outputs = OutputCheck::of_run(&plan.work, &plan.args);
    let feed = list.into_feed(memory, review, outputs);
    let name = request.name.clone();
    let new = NewJob {
        name: name.as_ref(),
        plan,
        record,
        feed,
        line_lock: None,
    };
    new.run(request, common, report)
}

/// Checks the command line, and returns the record that a new job would get from it.
pub fn prepare(request: &RunRequest, plan: &Plan, report: &Report) -> Result<Record, Fault> {
    refusals::check_workdir(request)?;
    refusals::check_work(request, &plan.work, &plan.args)?;

    for text in &plan.warnings {
        report.warn(text);
    }
    if let Some(warning) = plan.args.worker.command.unreplaced_out_warning() {
        report.warn_always(warning);
    }

    if !request.is_dry_run {
        plan.args.worker.check_program()?;
    }
    refusals::missing_list::check(request)?;

    let directory = working_directory()?;
    let mut record = Record {
        started_ms: now_ms(),
        host: report.host().to_owned(),
        directory: directory.as_path().into(),
        keep_order: request.output.keeps_order,
        batch: format!("{:012x}", new_batch()),
        is_nested: is_inside_task(),
        is_anonymous: request.name.is_none(),
        source: Some(Source::new(&request.given, &request.words, &directory)),
        needs: Needs::of(&plan.work),
        keeps_groups_whole: plan.args.worker.command.takes_groups(),
        ..Record::default()
    };
    record.set_work(plan.work.clone());
    record.resolve_places();
    Ok(record)
}

impl NewJob<'_> {
    /// Creates the job, and works on it.
    pub fn run(
        mut self,
        request: &RunRequest,
        common: &Common,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let joblog = request.output.joblog.as_deref();
        self.record.joblog = joblog.map(joblog::checked).transpose()?;

        if self.feed.has_nothing_to_do(report)? {
            let broker = &BrokerClient::offline(common, request.call(), report)?.broker;
            let earlier = broker.store.jobs();
            if let Some((job, lock)) = self.record_without_queues(broker)? {
                prune(&earlier, &self.record, None, report);
                return Ok(self
                    .into_idle_job(job, lock)?
                    .conclude(request, common, broker, report)?);
            }
        }
        self.run_on_broker(request, common, report)
    }

    /// Records a job that needs no task. Returns `None` if only the broker can tell whether the job's name is free.
    fn record_without_queues(&self, broker: &Broker) -> Result<Option<(Job, Lock)>, Fault> {
        if let Some(name) = self.name {
            return take_over_name(name, &self.record, broker);
        }

        let mut record = self.record.clone();
        record.queues.is_pruned = true;
        match self.random_names().next() {
            Some(name) => broker.store.create(&name, record),
            None => Ok(None),
        }
    }

    fn into_idle_job(mut self, mut job: Job, lock: Lock) -> Result<IdleJob, Fault> {
        if let Some(line_lock) = self.line_lock {
            line_lock.release();
        }
        job.name.hint_as_job();

        // This changes the record only in memory. The conclusion saves it.
        job.record.apply(Transition::ListSent(self.feed.inputs()));
        self.feed.record_digests(&job)?;
        Ok(IdleJob {
            job,
            lock,
            origin: Origin::New,
            args: self.plan.args,
            feed: self.feed,
        })
    }

    fn run_on_broker(
        mut self,
        request: &RunRequest,
        common: &Common,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let client = self.choose_broker(request, common, report)?;
        let broker = &client.broker;
        let origin = self.settle_name(broker, report)?;

        let signals = Signals::install()?;
        let connector = client.connector(admin::RETRY_FOR, &signals.first, None)?;

        if let Some(name) = self.name {
            free_name(name, &self.record, broker, &connector, report)?;
        }

        let earlier = broker.store.jobs();
        let (job, lock) = self.create_job(request, broker, &connector, &earlier, report)?;
        // From here on, another call with this command line finds the job and its lock.
        if let Some(line_lock) = self.line_lock {
            line_lock.release();
        }
        job.name.hint_as_job();

        // Delete old jobs while the new job runs.
        let session = Session::new(job, lock, &client, &signals);
        let quiet = report.for_thread(Verbosity::Quiet);
        let ((), code) = concurrently(
            || prune(&earlier, &self.record, Some(&connector), &quiet),
            || session.run(self.plan.args, origin, Some(self.feed), report),
        );
        code
    }

    /// Returns whether the job is to replace another job. Gives up the job's name if an empty list would replace a job
    /// that is still needed. This may block on a pipe, so it must precede the signal handlers.
    fn settle_name(&mut self, broker: &Broker, report: &Report) -> Result<Origin, Fault> {
        let Some(name) = self.name else {
            return Ok(Origin::New);
        };
        let Some(old) = predecessor(name, &self.record, broker)? else {
            return Ok(Origin::New);
        };

        // While the list is read ahead, the name means the old job. `worker wait` would take its end for the new job's.
        let is_needed = old.record.end.is_none() || old.record.keeps_ledger;
        let no_outcomes = Ledger::new(Order::AsFinished);
        if !is_needed || self.feed.read_ahead(&no_outcomes, report)? != Content::Empty {
            return Ok(Origin::Replacement);
        }

        self.name = None;
        self.record.is_anonymous = true;
        self.record.joblog = None;
        Ok(Origin::New)
    }

    fn choose_broker(
        &self,
        request: &RunRequest,
        common: &Common,
        report: &Report,
    ) -> anyhow::Result<BrokerClient> {
        let client = BrokerClient::for_new_job(common, request.call(), report)?;
        crowding::check_room(&client.broker, report)?;

        if self.plan.runs_inputs() && !client.broker.is_private {
            report.warn("each input is a command, so whoever can send to the job's queue can run commands as you");
        }
        Ok(client)
    }

    /// Creates the job's record, and then its queue, so that no queue is ever without a record.
    fn create_job(
        &self,
        request: &RunRequest,
        broker: &Broker,
        connector: &Connector,
        earlier: &[Job],
        report: &Report,
    ) -> Result<(Job, Lock), Fault> {
        // `with_connection` makes another attempt after a lost connection, but the job must be recorded only once.
        let mut from_earlier_attempt = None;
        with_connection(connector, report, |connection| {
            let (job, lock) = match from_earlier_attempt.take() {
                Some(job_and_lock) => job_and_lock,
                None => self.record_job(broker, connection)?,
            };

            if let Err(fault) = request.work_queue(&job.name).open(connection) {
                if may_have_created_queue(&fault) {
                    // Keep the record, for the next attempt or for `--resume`.
                    from_earlier_attempt = Some((job, lock));
                } else {
                    job.remove(lock);
                }
                return Err(fault);
            }

            if !self.record.keeps_ledger {
                note_unfinished(earlier, &self.record, broker, connection, report);
            }
            Ok((job, lock))
        })
    }

    /// Records the job under the name that the user has chosen, or else under a random name.
    fn record_job(
        &self,
        broker: &Broker,
        connection: &mut Connection,
    ) -> Result<(Job, Lock), Fault> {
        if let Some(name) = self.name {
            let recorded = claim_name(name, &self.record, broker, connection)?;
            return recorded.ok_or_else(|| is_taken(name, broker, connection));
        }

        for name in self.random_names() {
            if let Some(recorded) = claim_name(&name, &self.record, broker, connection)? {
                return Ok(recorded);
            }
        }
        Err(Fault::new(Kind::Queue, "no unused name was found"))
    }

    /// Returns random names that no job has.
    fn random_names(&self) -> impl Iterator<Item = QueueName> {
        let program = self.plan.program();
        let names = (0..MAX_NAMES).filter_map(move |_| random_name(&program));
        names.filter(|name| !is_job(name))
    }
}

/// Whether a declaration that has ended in `fault` may still have created its queue, because the broker has not replied.
fn may_have_created_queue(fault: &Fault) -> bool {
    fault.is_transient() || fault.kind == Kind::Interrupted
}

/// Prints a note about the latest job with the same command and working directory, if that job has not finished.
fn note_unfinished(
    earlier: &[Job],
    new: &Record,
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) {
    let directory = new.directory();
    let is_same = |job: &&Job| job.record.command == new.command && job.record.runs_in(&directory);
    let Some(job) = earlier.iter().find(is_same) else {
        return;
    };
    if job.record.end.is_some() {
        return;
    }

    let name = &job.name;
    if job.is_running() {
        return report.note(&format!(
            "starting a new job; job {name} runs the same command"
        ));
    }

    // The files of `--output` show what is left to do, so the new job continues the work, with today's list.
    if new.output().is_some() && !job.record.work().has(Name::Force) {
        return;
    }

    if let Ok(Some(Leftovers { tasks, dead, .. })) = Leftovers::count(connection, name)
        && tasks + dead > 0
    {
        let inputs = counted(tasks + dead, "input");
        let hint = broker.next_line(job, false);
        report.note(&format!(
                "starting a new job; job {name} still has {inputs}; to continue that job instead: {hint}"
            ));
    }
}

/// Stores `record` as the job `name`, unless the name is in use.
fn claim_name(
    name: &QueueName,
    record: &Record,
    broker: &Broker,
    connection: &mut Connection,
) -> Result<Option<(Job, Lock)>, Fault> {
    // Take a lock on the broker, so that two processes cannot both find the job's name unused. Closing the connection
    // releases the lock.
    let _lock = lock(connection, &Auxiliary::StreamLock.name(name))?;
    if inspect_briefly(connection, name.as_str())?.is_some() {
        return Ok(None);
    }

    if has_leftover_auxiliary(name, connection)? {
        return Ok(None);
    }

    broker.store.create(name, record.clone())
}

/// Whether a deleted queue called `name` has left an auxiliary queue that would bring its tasks or its paused state
/// into a new job of that name.
fn has_leftover_auxiliary(name: &QueueName, connection: &Connection) -> Result<bool, Fault> {
    let auxiliaries = [
        Auxiliary::DeadLetters,
        Auxiliary::DelayIndex,
        Auxiliary::Stream,
        Auxiliary::History,
    ];
    for auxiliary in auxiliaries {
        let is_left = match inspect_briefly(connection, &auxiliary.name(name)) {
            Ok(queue) => queue.is_some(),
            // A job also runs without the auxiliary queues that the broker account may not access.
            Err(fault) if fault.kind == Kind::Refused => false,
            Err(fault) => return Err(fault),
        };
        if is_left {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns a random job name that begins with the name of `program`, such as `gzip-3f2a`.
fn random_name(program: &OsStr) -> Option<QueueName> {
    let is_plain = Part::Program.may_quote(program.as_encoded_bytes(), Destination::Stored);
    let program = if is_plain { program } else { OsStr::new("") };

    let stem = Path::new(program)
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy();
    let letters = stem
        .chars()
        .filter(|letter| letter.is_ascii_alphanumeric() || *letter == '_');
    let stem: String = letters.take(MAX_NAME_LENGTH).collect();
    let stem = if stem.is_empty() { "job" } else { &stem };

    let [.., high, low] = uuid::Uuid::now_v7().into_bytes();
    format!("{stem}-{high:02x}{low:02x}").parse().ok()
}

/// Builds the error for a `name` that is in use, with the advice that suits the state of its job or queue.
fn is_taken(name: &QueueName, broker: &Broker, connection: &Connection) -> Fault {
    let delete = broker.job_hint("delete --yes", name);
    let (advice, commands) = match broker.store.find(name) {
        Ok(Some(job)) if job.record.end.is_some() => {
            ("or discard that job, which has ended", vec![delete])
        }
        Ok(Some(job)) if job.is_running() => (
            "or watch that job, which is running",
            vec![broker.job_hint("status --watch", name)],
        ),
        Ok(Some(job)) => (
            "continue that job, or discard it",
            vec![broker.next_line(&job, false), delete],
        ),
        // A queue without a job may belong to another program, so its deletion is not offered.
        Ok(None) | Err(_) if !matches!(inspect_briefly(connection, name.as_str()), Ok(None)) => {
            let text = format!(
                "the name `{name}` is in use; choose another, or work on that queue with `worker` instead of `worker run`"
            );
            return Fault::new(Kind::Queue, text);
        }
        Ok(None) | Err(_) => {
            let prefix = if broker.is_private {
                "AMQP_URL=$(worker broker) "
            } else {
                ""
            };
            let delete = broker.hint(&format!("delete --yes {}", name.as_option("-q")));
            (
                "or discard what a deleted queue of that name has left behind",
                vec![format!("{prefix}{delete}")],
            )
        }
    };

    let text = format!("the name `{name}` is in use; choose another, {advice}:");
    Fault::new(Kind::Queue, text).with_commands(commands)
}
