//! Executes the steps of the core until it has a verdict.

use super::core::{Answer, Completion, Outages, Question, Step};
use crate::observe::{
    HOLD_NOTICE, JobQueues, MARKER_PREFIX, Observer, PauseState, Plan, Poller, QueueStats,
    Snapshot, Workers,
};
use crate::requests::{Request, WorkerState};
use std::time::{Duration, Instant};
use work_queue::amqp::connector::Connector;
use work_queue::amqp::{Connection, Properties};
use work_queue::base::{Fault, concurrently};
use work_queue::control::stream;
use work_queue::queues::{Auxiliary, QueueName};

/// What differs between `worker wait` and a worker's watcher, apart from the core's role.
pub trait Caller {
    /// Whether the caller feeds a sender's pipe, so that the sender must not be awaited.
    const FEEDS: fn(&str) -> bool = |_| false;

    fn warn(&self, text: &str);

    /// Warns even under `--quiet`.
    fn warn_always(&self, text: &str);

    fn warn_of_silent_consumer(&self, text: &str) {
        self.warn(text);
    }

    /// Reports a lost connection or a failed attempt to connect.
    fn warn_of_connection(&self, text: &str);

    /// Returns the counts of the management API, or `None` if the API is not used or does not reply.
    fn stats(&self) -> Result<Option<QueueStats>, Fault>;

    /// Sleeps until `deadline` at most. Returns whether the caller has tasks of its own, or fails with
    /// [`work_queue::base::Kind::Interrupted`] once the verdict is no longer wanted.
    fn sleep_until(&self, deadline: Instant) -> Result<bool, Fault>;
}

/// Observes the job until it is finished, and returns the last snapshot.
///
/// # Errors
///
/// Fails if a method of `caller` fails, or on a fault that waiting would not fix.
pub fn await_verdict<C: Caller>(
    mut core: Completion,
    queues: &JobQueues,
    connector: &Connector,
    caller: &C,
) -> Result<Box<Snapshot>, Fault> {
    let mut driver = Driver {
        work: &queues.work,
        poller: Poller::new(connector),
        observer: Observer::new(queues, connector),
        connects_together: connector.options.route.is_slow(),
        polls_stream: true,
        may_write_index: true,
    };
    driver.observer.prepare_for_verdict();
    driver.observer.feeds = C::FEEDS;
    let mut wakes_at = Instant::now();
    loop {
        core.set_worker_busy(caller.sleep_until(wakes_at)?);
        let now = Instant::now();
        wakes_at = now;
        match core.next_step(now) {
            Step::Ask(question) => {
                let answer = driver.ask(question, caller);
                let disruption = driver.poller.take_disruption();
                core.handle(now..Instant::now(), disruption, answer);
            }
            Step::Sleep { until } => wakes_at = until,
            Step::Warn(text) => caller.warn(&text),
            Step::WarnAlways(text) => caller.warn_always(&text),
            Step::WarnOfSilentConsumer(text) => caller.warn_of_silent_consumer(&text),
            // Workers that miss a verdict elect another watcher.
            Step::Notify(request) => drop(driver.observer.client().notify(&request)),
            Step::NoteHold(lifetime) => {
                let properties = Properties::default().with_expiration(lifetime.as_millis());
                driver.add_to_index(HOLD_NOTICE, properties);
            }
            Step::Mark => {
                let (_, random) = uuid::Uuid::now_v7().as_u64_pair();
                driver.add_to_index(&format!("{MARKER_PREFIX}{random}"), Properties::default());
            }
            Step::End(verdict) => {
                // Each closes a connection.
                concurrently(|| drop(driver.poller), || drop(driver.observer));
                return verdict;
            }
        }
    }
}

/// Takes a snapshot for a command that only displays the job. The snapshot marks the count of delayed tasks as
/// uncertain whenever `worker wait` would wait for tasks that the broker may hold back.
pub fn display_snapshot(
    observer: &mut Observer,
    outages: &mut Outages,
    connection: &mut Connection,
) -> Result<Snapshot, Fault> {
    let started = Instant::now();
    let mut snapshot = observer.snapshot(connection)?;
    outages.on_replies(&(started..Instant::now()), &snapshot.workers);
    snapshot.may_hold_delays =
        snapshot.delays.has_hold_notice || outages.held_until(&snapshot.delays, started).is_some();
    Ok(snapshot)
}

struct Driver<'a> {
    work: &'a QueueName,
    poller: Poller<'a>,
    observer: Observer,
    connects_together: bool,
    /// False once the stream of cancellations and pauses exists, or the user may not ask.
    polls_stream: bool,
    /// False if the user may not write to the index.
    may_write_index: bool,
}

impl Driver<'_> {
    fn ask(&mut self, question: Question, caller: &impl Caller) -> Result<Answer, Fault> {
        match question {
            Question::Observe(plan) => self.observe(plan, caller),
            Question::Announce {
                watcher,
                workers,
                marker,
                timeout,
            } => {
                self.connect_together();
                let announcement = Request::Watch {
                    watcher,
                    workers,
                    marker,
                    lacks_stream: self.lacks_stream()?,
                };
                self.announce(&announcement, timeout)
            }
        }
    }

    /// Opens both connections concurrently if the broker is far away. Errors are ignored here, because they occur
    /// again when the connections are used.
    fn connect_together(&mut self) {
        if std::mem::take(&mut self.connects_together) {
            concurrently(
                || drop(self.poller.poll(&|_| {}, |_| Ok(()))),
                || drop(self.observer.client().connection()),
            );
        }
    }

    fn observe(&mut self, plan: Plan, caller: &impl Caller) -> Result<Answer, Fault> {
        let observer = &mut self.observer;
        let warn = |text: &str| caller.warn_of_connection(text);
        self.poller.poll(&warn, |connection| {
            let mut snapshot = observer.observe(connection, plan)?;
            if plan.workers != Workers::Omitted {
                snapshot.stats = caller.stats()?;
                // A pause matters only if it keeps tasks from running.
                let mut workers = snapshot.workers.iter();
                let may_be_paused = snapshot.workers.is_empty()
                    || workers.any(|worker| worker.state == WorkerState::Paused);
                snapshot.pause = if may_be_paused && snapshot.remaining() > 0 {
                    observer.pause_state(connection, &snapshot.workers)
                } else {
                    PauseState::Unknown
                };
            }
            Ok(Answer::Snapshot(Box::new(snapshot)))
        })
    }

    fn announce(&mut self, request: &Request, timeout: Option<Duration>) -> Result<Answer, Fault> {
        let client = self.observer.client();
        let Some(timeout) = timeout else {
            return client.notify(request).map(|()| Answer::Busy(Vec::new()));
        };
        let survey = client.ask_any(request, timeout)?;
        // A worker may exit before the next survey, and leave retries in its delay queues.
        for worker in survey.workers() {
            self.observer.remember_queues(worker);
        }
        Ok(Answer::Busy(survey.workers().cloned().collect()))
    }

    /// Whether the broker has just said that nothing was ever paused or cancelled.
    fn lacks_stream(&mut self) -> Result<bool, Fault> {
        if !self.polls_stream {
            return Ok(false);
        }
        let queue = self.work.clone();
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

    /// Adds a non-persistent `entry` to the delay index. A failure is ignored: without the entry, a wait only takes
    /// longer or is not shown by `worker status`.
    fn add_to_index(&mut self, entry: &str, properties: Properties) {
        if self.may_write_index {
            let index = Auxiliary::DelayIndex.name(self.work);
            let added = self
                .observer
                .client()
                .publish("", &index, properties, entry.as_bytes());
            self.may_write_index = added.err().is_none_or(|fault| fault.is_transient());
        }
    }
}
