//! Executes the steps of the core until it has a verdict.

use super::core::{Answer, Completion, Question, Step};
use super::observe::{JobQueues, Observer, Poller, QueueStats, Snapshot, work_queue};
use crate::amqp::Connection;
use crate::amqp::connector::Connector;
use crate::base::{Fault, WhenInterrupted, is_interrupted, sleep_until};
use crate::control::{Request, stream};
use crate::queues::{Auxiliary, inspect_briefly};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// What differs between `worker wait` and a worker's watcher, apart from the core's role.
pub trait Caller {
    fn warn(&self, text: &str);

    /// Reports a lost connection or a failed attempt to connect.
    fn warn_of_connection(&self, text: &str);

    /// The counts of the management API, if it is used and replies.
    fn stats(&self) -> Result<Option<QueueStats>, Fault>;

    /// Disconnects when the verdict is no longer wanted.
    fn stop(&self) -> &WhenInterrupted;
}

/// Observes the job until it is finished, and returns the last snapshot.
///
/// # Errors
/// [`crate::base::Kind::Interrupted`] once the caller stops, and what waiting would not fix.
pub fn await_verdict(
    mut core: Completion,
    queues: &JobQueues,
    connector: &Connector,
    caller: &impl Caller,
) -> Result<Box<Snapshot>, Fault> {
    let mut driver = Driver {
        queues,
        poller: Poller::new(connector),
        observer: Observer::new(queues, connector),
        polls_stream: true,
    };
    loop {
        match core.next_step() {
            Step::Ask(_) if is_interrupted(caller.stop()) => return Err(Fault::interrupted()),
            Step::Ask(question) => {
                let (started, reconnects) = (Instant::now(), driver.poller.reconnects());
                let answer = driver.ask(question, caller);
                if driver.poller.reconnects() > reconnects {
                    core.on_reconnect();
                }
                if driver.poller.take_outage() {
                    core.on_outage(Instant::now());
                }
                core.handle(started..Instant::now(), answer);
            }
            Step::Sleep { until } => sleep_until(until, caller.stop())?,
            Step::Warn(text) => caller.warn(&text),
            Step::Publish(request) => {
                // Workers that miss a verdict elect another watcher.
                let _ = driver.observer.client().broadcast(&request, Duration::ZERO);
            }
            Step::End(verdict) => return verdict,
        }
    }
}

struct Driver<'a> {
    queues: &'a JobQueues,
    poller: Poller<'a>,
    observer: Observer<'a>,
    /// False once the stream of cancellations and pauses exists, or the user may not ask.
    polls_stream: bool,
}

impl Driver<'_> {
    fn ask(&mut self, question: Question, caller: &impl Caller) -> Result<Answer, Fault> {
        let (work, observer) = (&self.queues.work, &mut self.observer);
        let warn = |text: &str| caller.warn_of_connection(text);
        match question {
            Question::Roster => {
                let connection = observer.client().connection()?;
                let roster = inspect_briefly(connection, &Auxiliary::Roster.name(work));
                let workers = roster.ok().flatten().unwrap_or_default().consumers;
                Ok(Answer::Roster(workers))
            }
            Question::Announce {
                watcher,
                workers,
                timeout,
            } => self.announce(watcher, workers, timeout),
            Question::Backlog => self.poller.poll(&warn, |connection| {
                has_tasks(work_queue(connection, work).map(|counts| counts.ready > 0))
            }),
            Question::Queued => self.poller.poll(&warn, |connection| {
                has_tasks(observer.has_queued_tasks(connection))
            }),
            Question::Everything {
                timeout,
                guess_delays,
                with_pause,
            } => {
                if guess_delays {
                    observer.guess_delays_again();
                }
                self.poller.poll(&warn, |connection| {
                    let mut snapshot = observer.count_tasks(connection, timeout)?;
                    snapshot.stats = caller.stats()?;
                    if with_pause {
                        snapshot.pause = observer.pause_state(connection, &snapshot.workers);
                    }
                    Ok(Answer::Everything(Box::new(snapshot)))
                })
            }
        }
    }

    fn announce(&mut self, watcher: u64, workers: u16, timeout: Duration) -> Result<Answer, Fault> {
        let announcement = Request::Watch {
            watcher,
            workers,
            lacks_stream: self.lacks_stream()?,
        };
        let first_reply = |_: &_| ControlFlow::Break(());
        let client = self.observer.client();
        let survey = client.broadcast_with(&announcement, timeout, first_reply)?;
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
        let queue = self.queues.work.clone();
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
}

/// A queue that cannot be counted has no known tasks. A snapshot explains why.
fn has_tasks(counted: Result<bool, Fault>) -> Result<Answer, Fault> {
    match counted {
        Err(fault) if fault.is_unavailable() => Ok(Answer::HasTasks(false)),
        counted => counted.map(Answer::HasTasks),
    }
}
