//! `worker wait` on behalf of the workers with `--until-done`, which then all get its verdict.
//!
//! A job may wait for one task for hours. So the cheap questions come first, and all workers are asked
//! for their status only once no task is known to be left.

use super::config::Config;
use super::observe::Observer;
use super::wait::{Warnings, check_permissions, decide};
use crate::amqp::{Connection, OptionalConnection};
use crate::base::{Fault, Kind, WhenInterrupted, is_interrupted};
use crate::control::completion::{Completion, JobState, OnUnknown, WATCH_INTERVAL};
use crate::control::{Request, stream};
use crate::queues::{Auxiliary, QueueName, inspect, inspect_briefly};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// How long a worker with tasks may take to reply to an announcement. It may have to connect first.
const BUSY_REPLY_TIMEOUT: Duration = Duration::from_millis(400);

/// Added to that per worker, since the announcement goes to all. A reply that is missed costs a survey.
const BUSY_REPLY_TIME_PER_WORKER: Duration = Duration::from_millis(5);

/// How long a broker limit may prevent a verdict. The worker itself may be what fills the limit.
const LIMIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The worker that watches.
pub struct Identity {
    /// The worker's ID in the election.
    pub watcher: u64,
    /// The worker's ID in replies.
    pub worker: String,
    /// How often the worker has lost its connection.
    pub reconnects: u64,
}

/// The verdict that the job is finished.
pub struct Finished {
    /// The number of dead letters, if they can be counted.
    pub dead: Option<u64>,
}

/// Observes the queue until the job is finished, or returns `None` once `stop` disconnects.
///
/// # Errors
/// Only those that waiting would not fix, such as a missing permission.
pub fn watch(
    config: &Config,
    identity: Identity,
    stop: &WhenInterrupted,
    warn: &dyn Fn(String),
) -> Result<Option<Finished>, Fault> {
    let mut watch = Watch {
        config,
        identity,
        stop,
        warn,
        connection: OptionalConnection::default(),
        observer: Observer::new(config),
        completion: Completion::new(OnUnknown::KeepWaiting),
        warnings: Warnings::default(),
        limited_since: None,
        polls_stream: true,
    };
    while !is_interrupted(stop) {
        let next_round = Instant::now() + WATCH_INTERVAL;
        let next_round = match watch.round() {
            Ok(ControlFlow::Break(finished)) => return Ok(Some(finished)),
            Ok(ControlFlow::Continue(due)) => due.map_or(next_round, |due| due.min(next_round)),
            Err(fault) if fault.is_unavailable() => next_round,
            // The worker itself reports an outage, and declares a deleted queue again.
            Err(fault) if fault.is_transient() || fault.kind == Kind::Queue => {
                if fault.is_limit() {
                    watch.wait_for_limit(&fault.to_string())?;
                }
                watch.connection.discard();
                watch.identity.reconnects += 1;
                next_round
            }
            Err(fault) => return Err(fault),
        };
        let _ = stop.recv_deadline(next_round);
    }
    Ok(None)
}

struct Watch<'a> {
    config: &'a Config,
    identity: Identity,
    stop: &'a WhenInterrupted,
    warn: &'a dyn Fn(String),
    connection: OptionalConnection,
    observer: Observer<'a>,
    completion: Completion,
    warnings: Warnings,
    /// Since when a broker limit has prevented a verdict.
    limited_since: Option<Instant>,
    /// False once the stream of cancellations and pauses exists, or the user may not ask.
    polls_stream: bool,
}

impl Watch<'_> {
    /// Observes once. Continues with the time for the next observation, if that is special.
    fn round(&mut self) -> Result<ControlFlow<Finished, Option<Instant>>, Fault> {
        if self.has_known_tasks()? || is_interrupted(self.stop) {
            self.completion.record_tasks();
            self.limited_since = None;
            return Ok(ControlFlow::Continue(None));
        }
        let started = Instant::now();
        let connection = self.connection.get(&self.config.connector)?;
        let mut snapshot = self.observer.count_tasks(connection)?;
        check_permissions(&snapshot, "")?;
        let own = &self.identity.worker;
        let is_unasked = snapshot.alarm.is_some() || snapshot.observation().is_request_stuck();
        if is_unasked || snapshot.workers.iter().any(|worker| worker.id == *own) {
            self.limited_since = None;
        } else {
            self.wait_for_limit("this worker cannot reply, probably because of a broker limit")?;
        }
        let state = decide(
            &mut self.completion,
            started,
            self.identity.reconnects,
            &mut snapshot,
        );
        let queue = &self.config.queue.name;
        for warning in self
            .warnings
            .update(queue, &snapshot, OnUnknown::KeepWaiting, "")
        {
            (self.warn)(warning);
        }
        let dead = snapshot.dead.exact();
        match state {
            JobState::Unfinished => Ok(ControlFlow::Continue(None)),
            JobState::Settling { until } => {
                self.observer.guess_delays_again();
                Ok(ControlFlow::Continue(Some(until)))
            }
            JobState::Finished => {
                let verdict = Request::Finished {
                    watcher: self.identity.watcher,
                    dead,
                };
                // Workers that miss the verdict elect another watcher.
                let _ = self.observer.client().broadcast(&verdict, Duration::ZERO);
                Ok(ControlFlow::Break(Finished { dead }))
            }
        }
    }

    /// Announces the watcher, to which only workers with tasks reply, and counts the queues.
    fn has_known_tasks(&mut self) -> Result<bool, Fault> {
        let roster = Auxiliary::Roster.name(&self.config.queue.name);
        let roster = inspect_briefly(self.observer.client().connection()?, &roster);
        let workers = roster.ok().flatten().unwrap_or_default().consumers;
        let announcement = Request::Watch {
            watcher: self.identity.watcher,
            workers: workers.try_into().unwrap_or(u16::MAX),
            lacks_stream: self.lacks_stream()?,
        };
        // While the queue settles, a survey follows in any case.
        let timeout = if self.completion.is_settling() {
            Duration::ZERO
        } else {
            BUSY_REPLY_TIMEOUT + BUSY_REPLY_TIME_PER_WORKER * workers
        };
        let first_reply = |_: &_| ControlFlow::Break(());
        let client = self.observer.client();
        let survey = client.broadcast_with(&announcement, timeout, first_reply)?;
        if !survey.replies.is_empty() {
            // The worker may exit before the next survey, and leave retries in its delay queues.
            for worker in survey.workers() {
                self.observer.remember_queues(worker);
                self.completion.record_outage_of(worker, Instant::now());
            }
            return Ok(true);
        }
        let connection = self.connection.get(&self.config.connector)?;
        match self.observer.has_queued_tasks(connection) {
            // The full observation explains why.
            Err(fault) if fault.is_unavailable() => Ok(false),
            result => result,
        }
    }

    /// Whether the broker has just said that nothing was ever paused or cancelled.
    fn lacks_stream(&mut self) -> Result<bool, Fault> {
        if !self.polls_stream {
            return Ok(false);
        }
        let queue = self.config.queue.name.clone();
        let subject = Auxiliary::StreamExchange.name(&queue);
        let poll =
            move |connection: &mut Connection| stream::exists(&connection.channel()?, &queue);
        let connection = self.observer.client().connection()?;
        let exists = connection.request_briefly(&subject, poll);
        self.polls_stream = match &exists {
            Some(Ok(exists)) => !exists,
            Some(Err(fault)) => fault.is_transient(),
            None => true,
        };
        Ok(matches!(exists, Some(Ok(false))))
    }

    /// Fails once the end of the job has been invisible for [`LIMIT_TIMEOUT`].
    fn wait_for_limit(&mut self, cause: &str) -> Result<(), Fault> {
        if self
            .limited_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            < LIMIT_TIMEOUT
        {
            return Ok(());
        }
        let text = format!("--until-done cannot see whether the job is finished: {cause}");
        Err(Fault::new(Kind::NotAccepted, text))
    }
}

/// Fails unless the queue exists, and the user may watch it and reply to a watcher. Changes nothing.
pub fn check_may_watch(connection: &mut Connection, queue: &QueueName) -> Result<(), Fault> {
    let control = Auxiliary::ControlExchange.name(queue);
    let requests = Auxiliary::Requests(0).name(queue);
    let index = Auxiliary::DelayIndex.name(queue);
    let channel = connection.channel()?;
    for (writable, readable) in [
        (control.as_str(), &control),
        (&requests, &requests),
        ("amq.default", &index),
    ] {
        channel.probe(writable, readable).map_err(|fault| {
            if fault.is_transient() {
                return fault;
            }
            let text = format!(
                "--until-done needs the permissions of `worker wait`, and those to reply to it: {fault}"
            );
            Fault::new(fault.kind, text)
        })?;
    }
    drop(channel);
    // The worker would create the queue, and a mistyped name would pass for a finished job.
    if inspect(connection, queue.as_str())?.is_none() {
        let text = format!("there is no queue `{queue}`; with --until-done, send the tasks first");
        return Err(Fault::new(Kind::Queue, text));
    }
    Ok(())
}
