//! Performs the I/O for the state machine `Completion`, until it has decided whether the job is finished.

use super::core::{ActiveSenders, Answer, Completion, Outages, Question, Step};
use crate::observe::{
    HOLD_NOTICE, JobQueues, MARKER_PREFIX, Observer, PauseState, Plan, Poller, QueueStats,
    Snapshot, Workers,
};
use crate::requests::{WorkerRequest, WorkerState};
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{Connection, Properties};
use wq_base::{Fault, concurrently};
use wq_queue::control::stream;
use wq_queue::queues::{Auxiliary, QueueName};

/// The operations that differ between the two callers of `await_verdict`: `worker wait`, and a worker with
/// `--until-done`.
pub trait Caller {
    /// Whether a deleted work queue counts as empty while it has workers, instead of being an error.
    fn accepts_deleted_queue(&self) -> bool;

    /// Gets the final `snapshot`, while the `connection` that has observed it is still open.
    fn on_finished(&self, _snapshot: &Snapshot, _connection: &mut Connection) {}

    fn warn(&self, text: &str);

    /// Warns even under `--quiet`.
    fn warn_always(&self, text: &str);

    fn warn_of_silent_consumer(&self, text: &str) {
        self.warn(text);
    }

    fn warn_of_active_senders(&self, senders: &ActiveSenders);

    /// Reports a lost connection or a failed attempt to connect.
    fn warn_of_connection(&self, text: &str);

    /// Returns the counts of the management API, or `None` if the API is not used or does not reply.
    fn stats(&self) -> Result<Option<QueueStats>, Fault>;

    /// Sleeps until `deadline` at the latest, and returns whether this process is busy with tasks of its own. Fails
    /// with [`wq_base::Kind::Interrupted`] if this process should stop waiting for the end of the job.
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
    if caller.accepts_deleted_queue() {
        driver.observer.accept_deleted_queue();
    }

    let mut wakes_at = Instant::now();
    loop {
        let is_busy = caller.sleep_until(wakes_at)?;
        core.set_worker_busy(is_busy);

        let now = Instant::now();
        let step = core.next_step(now);
        wakes_at = match step {
            Step::Sleep { until } => until,
            _ => now,
        };

        match step {
            Step::Ask(question) => {
                let answer = driver.ask(question, caller);
                let disruption = driver.poller.take_disruption();
                core.handle(now..Instant::now(), disruption, answer);
            }
            // The next round starts with the sleep.
            Step::Sleep { .. } => {}
            Step::Warn(text) => caller.warn(&text),
            Step::WarnAlways(text) => caller.warn_always(&text),
            Step::WarnOfSilentConsumer(text) => caller.warn_of_silent_consumer(&text),
            Step::WarnOfActiveSenders(senders) => caller.warn_of_active_senders(&senders),
            // A failure to send is ignored. Workers that are not told that the job is finished elect another worker,
            // which finds that out again.
            Step::Notify(request) => drop(driver.observer.client().notify(&request)),
            Step::NoteHold(lifetime) => driver.add_hold_notice(lifetime),
            Step::Mark => driver.add_marker(),
            Step::End(verdict) => {
                if let (Ok(snapshot), Some(connection)) = (&verdict, driver.poller.connection()) {
                    caller.on_finished(snapshot, connection);
                }

                // Dropping either value closes a connection, which takes a round trip, so drop both at once.
                concurrently(|| drop(driver.poller), || drop(driver.observer));
                return verdict;
            }
        }
    }
}

/// Takes a snapshot of the job's queues and workers for a command that only displays it, such as `worker status`. Sets
/// the snapshot's `may_hold_delays` if a restarted broker may be holding back delayed tasks, judged as in
/// `worker wait`.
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
    /// Whether to keep checking if the stream of cancellations and pauses exists. Becomes false once the stream is
    /// found, or once the broker has refused the check.
    polls_stream: bool,
    /// Whether to keep publishing to the queue that lists the delay queues. False once that has failed permanently, as
    /// for lack of permission.
    may_write_index: bool,
}

impl Driver<'_> {
    /// Records in the delay index, for `lifetime`, that a restarted broker may be holding back delayed tasks.
    fn add_hold_notice(&mut self, lifetime: Duration) {
        let properties = Properties::default().with_expiration(lifetime.as_millis());
        self.add_to_index(HOLD_NOTICE, properties);
    }

    /// Adds a marker with a random name to the delay index.
    fn add_marker(&mut self) {
        let (_, random) = uuid::Uuid::now_v7().as_u64_pair();
        self.add_to_index(&format!("{MARKER_PREFIX}{random}"), Properties::default());
    }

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
                let announcement = WorkerRequest::Watch {
                    watcher,
                    workers,
                    marker,
                    lacks_stream: self.lacks_stream()?,
                };
                self.announce(&announcement, timeout)
            }
        }
    }

    /// Opens the connections for counting queues and for talking to workers concurrently, if the broker is far away.
    /// Errors are ignored here, because they occur again when the connections are used.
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

                // Look up whether the queue is paused only if a pause could be what keeps the remaining tasks from
                // running.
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

    fn announce(
        &mut self,
        request: &WorkerRequest,
        timeout: Option<Duration>,
    ) -> Result<Answer, Fault> {
        let client = self.observer.client();
        let Some(timeout) = timeout else {
            return client.notify(request).map(|()| Answer::Busy(Vec::new()));
        };

        let survey = client.ask_any(request, timeout)?;
        // Remember which delay queues each worker uses, because the worker may exit before the next status request
        // while its retries are still in those queues.
        for worker in survey.workers() {
            self.observer.remember_queues(worker);
        }
        Ok(Answer::Busy(survey.workers().cloned().collect()))
    }

    /// Checks on the broker whether the stream of cancellations and pauses is missing, which means that nothing was
    /// ever paused or cancelled. Returns `false` if that is unknown.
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

    /// Publishes a non-persistent `entry` to the delay index (the queue that lists the delay queues). A failure is
    /// ignored because such entries are optional: they only shorten the wait after a broker outage, or let
    /// `worker status` show that wait.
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
