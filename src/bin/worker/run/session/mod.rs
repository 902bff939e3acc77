//! Works on a job until it is finished or interrupted.
//!
//! - `start` prepares the session of a new job, and `resume` prepares a session for the short form of `--resume`.
//! - `long_form` finds the job of a whole line, and `later_list` gives it the list.
//! - The `review` of a list warns about inputs that are repeated or wrongly skipped.
//! - In a session, the worker runs while `sending` publishes the `feed`. `sink` carries out the ledger's decisions, and
//!   `halting` decides when `--halt` applies. The `conclusion` chooses the exit code.

mod conclusion;
mod feed;
mod halting;
mod later_list;
pub(super) mod long_form;
pub(super) mod resume;
mod review;
mod sending;
mod signals;
mod sink;
pub(super) mod start;

use super::job::broker::{Broker, admin_config, with_connection};
use super::job::cleanup::crowding;
use super::job::destination::stdout_path;
use super::job::record::transition::Transition;
use super::job::record::word::Word;
use super::job::store::{Job, Lock};
use super::line::name::Name;
use super::output::joblog::JobLog;
use crate::admin::{self, ProgressDisplay};
use crate::consumer::{self, JobEnd, WorkerArgs};
use crate::observe::Leftovers;
use conclusion::{Conclusion, Verdict};
use feed::Feed;
use halting::Halted;
use sending::Sending;
use signals::Signals;
use sink::LedgerSink;
use std::time::{Duration, Instant};
use work_queue::amqp::Connection;
use work_queue::amqp::connector::{Connector, RetryFor};
use work_queue::base::{ExitCode, Fault, Kind, is_interrupted, sleep_until};
use work_queue::new_task::joblog::LogMode;
use work_queue::output::Report;
use work_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// How often the queue is checked for new tasks while the input list is still being sent and no worker is running.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub enum Origin {
    New(Box<Feed>),
    /// `--resume COMMAND` gives an existing job a new input list. `is_first_call` says that this form of `--resume` has
    /// not been used on the job before.
    Later {
        feed: Box<Feed>,
        is_first_call: bool,
    },
    /// `--resume` continues the job without a new input list. The job gets its `earlier_options` back if no worker can
    /// start with the new options.
    Resumed {
        earlier_options: Vec<Word>,
    },
}

enum Look {
    HasTasks,
    /// The job is finished. The value has the queue's counts if they were fetched to confirm that no task is left.
    Finished(Option<Leftovers>),
}

pub struct Session<'a> {
    job: Job,
    lock: Lock,
    broker: &'a Broker,
    signals: &'a Signals,
    started: Instant,
}

impl<'a> Session<'a> {
    pub fn new(job: Job, lock: Lock, broker: &'a Broker, signals: &'a Signals) -> Self {
        Self {
            job,
            lock,
            broker,
            signals,
            started: Instant::now(),
        }
    }

    /// Sends the list, if there is one, and runs the tasks.
    pub fn run(mut self, origin: Origin, report: &mut Report) -> anyhow::Result<ExitCode> {
        let is_new = matches!(origin, Origin::New(_));
        crowding::remind(self.broker, report);
        let (feed, is_first_call, earlier_options) = match origin {
            Origin::New(feed) => (Some(*feed), self.job.record.keeps_ledger, None),
            Origin::Later {
                feed,
                is_first_call,
            } => (Some(*feed), is_first_call, None),
            Origin::Resumed { earlier_options } => (None, false, Some(earlier_options)),
        };
        let mut options = self.broker.options.clone();
        options.push(Name::Queue.with_value(self.job.name.as_str()));
        let (work, unusable) = (self.job.record.work(), |text| {
            Fault::new(Kind::Config, text)
        });
        let worker = work.worker(&options).map_err(unusable)?;
        let mode = if is_new {
            LogMode::Overwrite
        } else {
            LogMode::Continue
        };
        let joblog = JobLog::open(&self.job.record, &worker.command, mode, report)?;
        let own = work.run_options().map_err(unusable)?;
        // Create the file of input hashes before `LedgerSink::open`, which arranges to sync that file only if it
        // exists.
        let digests = feed
            .as_ref()
            .map(|it| self.job.open_digests(it.inputs_before()));
        let digests = digests.transpose()?;
        let sink = LedgerSink::open(&self.job, &own, joblog, &self.signals.first, report)?;
        if is_first_call {
            sink.warn_about_overwriting();
        }
        if !work.has(Name::Retries) && !work.has(Name::OnFailure) {
            sink.announce_retries(worker.retries());
        }
        sink.print_held();
        if worker.passes_url() {
            sink.expect_other_tasks();
        }
        let connector = self
            .broker
            .connector(admin::RETRY_FOR, &self.signals.first, None)?;
        let config = admin_config(&connector, &self.job.name)?;
        // Show no progress bar while the user is typing the inputs on the terminal.
        let shows_progress = !feed.as_ref().is_some_and(Feed::is_typed);
        let progress =
            shows_progress.then(|| ProgressDisplay::start(config, worker.has_hosts(), report));
        self.record_start();
        let sending = feed.zip(digests).map(|(feed, digests)| {
            let review = feed.review();
            let parts =
                feed.into_parts(&self.job, digests, (!is_new).then(|| sink.clone()), report)?;
            Sending::start(parts, review, &self.job, sink.clone(), self.broker, report)
        });
        let sending = sending.transpose()?;
        let outcome = self.work(&worker, sending.as_ref(), &sink, report);
        drop(progress);
        let verdict = outcome.as_ref().ok().copied().flatten();
        let cannot_start = outcome.as_ref().is_err_and(prevents_start);
        let mut errors = Vec::from_iter(outcome.err());
        // Ctrl+C on `worker run … | tee out` also ends `tee`, so a closed stdout is no error after a signal.
        if is_interrupted(&self.signals.first) {
            errors.retain(|error| kind(error) != Some(Kind::StdoutClosed));
        }
        // Ignore a successful `--halt` after a signal, because an interrupted run never counts as a success.
        let is_valid =
            |it: &Halted| it.code != ExitCode::DONE || !is_interrupted(&self.signals.first);
        let halted = sink.halted().filter(is_valid);
        let has_result = halted.as_ref().is_some_and(|it| it.code == ExitCode::DONE);
        let sent = sending.map(|sending| sending.finish(has_result, report));
        let is_mistyped = cannot_start && is_new;
        let is_empty = is_new && matches!(sent, Some((0, _)));
        match sent {
            Some((_, Ok(count))) => {
                // This changes the record only in memory. `Conclusion::finish` saves it.
                self.job.record.apply(Transition::ListSent(count));
            }
            Some((_, Err(fault))) if fault.kind != Kind::Interrupted => errors.push(fault.into()),
            _ => {}
        }
        let mut connector = self
            .broker
            .connector(admin::RETRY_FOR, &self.signals.next()?, None)?;
        // If the job was stopped early, do not make the user wait for a broker that is down.
        if verdict.is_none() {
            connector = connector.without_retries();
        }
        let config = admin_config(&connector, &self.job.name)?;
        let conclusion = Conclusion {
            job: self.job,
            lock: self.lock,
            broker: self.broker,
            started: self.started,
            sink,
            verdict,
            halted,
            signal_reason: self.signals.reason(),
            is_empty,
            is_mistyped,
            earlier_options: earlier_options.filter(|_| cannot_start),
            errors,
        };
        conclusion.finish(Some(&config), report)
    }

    /// Stores in the job's record that a run has started, and which file is its stdout. This also stores "it was
    /// killed" as the reason why the job stopped, which a normal end of the run replaces. Errors are ignored, because
    /// these fields are used only in messages to the user.
    fn record_start(&mut self) {
        let stdout = stdout_path().map(|path| path.as_path().into());
        let _ = self.job.advance(Transition::Started { stdout });
    }

    /// Works until the job is finished. Returns `None` if the workers have stopped before that.
    ///
    /// If the job has only the tasks of its input list, it is finished once each input has a recorded outcome.
    /// Otherwise the workers detect the end, as with `--until-done`. The job's history stream tells them whether the
    /// list is still being sent. Workers that cannot read that stream may exit too early, and are then started again.
    fn work(
        &self,
        worker: &WorkerArgs,
        sending: Option<&Sending>,
        sink: &LedgerSink,
        report: &mut Report,
    ) -> anyhow::Result<Option<Verdict>> {
        let connector = self
            .broker
            .connector(RetryFor::Forever, &self.signals.first, None)?;
        let mut verdict = Verdict::default();
        let mut has_workers_verdict = false;
        while !sink.is_halted() {
            match self.look(sink, sending, has_workers_verdict, &connector, report) {
                Ok(Look::Finished(leftovers)) => {
                    return Ok(Some(Verdict {
                        leftovers,
                        ..verdict
                    }));
                }
                Ok(Look::HasTasks) => {}
                Err(_) if is_interrupted(&self.signals.first) => break,
                Err(fault) => return Err(fault.into()),
            }
            report.detail("starting the workers");
            match consumer::run_job(worker, sink, report)? {
                JobEnd::Stopped => break,
                end => verdict.is_doubtful |= end == JobEnd::Doubtful,
            }
            has_workers_verdict = !sink.was_complete();
        }
        Ok(None)
    }

    /// Finds out whether the job is finished, or has tasks for which workers must be started.
    fn look(
        &self,
        sink: &LedgerSink,
        sending: Option<&Sending>,
        has_workers_verdict: bool,
        connector: &Connector,
        report: &Report,
    ) -> Result<Look, Fault> {
        if has_workers_verdict {
            return Ok(match sending {
                Some(sending) if self.await_tasks(sending, connector, report)? => Look::HasTasks,
                _ => Look::Finished(None),
            });
        }
        if sink.is_complete() {
            report.detail("every input has an outcome; counting what is left in the queue");
            let count = |connection: &mut _| count_with_workers(connection, &self.job.name);
            let (has_workers, leftovers) = with_connection(connector, report, count)?;
            // Do not wait for delayed retries from a replaced input list, because they would only be skipped.
            let has_stale = self.job.record.queues.has_stale_tasks;
            let has_task = |it: Leftovers| it.tasks > if has_stale { it.delayed } else { 0 };
            if !has_workers && !leftovers.is_some_and(has_task) {
                return Ok(Look::Finished(leftovers));
            }
            report.detail("the queue has further tasks or workers; waiting for them");
            sink.expect_other_tasks();
        }
        Ok(Look::HasTasks)
    }

    /// Waits until tasks are left or the list has ended, and returns whether tasks are left.
    fn await_tasks(
        &self,
        sending: &Sending,
        connector: &Connector,
        report: &Report,
    ) -> Result<bool, Fault> {
        report.detail("the workers found no task; waiting for more of the list");
        with_connection(connector, report, |connection| {
            loop {
                let is_last = sending.is_finished();
                let leftovers = Leftovers::count(connection, &self.job.name)?;
                let has_tasks = leftovers.is_some_and(|it| it.tasks > 0);
                if has_tasks || is_last {
                    return Ok(has_tasks);
                }
                sleep_until(Instant::now() + POLL_INTERVAL, &self.signals.first)?;
            }
        })
    }
}

/// Returns whether any worker is connected to the queue `name`, and the queue's counts if it exists.
fn count_with_workers(
    connection: &mut Connection,
    name: &QueueName,
) -> Result<(bool, Option<Leftovers>), Fault> {
    // Count the consumers of the roster queue (where workers register) as well as those of the work queue. A worker
    // that is paused or shutting down does not consume from the work queue, but may still be running a task.
    let roster = match inspect_briefly(connection, &Auxiliary::Roster.name(name)) {
        Err(fault) if fault.kind == Kind::Refused => None,
        roster => roster?,
    };
    let leftovers = Leftovers::count(connection, name)?;
    let has_consumers = leftovers.is_some_and(|it| it.consumers > 0);
    Ok((
        has_consumers || roster.is_some_and(|it| it.consumers > 0),
        leftovers,
    ))
}

/// Whether `error` says that no worker can start with this command line.
fn prevents_start(error: &anyhow::Error) -> bool {
    matches!(kind(error), Some(Kind::Config | Kind::NoHost))
}

fn kind(error: &anyhow::Error) -> Option<Kind> {
    error.downcast_ref::<Fault>().map(|fault| fault.kind)
}
