//! Fixtures shared by the worker's unit tests.

use super::{Ack, BreakerMode, ExitSettings, FailurePolicy, OnFailure, PrefetchMode, Settings};
use std::sync::OnceLock;
use std::time::Duration;
use wq_amqp::{Prefetch, Properties};
use wq_queue::queues::ReplyPolicy;
use wq_queue::task::{Task, TaskOptions, Template};
use wq_slots::Moment;

/// Returns the same clock reading on every call.
pub(super) fn moment() -> Moment {
    static MOMENT: OnceLock<Moment> = OnceLock::new();
    *MOMENT.get_or_init(Moment::now)
}

/// Returns settings for a worker with one slot and a prefetch of 1.
pub(super) fn settings() -> Settings {
    Settings {
        queue: "q".parse().unwrap(),
        dead_letters: "q.dead".parse().unwrap(),
        replies: ReplyPolicy::new(&"q".parse().unwrap(), Vec::new()),
        worker_id: "self".to_owned(),
        host: "host".to_owned(),
        alias: None,
        slots: 1,
        prefetch: Prefetch::AtMost(std::num::NonZeroU16::MIN),
        prefetch_mode: PrefetchMode::Fixed,
        ack: Ack::After,
        policy: FailurePolicy {
            on_failure: OnFailure::Retry,
            retries: 1,
            backoff: Duration::from_secs(1),
            backoff_max: Duration::from_secs(60),
            fatal_exit: Vec::new(),
        },
        max_redeliveries: 3,
        exit: ExitSettings {
            exit_when_empty: false,
            until_done: None,
            idle_timeout: None,
            max_tasks: None,
            grace: None,
            kill_after: Some(Duration::from_secs(5)),
        },
        loss_detection_time: Duration::from_secs(60),
        is_simulated: false,
        is_persistent: false,
        has_outputs: false,
        transfers: false,
        has_peers: false,
        breaker: BreakerMode::Off,
        start_interval: None,
    }
}

/// Builds a task without an ID, as another AMQP client may publish it.
pub(super) fn task_without_id(body: &str) -> Task {
    Task {
        body: body.as_bytes().to_vec().into(),
        properties: Properties::persistent(),
    }
}

/// Builds a task whose sender waits for the result.
pub(super) fn task_with_reply_to(body: &str) -> Task {
    let mut task = task(body);
    task.properties = task
        .properties
        .with_reply_to("amq.rabbitmq.reply-to.x".to_owned());
    task
}

/// Builds a task like those that `new_task` publishes.
pub(super) fn task(body: &str) -> Task {
    Template::new(&TaskOptions::default()).task(body.as_bytes().to_vec())
}
