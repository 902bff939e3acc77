//! Generates a scenario from a seed.

use crate::actors::{Kind, Mode, PlannedTask, SenderPlan, WorkerPlan};
use crate::audit::{Audit, Origin, body};
use crate::fault::{Fault, Queue, RESULTS};
use crate::fleet::FleetPlan;
use crate::world::ActorId;
use crate::{busy_hosts, cancelling, fatal_bodies, result_queue};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use wq_amqp::Properties;
use wq_broker_model::declaration::Kind as QueueKind;
use wq_broker_model::random::Random;
use wq_broker_model::{DIRECT_REPLY_PREFIX, DIRECT_REPLY_TO, Series};
use wq_consumer::core::{BreakerMode, OnFailure, PrefetchMode};
use wq_queue::queues::{Destination, QueueType, Thoroughness};
use wq_queue::task::Task;

/// The broker settings, actors and faults of one run.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub series: Series,
    pub default_type: QueueKind,
    /// The type of the work queue, if it exists before the run.
    pub existing: Option<QueueKind>,
    pub consumer_timeout: Duration,
    pub senders: Vec<SenderPlan>,
    pub workers: Vec<WorkerPlan>,
    pub faults: Vec<(Duration, Fault)>,
    pub retries: u32,
    pub schedule_kind: ScheduleKind,
    /// If set, the control plane takes time and loses replies, and `worker wait` follows the senders.
    pub lost_reply_percent: Option<u64>,
}

/// The kind of fault schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleKind {
    /// Any fault can occur.
    Any,
    /// The dead-letter queue is full from the start. Everything except dead-lettering must
    /// continue.
    DeadLettersRefused,
    /// One host fails good tasks, and no other fault occurs. No good task may become a dead letter.
    BadHost,
    /// Some tasks are bad, and workers start and drain. Only bad tasks may become dead letters.
    BadInputs,
    /// At most a link is lost for a moment, and all workers have `--until-done`.
    Ordinary,
}

impl Scenario {
    /// Draws a scenario and registers its tasks in a new audit.
    pub fn new(random: &mut Random) -> (Self, Audit) {
        let schedule_kind = match random.below(40) {
            0 => ScheduleKind::DeadLettersRefused,
            _ => ScheduleKind::Any,
        };
        let queue_type = match random.below(4) {
            0 => Some(QueueType::Quorum),
            1 => Some(QueueType::Classic),
            _ => None,
        };
        let retries = u32::try_from(random.below(4)).unwrap_or(0);
        let all = worker(random, queue_type, retries);
        let mut audit = Audit::new(match all.on_failure {
            OnFailure::Retry => retries,
            _ => 0,
        });
        let senders = 1 + random.index(2);
        let workers = 1 + random.index(3);
        let senders: Vec<SenderPlan> = (0..senders)
            .map(|_| sender(random, schedule_kind, &all, &mut audit))
            .collect();
        let workers: Vec<WorkerPlan> = {
            let each = |random: &mut Random| WorkerPlan {
                slots: 1 + random.index(3),
                prefetch: u16::try_from(random.below(6)).unwrap_or(1),
                spawn_failure_percent: random.below(2) * random.below(30),
                ..all.clone()
            };
            let each = |random: &mut Random| {
                let plan = each(random);
                // Clones the generator to leave other draws unchanged.
                let mut random = random.clone();
                match random.below(4) {
                    0 => WorkerPlan {
                        is_persistent: random.chance(30),
                        ..plan.with_auto_prefetch()
                    },
                    _ => plan,
                }
            };
            (0..workers).map(|_| each(random)).collect()
        };
        let series = *random.pick(&[Series::V3_10, Series::V4_0, Series::V4_3]);
        let faults = match random.below(8) {
            0 => 0,
            max => random.below(2 * max),
        };
        let faults = (0..faults).map(|_| {
            let at = random.between(Duration::from_millis(1), Duration::from_secs(60));
            (at, Fault::pick(random, senders.len(), workers.len()))
        });
        let faults = match schedule_kind {
            ScheduleKind::DeadLettersRefused => {
                let long = Duration::from_secs(1000);
                vec![(Duration::ZERO, Fault::Fill(Queue::Dead, long))]
            }
            _ => faults.collect(),
        };
        let faults = result_queue::with_fault(random, faults, &senders);
        let faults = fatal_bodies::with_fault(random, faults, schedule_kind);
        let faults = busy_hosts::with_faults(random, faults, senders.len(), workers.len());
        let faults = cancelling::with_faults(random, faults);
        let existing = match random.below(4) {
            0 => Some(QueueKind::Quorum),
            1 => Some(QueueKind::Classic),
            _ => None,
        };
        let scenario = Self {
            series,
            default_type: QueueKind::Classic,
            existing: existing.filter(|_| queue_type.is_none()),
            consumer_timeout: match all.max_redeliveries {
                // Without a redelivery limit, a task that exceeds the timeout would repeat forever.
                0 => Duration::from_mins(30),
                // Slow tasks without IDs would repeat forever, as their redeliveries are not
                // recognised.
                _ if audit.has_slow_tasks_without_id() => Duration::from_mins(30),
                _ => {
                    let picked = *random.pick(&[Duration::from_secs(30), Duration::from_mins(30)]);
                    // On a slow link, publishing a copy and a result can take over 30 s. The task
                    // would be redelivered every time, and its copies would multiply without limit.
                    all.rate.map_or(picked, |_| Duration::from_mins(30))
                }
            },
            senders,
            workers,
            faults,
            retries,
            schedule_kind,
            lost_reply_percent: None,
        };
        (scenario, audit)
    }

    /// The actor that runs `worker wait`. The workers' watchers follow it.
    pub fn waiter(&self) -> ActorId {
        self.senders.len() + self.workers.len()
    }

    /// The actor that watches for the worker with this index.
    pub fn watcher(&self, worker: usize) -> ActorId {
        self.waiter() + 1 + worker
    }

    /// The audit keys of the tasks that use the result queue.
    pub fn kept(&self) -> BTreeSet<usize> {
        result_queue::keys(&self.senders)
    }

    /// The largest body size that the broker accepts throughout the run.
    pub fn smallest_limit(&self) -> usize {
        let limits = self.faults.iter().filter_map(|(_, fault)| match fault {
            Fault::SmallerBodies(max) | Fault::FatalBodies(max, _) => Some(*max),
            _ => None,
        });
        limits.min().unwrap_or(usize::MAX)
    }

    /// Whether an administrator may delete the work queue.
    pub fn deletes_the_work_queue(&self) -> bool {
        let mut faults = self.faults.iter();
        // A fault aimed at a delay queue hits the work queue if no delay queue exists.
        faults.any(|(_, fault)| matches!(fault, Fault::DeleteQueue(_)))
    }

    /// Whether the run has no faults other than failing tasks.
    pub fn is_fault_free(&self) -> bool {
        let mut planned_tasks = self.senders.iter().flat_map(|sender| &sender.planned_tasks);
        // Publishing to a direct reply-to address can close the connection.
        let has_address = planned_tasks.any(|planned| {
            let reply_to = planned.task.properties.reply_to();
            reply_to.is_some_and(|reply_to| reply_to != RESULTS)
        });
        // On a slow link, a publish can time out and be repeated.
        let is_slow = self.senders.iter().any(|sender| sender.rate.is_some());
        !has_address
            && !is_slow
            && self
                .workers
                .iter()
                .all(|worker| worker.fleet.breaker == BreakerMode::Off)
            && self.faults.is_empty()
            && self.consumer_timeout > Duration::from_secs(1000)
    }
}

fn sender(
    random: &mut Random,
    schedule_kind: ScheduleKind,
    worker: &WorkerPlan,
    audit: &mut Audit,
) -> SenderPlan {
    let waits = random.chance(20);
    let delays = random.chance(15) && !waits;
    // Only `new_task` waits for results.
    let ours = random.chance(80) || waits;
    let count = random.between(Duration::from_micros(1), Duration::from_micros(30));
    let mut last = None;
    let planned_tasks = (0..count.as_micros()).map(|_| {
        let kind = match Kind::pick(random) {
            Kind::Crashes(_) | Kind::Slow if schedule_kind != ScheduleKind::Any => Kind::Succeeds,
            // Without a redelivery limit, the task could crash workers forever.
            Kind::Crashes(_) if worker.max_redeliveries == 0 => Kind::Succeeds,
            kind => kind,
        };
        let origin = match ours {
            // A task with large headers cannot be republished within the consumer timeout on a slow
            // link, or at all once a reply address is added.
            true if random.chance(3) && worker.rate.is_none() && !waits => Origin::Large,
            true => Origin::Ours,
            false => Origin::Foreign,
        };
        let kind = match kind {
            // With no room for a redelivery count, the task could crash workers forever.
            Kind::Crashes(_) if origin == Origin::Large => Kind::Succeeds,
            kind => kind,
        };
        // Another client may publish identical tasks, each of which must run.
        let equal = last.filter(|_| origin == Origin::Foreign && random.chance(30));
        let key = equal.unwrap_or_else(|| audit.add(kind, origin));
        last = Some(key);
        let size = match random.below(10) {
            0 => 2000,
            _ => 10,
        };
        let to = if delays {
            Destination::Delay(Duration::from_millis(1 << random.below(14)))
        } else {
            Destination::Work
        };
        PlannedTask {
            key,
            task: Rc::new(task(random, key, size, origin, waits)),
            to,
        }
    });
    let planned_tasks = planned_tasks.collect();
    SenderPlan {
        mode: *random.pick(&[Mode::AsRoomAllows, Mode::AllAtOnce]),
        window: 1 + random.index(20),
        rate: random.chance(15).then(|| 200 << random.below(6)),
        queue_type: worker.queue_type,
        waits,
        care: {
            // This unused draw preserves the schedules of the regression seeds.
            random.next_u64();
            *random.pick(&[
                Thoroughness::Quick,
                Thoroughness::Quick,
                Thoroughness::Thorough,
            ])
        },
        planned_tasks,
        pause: random.between(Duration::from_micros(1), Duration::from_secs(4)),
    }
}

/// Builds a task as `new_task` or another client would publish it.
pub fn task(random: &mut Random, key: usize, size: usize, origin: Origin, waits: bool) -> Task {
    let mut properties = Properties::persistent();
    if origin != Origin::Foreign {
        let mut rest = [0; 10];
        rest[..8].copy_from_slice(&random.next_u64().to_be_bytes());
        let id = uuid::Builder::from_unix_timestamp_millis(1_700_000_000_000, &rest);
        properties = properties
            .with_id(id.into_uuid().to_string())
            .with_timestamp(1_700_000_000);
    }
    if waits {
        properties = properties
            .with_reply_to(DIRECT_REPLY_TO.to_owned())
            .with_correlation_id(key.to_string());
    }
    // Clones the generator to leave other draws unchanged.
    if origin == Origin::Ours && !waits && random.clone().chance(40) {
        properties = properties
            .with_reply_to(RESULTS.to_owned())
            .with_correlation_id(key.to_string());
    }
    if origin == Origin::Foreign && random.clone().chance(5) {
        // This malformed address causes an internal error in some broker versions.
        properties = properties.with_reply_to(format!("{DIRECT_REPLY_PREFIX}no.address"));
    }
    if origin == Origin::Large {
        let large = "h".repeat(130_000 + random.index(1100));
        properties = properties.with_header("large", large);
    }
    Task {
        body: body(key, size).into(),
        properties,
    }
}

fn worker(random: &mut Random, queue_type: Option<QueueType>, retries: u32) -> WorkerPlan {
    let on_failure = match random.below(8) {
        0 => OnFailure::DeadLetter,
        1 => OnFailure::Drop,
        _ => OnFailure::Retry,
    };
    WorkerPlan {
        slots: 1,
        prefetch: 1,
        prefetch_mode: PrefetchMode::Fixed,
        queue_type,
        on_failure,
        retries,
        backoff: Duration::from_millis(100 << random.below(6)),
        max_redeliveries: *random.pick(&[0, 2, 3, 4, 20]),
        exit_when_empty: random.chance(20),
        rate: random.chance(10).then(|| 500 << random.below(6)),
        is_persistent: false,
        spawn_failure_percent: 0,
        fleet: FleetPlan::default(),
    }
}
