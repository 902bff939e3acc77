//! Settings for a worker's cores.

use super::super::command::FATAL;
use super::super::sender::work_queue;
use super::WorkerPlan;
use crate::world::ActorId;
use std::num::NonZeroU16;
use std::time::Duration;
use wq_amqp::{BrokerVersion, Prefetch};
use wq_consumer::core::{Ack, ExitSettings, FailurePolicy, Settings};
use wq_consumer::fleet;
use wq_queue::publisher::core::{Config, DeclaredBy, Size};
use wq_queue::queues::{Declare, QueueType, ReplyPolicy};

pub fn settings(
    plan: &WorkerPlan,
    worker_id: String,
    queue: &str,
    until_done: Option<u64>,
) -> Settings {
    let queue = work_queue(queue, None).name;
    let prefetch = NonZeroU16::new(plan.prefetch);
    Settings {
        dead_letters: queue.dead_letters(),
        replies: ReplyPolicy::new(&queue, Vec::new()),
        queue,
        worker_id,
        host: plan.fleet.host.to_owned(),
        alias: None,
        slots: plan.slots,
        prefetch: prefetch.map_or(Prefetch::Unlimited, Prefetch::AtMost),
        prefetch_mode: plan.prefetch_mode,
        ack: Ack::After,
        policy: policy(plan),
        max_redeliveries: plan.max_redeliveries,
        exit: ExitSettings {
            exit_when_empty: plan.exit_when_empty,
            until_done,
            idle_timeout: None,
            max_tasks: None,
            grace: None,
            kill_after: Some(Duration::from_secs(5)),
        },
        loss_detection_time: Duration::from_secs(40),
        is_simulated: false,
        is_persistent: plan.fleet.load_time.is_some(),
        has_outputs: false,
        transfers: false,
        has_peers: false,
        breaker: plan.fleet.breaker,
        start_interval: plan.fleet.start_interval,
    }
}

/// A worker's pid is its actor ID.
pub fn fleet_settings(actor: ActorId) -> fleet::core::Settings {
    fleet::core::Settings {
        alias: String::new(),
        declare: Declare::Yes,
        host: "host".to_owned(),
        pid: actor.try_into().unwrap(),
        obeys_cancellations: true,
    }
}

pub fn config(plan: &WorkerPlan, queue: &str, version: BrokerVersion) -> Config {
    let default_type = if version >= (4, 0) {
        QueueType::Quorum
    } else {
        QueueType::Classic
    };

    Config {
        work: work_queue(queue, plan.queue_type),
        declared_by: DeclaredBy::Consumer,
        queue_type: plan.queue_type.unwrap_or(default_type),
        window: Size {
            messages: 100,
            bytes: 8 << 20,
        },
        confirm_timeout: None,
        retry_for: None,
        keep_channel: Duration::ZERO,
    }
}

pub fn policy(plan: &WorkerPlan) -> FailurePolicy {
    FailurePolicy {
        on_failure: plan.on_failure,
        retries: plan.retries,
        backoff: plan.backoff,
        backoff_max: Duration::from_secs(20),
        fatal_exit: vec![FATAL],
    }
}
