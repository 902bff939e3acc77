use super::testing::{moment, settings};
use super::{Ack, OnFailure, *};
use std::time::Duration;
use wq_amqp::{AckToken, Prefetch};
use wq_base::{Fault, Kind, Reply};
use wq_queue::queues::Destination;
use wq_queue::task::Task;
use wq_slots::{ExitStatus, Outcome};

mod admission;
mod auto_ack;
mod breaker;
mod cancelling;
mod failing;
mod false_counts;
mod held_retries;
mod last_attempt;
mod lone_task;
mod missing_program;
mod next_tasks;
mod pause;
mod prefetching;
mod readiness;
mod reconnecting;
mod result_batching;
mod results;
mod stopping;
mod timeouts;
mod transfers;
mod until_done;
mod working;

/// Drives a worker core, standing in for the broker, the commands and the clock.
struct Script {
    worker: Worker,
    now: Moment,
    channel: u64,
    tag: u64,
}

fn prefetch(count: u16) -> Prefetch {
    Prefetch::AtMost(count.try_into().unwrap())
}

/// Settings with `count` slots and an equal prefetch.
fn slots(count: u16) -> Settings {
    Settings {
        slots: usize::from(count),
        prefetch: prefetch(count),
        ..settings()
    }
}

impl Script {
    /// Creates a worker that is connected and consuming.
    fn new(settings: Settings) -> Self {
        let mut script = Self::disconnected(settings);
        script.connect();
        script
    }

    /// Creates a worker that waits for its first connection.
    fn disconnected(settings: Settings) -> Self {
        let now = moment();
        let mut script = Self {
            worker: Worker::new(settings, now),
            now,
            channel: 1,
            tag: 0,
        };
        assert_eq!(script.actions(), ["connect"]);
        script
    }

    /// Completes the connection and starts the consumer.
    fn connect(&mut self) {
        assert_eq!(self.on(Input::Connected), ["consume on new"]);
        self.advance_clock(0.002);
        assert_eq!(self.on(Input::Consuming)[0], "consuming");
    }

    /// Feeds `input` to the worker and returns the resulting actions.
    fn on(&mut self, input: Input) -> Vec<String> {
        self.worker.handle(self.now, input);
        self.actions()
    }

    fn actions(&mut self) -> Vec<String> {
        let mut actions = Vec::new();
        while let Some(action) = self.worker.poll() {
            actions.extend(describe_action(&action));
        }
        actions
    }

    /// Builds a delivery with the next tag of the current channel.
    fn delivery(&mut self, task: &Task, redelivered: bool) -> Input {
        self.tag += 1;
        let token = AckToken {
            channel: self.channel,
            tag: self.tag,
        };
        Input::Delivery(DeliveredTask::new(task.clone(), redelivered), token)
    }

    fn deliver(&mut self, task: &Task) -> Vec<String> {
        let delivery = self.delivery(task, false);
        self.on(delivery)
    }

    fn redeliver(&mut self, task: &Task) -> Vec<String> {
        let delivery = self.delivery(task, true);
        self.on(delivery)
    }

    fn finish(&mut self, slot: usize, code: i32) -> Vec<String> {
        let outcome = Outcome::from(ExitStatus::Exit(code));
        self.on(Input::Finished(slot, outcome))
    }

    fn confirmed(&mut self, number: u64) -> Vec<String> {
        let queue = "somewhere".to_owned();
        self.publish_outcome(number, PublishOutcome::Confirmed(queue))
    }

    fn refused(&mut self, number: u64, fault: Fault) -> Vec<String> {
        self.publish_outcome(number, PublishOutcome::Refused(fault))
    }

    fn publish_outcome(&mut self, number: u64, outcome: PublishOutcome) -> Vec<String> {
        self.on(Input::PublishOutcome(number, outcome))
    }

    fn disconnect(&mut self) -> Vec<String> {
        self.channel += 1;
        self.tag = 0;
        self.on(Input::ConnectionLost(Fault::new(Kind::Lost, "cut")))
    }

    /// Advances the clock, wakes the worker and returns its actions.
    fn wait(&mut self, seconds: f64) -> Vec<String> {
        self.advance_clock(seconds);
        self.on(Input::Time)
    }

    /// Advances the clock without waking the worker.
    fn advance_clock(&mut self, seconds: f64) {
        let passed = Duration::from_secs_f64(seconds);
        self.now.instant += passed;
        self.now.wall += passed;
    }

    /// Waits for the worker's next timer. Returns the elapsed time and the actions.
    fn wait_for_timer(&mut self) -> (Duration, Vec<String>) {
        let at = self.worker.wakes_at().unwrap();
        let passed = at.saturating_duration_since(self.now.instant);
        (passed, self.wait(passed.as_secs_f64()))
    }
}

/// The broker's refusal of a message whose headers exceed the frame size.
fn frame_too_large() -> Fault {
    refused_with(501, Kind::NotAccepted)
}

/// The reply to [`WorkerAction::Count`] for a queue with `ready` tasks and one consumer.
fn ready(ready: u32) -> Input {
    Input::Counts(Counts {
        ready,
        delayed: 0,
        consumers: 1,
        includes_cancelled: false,
    })
}

fn body_too_large() -> Fault {
    refused_with(406, Kind::NotAccepted)
}

fn no_permission() -> Fault {
    refused_with(403, Kind::Refused)
}

fn refused_with(code: u16, kind: Kind) -> Fault {
    let text = "no".to_owned();
    Fault::new(kind, "no").with_reply(Reply { code, text })
}

/// Summarises an action for assertions. Notes and `Received` events yield `None`.
fn describe_action(action: &WorkerAction) -> Option<String> {
    Some(match action {
        WorkerAction::Connect => "connect".to_owned(),
        WorkerAction::Consume(ConsumeOn::New) => "consume on new".to_owned(),
        WorkerAction::Consume(ConsumeOn::Same) => "consume".to_owned(),
        WorkerAction::CancelConsumer => "cancel".to_owned(),
        WorkerAction::Start(slot, job) => {
            format!("start {} in {slot}", body(&job.task))
        }
        WorkerAction::Signal(StopSignal::Term) => "term".to_owned(),
        WorkerAction::Signal(StopSignal::Kill) => "kill".to_owned(),
        WorkerAction::TerminateTask(slot, _) => format!("end {slot}"),
        WorkerAction::Publish(message) => describe_publish(message),
        WorkerAction::Withdraw(number) => format!("withdraw {number}"),
        WorkerAction::Acknowledge(tokens) => {
            let tags: Vec<String> = tokens.iter().map(|token| token.tag.to_string()).collect();
            format!("ack {}", tags.join(" "))
        }
        WorkerAction::Requeue(token) => format!("return {}", token.tag),
        WorkerAction::Count(queues) if queues.is_empty() => "count".to_owned(),
        WorkerAction::Count(queues) => format!("count {}", queues.join(" ")),
        WorkerAction::CheckPeers => "check peers".to_owned(),
        WorkerAction::Prepare(slot) => format!("prepare {slot}"),
        WorkerAction::CheckOutput(slot, task) => format!("check {} in {slot}", body(task)),
        WorkerAction::Fetch(files, job) => format!("fetch {} as {files}", body(&job.task)),
        WorkerAction::DiscardFiles(files) => format!("discard {files}"),
        WorkerAction::RequestPermit => "request permit".to_owned(),
        WorkerAction::Watch(Occupation::Idle) => "watch".to_owned(),
        WorkerAction::Watch(Occupation::Busy) => "watch while busy".to_owned(),
        WorkerAction::StopWatching => "unwatch".to_owned(),
        WorkerAction::Report(event) => return describe_event(event),
        WorkerAction::Exit(end) => match &end.fault {
            Some(fault) => format!("end {}: {fault}", <&str>::from(end.reason)),
            None => format!("end {}", <&str>::from(end.reason)),
        },
    })
}

fn describe_publish(message: &Outgoing) -> String {
    let to = match &message.to {
        Destination::Work => "work".to_owned(),
        Destination::Delay(pause) => format!("delay {pause:?}"),
        Destination::Dead(_) => "dead".to_owned(),
        Destination::Reply(_) => "reply".to_owned(),
        Destination::Results(queue) => queue.clone(),
    };
    format!(
        "publish {} {} to {to}",
        message.number,
        body(&message.payload)
    )
}

fn describe_event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Consuming { .. } => "consuming".to_owned(),
        Event::Task(job, TaskEvent::Done { .. }) => format!("done {}", body(&job.task)),
        Event::Task(job, TaskEvent::Failed { .. }) => format!("failed {}", body(&job.task)),
        Event::Task(job, TaskEvent::Retried { .. }) => format!("retried {}", body(&job.task)),
        Event::Task(job, TaskEvent::DeadLettered { .. }) => format!("dead {}", body(&job.task)),
        Event::Task(job, TaskEvent::Dropped) => format!("dropped {}", body(&job.task)),
        Event::Task(job, TaskEvent::Cancelled) => format!("cancelled {}", body(&job.task)),
        Event::Task(job, TaskEvent::Returned) => format!("returned {}", body(&job.task)),
        Event::Task(job, TaskEvent::Skipped) => format!("skipped {}", body(&job.task)),
        Event::Terminated { task, .. } => format!("terminated {}", task.body),
        Event::Disconnected { .. } => "disconnected".to_owned(),
        Event::Draining { running: count } => format!("draining {count}"),
        Event::Paused { reason: why } => format!("paused: {why}"),
        Event::CircuitOpened { .. } => "circuit opened".to_owned(),
        Event::CircuitClosed { .. } => "circuit closed".to_owned(),
        Event::Concurrency { slots } => format!("{slots} slots"),
        Event::Resumed => "resumed".to_owned(),
        Event::Task(_, TaskEvent::Received)
        | Event::Note(_)
        | Event::LongWait(_)
        | Event::Detail(_) => return None,
        Event::Warning(text) => format!("warning: {}", text.split([':', ',', ';']).next()?),
    })
}

fn body(task: &Task) -> String {
    String::from_utf8_lossy(&task.body).into_owned()
}
