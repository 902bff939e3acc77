//! Works on a job until it is finished or interrupted.
//!
//! - `start` prepares the session of a new job, and `resume` prepares a session for the short form of `--resume`.
//!   `name_reuse` lets a new job with `--output` replace one of the same name, and `older_jobs` completes the jobs
//!   whose files it has made.
//! - `long_form` finds the job of a whole line, and `later_list` gives it the list. `carry_over` keeps the running
//!   commands of added workers meanwhile.
//!   `outdated_job` stops a call if what the job has done no longer holds.
//! - The `selector` decides which inputs of a list need a task. It asks the `review` of their files, and the `output_check`.
//!   With `-n` or `-X`, it joins them into `groups`, whose `group_inputs` the summary counts. If no input needs a task, the
//!   call ends `without_broker`.
//! - In a session, the `workers` run while `sending` publishes the `feed`. `sink` carries out the ledger's decisions, and
//!   `halting` decides when `--halt` applies. The `conclusion` gathers the facts from which the `ending` chooses the
//!   exit code. A `dry_run` only prints the commands.

mod carry_over;
mod conclusion;
mod dry_run;
mod ending;
mod feed;
mod group_inputs;
mod groups;
mod halting;
mod later_list;
pub(super) mod long_form;
mod name_reuse;
mod older_jobs;
mod outdated_job;
mod output_check;
mod partial_files;
pub(super) mod resume;
mod review;
mod selector;
mod sending;
mod signals;
mod sink;
pub(super) mod start;
mod unfinished_inputs;
mod without_broker;
mod workers;

use super::client::BrokerClient;
use super::line::job_args::JobArgs;
use super::reporting::joblog::JobLog;
use crate::consume::{JobEnd, WorkerArgs};
use conclusion::Conclusion;
use ending::{Stop, Verdict};
use feed::Feed;
use review::Review;
use sending::Sending;
use signals::Signals;
use sink::LedgerSink;
use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};
use wq_admin::{self as admin, ProgressDisplay, ProgressLog};
use wq_amqp::Connection;
use wq_amqp::connector::{Connector, RetryFor};
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, is_interrupted, sleep_until};
use wq_job::broker::{admin_config, with_connection};
use wq_job::cleanup::crowding;
use wq_job::destination::{is_stdout_collected, stdout_path};
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::record::transition::Transition;
use wq_job::record::word::Word;
use wq_job::store::{Job, Lock};
use wq_ledger::DigestFile;
use wq_observer::observe::Leftovers;
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};
use wq_sender::joblog::LogMode;

/// How often a run looks for new tasks while it has no worker, and for the verdicts of added workers.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How a run has come by its job.
pub enum Origin {
    New,
    /// The job is new, and has taken the name of an older job.
    Replacement,
    /// `--resume COMMAND` gives an existing job a new input list. `is_first_call` says that this form of `--resume` has
    /// not been used on the job before.
    Later {
        is_first_call: bool,
    },
    /// `--resume` continues the job without a new input list. The job gets its `earlier_options` back if no worker can
    /// start with the new options.
    Resumed {
        earlier_options: Vec<Word>,
    },
}

impl Origin {
    fn open_joblog(
        &self,
        job: &Job,
        options: &JobArgs,
        report: &Report,
    ) -> Result<Option<JobLog>, Fault> {
        let mode = match self {
            Self::New | Self::Replacement => LogMode::Overwrite,
            Self::Later { .. } | Self::Resumed { .. } => LogMode::Continue,
        };
        JobLog::open(&job.record, &options.worker.command, mode, report)
    }
}

enum QueueState {
    HasTasks,
    /// The job is finished. The value has the queue's counts if they were fetched to confirm that no task is left.
    Finished(Option<Leftovers>),
}

pub struct Session<'a> {
    job: Job,
    lock: Lock,
    client: &'a BrokerClient,
    signals: &'a Signals,
    started: Instant,
}

impl<'a> Session<'a> {
    pub fn new(job: Job, lock: Lock, client: &'a BrokerClient, signals: &'a Signals) -> Self {
        Self {
            job,
            lock,
            client,
            signals,
            started: Instant::now(),
        }
    }

    /// Sends the list of `feed`, if there is one, and runs the tasks.
    pub fn run(
        mut self,
        mut options: JobArgs,
        origin: Origin,
        feed: Option<Feed>,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        crowding::remind(&self.client.broker, report);
        let work = self.job.record.work();
        options.prepare_workers(&work, &self.client.options, &self.job.name)?;
        if !options.worker.has_hosts() {
            wq_consumer::warn_of_few_threads(options.worker.slots(), report);
        }

        let joblog = origin.open_joblog(&self.job, &options, report)?;
        let digests = self.open_digests(feed.as_ref())?;
        let sink = self.open_ledger(&options, &origin, joblog, report)?;

        let progress = self.show_progress(&options, feed.as_ref(), report)?;
        let progress_log = self.log_progress(report)?;
        self.record_start();
        let sending = self.start_sending(feed.zip(digests), &options, &sink, report)?;
        let worked = self.work(&options.worker, sending.as_ref(), &sink, report);
        drop((progress, progress_log));

        let (stop, errors) = self.wind_down(worked, sending, &sink, report);
        let conclusion = self.into_conclusion(&stop, errors, sink)?;
        Ok(conclusion.finish(origin, stop, report))
    }

    /// Opens the file of input hashes if there is a list to send.
    fn open_digests(&self, feed: Option<&Feed>) -> Result<Option<DigestFile>, Fault> {
        feed.map(|feed| self.job.open_digests(feed.inputs_before()))
            .transpose()
    }

    /// Opens the job's ledger, and prints the outputs that earlier runs have left in it.
    fn open_ledger(
        &self,
        options: &JobArgs,
        origin: &Origin,
        joblog: Option<JobLog>,
        report: &Report,
    ) -> Result<LedgerSink, Fault> {
        let job = &self.job;
        let mut sink = LedgerSink::open(job, options, joblog, &self.signals.first, report)?;
        match origin {
            Origin::New | Origin::Replacement => {}
            Origin::Later { .. } => sink.expect_later_list(),
            Origin::Resumed { .. } => {
                let review = Review::since(job, &[job], &job.record, &options.worker.command);
                review.begin(job);
                sink.report_inputs_to(review);
            }
        }

        // The first `--resume COMMAND` on a job suggests that the user will repeat the line, which may overwrite its
        // output file. A new job has `keeps_ledger` only if it was started in that form.
        let is_first_call = match origin {
            Origin::New | Origin::Replacement => self.job.record.keeps_ledger,
            Origin::Later { is_first_call } => *is_first_call,
            Origin::Resumed { .. } => false,
        };
        if is_first_call {
            sink.warn_about_overwriting();
        }
        let has_resume_option = match origin {
            Origin::New | Origin::Replacement => self.job.record.keeps_ledger,
            Origin::Later { .. } | Origin::Resumed { .. } => true,
        };
        if has_resume_option && is_stdout_collected() {
            sink.divert_failed_output();
        }
        if options.has_default_retries {
            sink.announce_retries(options.worker.retries());
        }
        if options.worker.passes_url() {
            sink.expect_other_tasks();
        }

        sink.print_held();
        Ok(sink)
    }

    /// Starts the progress bar, unless the user is typing the inputs on the terminal.
    fn show_progress(
        &self,
        options: &JobArgs,
        feed: Option<&Feed>,
        report: &Report,
    ) -> Result<Option<ProgressDisplay>, Fault> {
        let config = self.progress_config()?;
        if feed.is_some_and(Feed::is_typed) {
            return Ok(None);
        }
        let has_hosts = options.worker.has_hosts();
        Ok(ProgressDisplay::start(config, has_hosts, report))
    }

    /// Starts the lines of `--progress`, if the call has that option.
    fn log_progress(&self, report: &Report) -> Result<Option<ProgressLog>, Fault> {
        if !self.client.logs_progress {
            return Ok(None);
        }
        Ok(ProgressLog::start(self.progress_config()?, report))
    }

    fn progress_config(&self) -> Result<admin::Config, Fault> {
        let connector = self
            .client
            .connector(admin::RETRY_FOR, &self.signals.first, None)?;
        admin_config(&connector, &self.job.name)
    }

    /// Stores in the job's record that a run has started, and which file is its stdout. This also stores "it was
    /// killed" as the reason why the job stopped, which a normal end of the run replaces. Errors are ignored, because
    /// these fields are used only in messages to the user.
    fn record_start(&mut self) {
        // A user who resumes on a terminal has forgotten the job's file, so the next advice must still name it.
        let stdout = if io::stdout().is_terminal() {
            self.job.record.stdout.clone()
        } else {
            stdout_path().map(|path| path.as_path().into())
        };
        let _ = self.job.advance(Transition::Started { stdout });

        // The workers of this run start with the recorded number of slots.
        AddedWorkers::of(&self.job).forget_slots();
    }

    fn start_sending(
        &self,
        list: Option<(Feed, DigestFile)>,
        options: &JobArgs,
        sink: &LedgerSink,
        report: &Report,
    ) -> Result<Option<Sending>, Fault> {
        let Some((feed, digests)) = list else {
            return Ok(None);
        };

        let review = feed.review();
        let command = &options.worker.command;
        let parts = feed.into_parts(&self.job, command, digests, sink.clone(), report)?;

        Sending::start(parts, review, &self.job, sink.clone(), self.client, report).map(Some)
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
            .client
            .connector(RetryFor::Forever, &self.signals.first, None)?;
        let mut verdict = Verdict::default();
        // Whether the workers of the previous round have exited because they found the job finished.
        let mut have_workers_found_end = false;

        while !sink.is_halted() {
            let state = if have_workers_found_end {
                self.confirm_end(sending, &connector, report)
            } else {
                self.queue_state(sink, &connector, report)
            };
            match state {
                Ok(QueueState::Finished(leftovers)) => {
                    verdict.leftovers = leftovers;
                    return Ok(Some(verdict));
                }
                Ok(QueueState::HasTasks) => {}
                Err(_) if is_interrupted(&self.signals.first) => break,
                Err(fault) => return Err(fault.into()),
            }

            let end = workers::run(
                worker,
                sink,
                &self.job,
                &connector,
                &self.signals.first,
                report,
            )?;
            match end {
                JobEnd::Stopped => break,
                JobEnd::Doubtful => verdict.is_doubtful = true,
                JobEnd::Finished => {}
            }

            // Workers that were told to exit, because every input has an outcome, have not checked the queue.
            let were_told_to_exit = sink.was_complete();
            have_workers_found_end = !were_told_to_exit;
        }
        Ok(None)
    }

    /// Checks the workers' finding that the job is finished. That finding is final unless the list may still bring
    /// tasks.
    fn confirm_end(
        &self,
        sending: Option<&Sending>,
        connector: &Connector,
        report: &Report,
    ) -> Result<QueueState, Fault> {
        match sending {
            Some(sending) => self.await_tasks(sending, connector, report),
            None => Ok(QueueState::Finished(None)),
        }
    }

    /// Finds out whether the job is finished, or has tasks for which workers must be started.
    fn queue_state(
        &self,
        sink: &LedgerSink,
        connector: &Connector,
        report: &Report,
    ) -> Result<QueueState, Fault> {
        if !sink.is_complete() {
            return Ok(QueueState::HasTasks);
        }

        report.detail("every input has an outcome; counting what is left in the queue");
        let count = |connection: &mut _| count_with_workers(connection, &self.job.name);
        let (has_workers, leftovers) = with_connection(connector, report, count)?;
        if !has_workers && !self.has_tasks_to_run(leftovers.unwrap_or_default()) {
            return Ok(QueueState::Finished(leftovers));
        }

        report.detail("the queue has further tasks or workers; waiting for them");
        sink.expect_other_tasks();
        Ok(QueueState::HasTasks)
    }

    /// Whether `leftovers` has tasks to wait for. Delayed retries from a replaced input list would only be skipped.
    fn has_tasks_to_run(&self, leftovers: Leftovers) -> bool {
        if self.job.record.queues.has_stale_tasks {
            leftovers.tasks > leftovers.delayed
        } else {
            leftovers.tasks > 0
        }
    }

    /// Waits until the queue has tasks or the list has ended.
    fn await_tasks(
        &self,
        sending: &Sending,
        connector: &Connector,
        report: &Report,
    ) -> Result<QueueState, Fault> {
        report.detail("the workers found no task; waiting for more of the list");
        with_connection(connector, report, |connection| {
            loop {
                let is_last = sending.is_finished();
                let leftovers = Leftovers::count(connection, &self.job.name)?;
                if leftovers.unwrap_or_default().tasks > 0 {
                    return Ok(QueueState::HasTasks);
                }
                if is_last {
                    return Ok(QueueState::Finished(None));
                }

                sleep_until(Instant::now() + POLL_INTERVAL, &self.signals.first)?;
            }
        })
    }

    /// Waits for the sender, after the workers have ended with `worked`. Returns how both have stopped, and their
    /// errors.
    fn wind_down(
        &mut self,
        worked: anyhow::Result<Option<Verdict>>,
        sending: Option<Sending>,
        sink: &LedgerSink,
        report: &Report,
    ) -> (Stop, Vec<anyhow::Error>) {
        let mut stop = Stop {
            halted: sink.halted(),
            ..Stop::default()
        };
        let mut errors = Vec::new();
        match worked {
            Ok(verdict) => stop.verdict = verdict,
            Err(error) => {
                stop.cannot_start = matches!(kind_of(&error), Kind::Config | Kind::NoHost);
                errors.push(error);
            }
        }

        if is_interrupted(&self.signals.first) {
            // Ctrl+C on `worker run … | tee out` also ends `tee`, so a closed stdout is no error after a signal.
            errors.retain(|error| kind_of(error) != Kind::StdoutClosed);
            // An interrupted run never counts as a success.
            if stop.has_halted_on_success() {
                stop.halted = None;
            }
        }

        if let Some(sending) = sending {
            let sent = sending.finish(stop.has_halted_on_success(), report);
            let inputs = sink.totals().inputs;
            stop.has_sent_nothing = sent.published + inputs.done + inputs.outdated == 0;
            match sent.inputs {
                // This changes the record only in memory. `Conclusion::finish` saves it.
                Ok(count) => self.job.record.apply(Transition::ListSent(count)),
                Err(fault) if fault.kind == Kind::Interrupted => {}
                Err(fault) => errors.push(fault.into()),
            }
        }

        stop.signal_reason = Signals::reason();
        (stop, errors)
    }

    fn into_conclusion(
        self,
        stop: &Stop,
        errors: Vec<anyhow::Error>,
        sink: LedgerSink,
    ) -> Result<Conclusion<'a>, Fault> {
        let interrupt = self.signals.next()?;
        let mut connector = self.client.connector(admin::RETRY_FOR, &interrupt, None)?;
        // If the job was stopped early, do not make the user wait for a broker that is down.
        if stop.verdict.is_none() {
            connector = connector.without_retries();
        }

        let mut config = admin_config(&connector, &self.job.name)?;
        config.has_groups = self.job.record.has_groups();

        Ok(Conclusion {
            config: Some(config),
            connect_late: None,
            job: self.job,
            lock: self.lock,
            broker: &self.client.broker,
            watch: self.client.watch.as_ref(),
            started: self.started,
            sink,
            errors,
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

    let has_members = roster.unwrap_or_default().consumers > 0;
    let has_consumers = leftovers.unwrap_or_default().consumers > 0;
    Ok((has_members || has_consumers, leftovers))
}

fn kind_of(error: &anyhow::Error) -> Kind {
    let fault = error.downcast_ref::<Fault>();
    fault.map_or(Kind::Other, |fault| fault.kind)
}
