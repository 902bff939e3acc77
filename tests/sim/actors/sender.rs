//! A simulated `new_task` that publishes a list of tasks in order.

use super::publishing::{Output, Publishing, Results};
use crate::audit::{Audit, Origin, Sent};
use crate::fault::{RESULTS, SAFE_BODY_SIZE};
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, ActorId, InFlight, Port, Role, Wakes, World};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;
use wq_queue::publisher::core::{Config, DeclaredBy, Scope, Size};
use wq_queue::queues::{Declare, DefaultType, Destination, QueueType, Thoroughness, WorkQueue};
use wq_queue::task::Task;

/// How tasks are submitted to the publisher core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Whenever the core has room, as when reading a file.
    AsRoomAllows,
    /// Without waiting for room.
    AllAtOnce,
}

/// A task to be sent.
#[derive(Clone, Debug)]
pub struct PlannedTask {
    /// The task's key in the audit.
    pub key: usize,
    pub task: Rc<Task>,
    pub to: Destination,
}

/// A sender's settings and tasks.
#[derive(Clone, Debug)]
pub struct SenderPlan {
    pub mode: Mode,
    pub window: usize,
    pub rate: Option<u64>,
    pub queue_type: Option<QueueType>,
    pub waits: bool,
    pub care: Thoroughness,
    pub planned_tasks: Vec<PlannedTask>,
    /// The pause between two tasks.
    pub pause: Duration,
}

/// A simulated `new_task`.
pub struct Sender {
    publishing: Publishing,
    plan: SenderPlan,
    port: Port,
    left: VecDeque<PlannedTask>,
    next_number: u64,
    /// Submitted tasks that await a publish outcome, by message number.
    open: BTreeMap<u64, PlannedTask>,
    next_at: Duration,
    wakes: Wakes,
    /// The sender has exited.
    pub is_over: bool,
}

impl Sender {
    pub fn new(plan: SenderPlan, actor: ActorId, queue: &str, world: &mut World) -> Self {
        let port = Port {
            actor,
            generation: 0,
            role: Role::Publishing,
        };
        let config = config(&plan, queue);
        let results = if plan.waits {
            Results::Wanted
        } else {
            Results::Unwanted
        };
        let mut publishing = Publishing::new(config, (port, plan.rate), results, world);
        for planned in &plan.planned_tasks {
            publishing.core.prepare(&planned.to);
        }
        world.notify(world.now, port, ActorEvent::Starts);
        Self {
            publishing,
            port,
            left: plan.planned_tasks.iter().cloned().collect(),
            plan,
            next_number: 0,
            open: BTreeMap::new(),
            next_at: Duration::ZERO,
            wakes: Wakes::default(),
            is_over: false,
        }
    }

    pub fn handle(&mut self, world: &mut World, audit: &mut Audit, event: ActorEvent) {
        if self.is_over {
            return;
        }
        self.publishing.handle(world, event);
        loop {
            let mut changed = self.drive(world, audit);
            changed |= self.feed(world);
            // Checking for room may have queued a request to the broker.
            changed |= self.drive(world, audit);
            if !changed || self.is_over {
                break;
            }
        }
        if self.left.is_empty() && self.open.is_empty() && !self.is_over {
            self.end(world);
        }
    }

    /// Drives the core and returns whether it produced any output.
    fn drive(&mut self, world: &mut World, audit: &mut Audit) -> bool {
        let outputs = self.publishing.drive(world);
        let decided = !outputs.is_empty();
        for output in outputs {
            self.take(world, audit, output);
        }
        decided
    }

    /// Submits the tasks that are due and fit. Returns whether there were any.
    fn feed(&mut self, world: &mut World) -> bool {
        let mut fed = false;
        while let Some(planned) = self.left.front() {
            if self.next_at > world.now {
                self.wakes.wake_at(world, self.port, self.next_at);
                break;
            }
            let now = world.instant();
            if self.plan.mode == Mode::AsRoomAllows
                && !self.publishing.core.has_room(&planned.to, now)
            {
                break;
            }
            let Some(planned) = self.left.pop_front() else {
                break;
            };
            self.next_number += 1;
            self.next_at = world.now + self.plan.pause;
            let to = planned.to.clone();
            let task = Rc::clone(&planned.task);
            self.open.insert(self.next_number, planned);
            self.publishing.send(world, self.next_number, to, task);
            fed = true;
        }
        fed
    }

    fn take(&mut self, world: &mut World, audit: &mut Audit, output: Output) {
        match output {
            Output::Confirmed { number, .. } => {
                self.publish_outcome(world, audit, number, Sent::Confirmed);
            }
            Output::Refused {
                number,
                scope,
                fault,
            } => {
                world
                    .trace
                    .note(world.now, || format!("refused {number}: {fault}"));
                let is_valid = |planned: &PlannedTask| {
                    let task = &planned.task;
                    task.body.len() <= SAFE_BODY_SIZE
                        && task.properties.reply_to().is_none_or(|to| to == RESULTS)
                        && audit.origin(planned.key) != Origin::Large
                };
                if scope == Scope::Message && self.open.get(&number).is_some_and(is_valid) {
                    audit.violation(format!("message {number} is refused: {fault}"));
                }
                let sent = match scope {
                    Scope::Message => Sent::Refused,
                    Scope::Destination => Sent::Unsent,
                };
                self.publish_outcome(world, audit, number, sent);
            }
            Output::Withdrawn { number, .. } => {
                audit.violation(format!("message {number} of a sender was withdrawn"));
            }
            Output::Result(result) => self.result(world, audit, &result),
            Output::GaveUp(fault) => {
                world
                    .trace
                    .note(world.now, || format!("{:?} gives up: {fault}", self.port));
                for (number, ..) in self.publishing.core.take_unfinished() {
                    self.publish_outcome(world, audit, number, Sent::Unsent);
                }
                for planned in self.left.drain(..) {
                    audit.sent(planned.key, Sent::Never, world.now);
                }
                self.end(world);
            }
        }
    }

    fn publish_outcome(&mut self, world: &mut World, audit: &mut Audit, number: u64, sent: Sent) {
        if world.sabotage == Some(Sabotage::LosesPublishOutcomes) && world.random.chance(10) {
            return;
        }
        match self.open.remove(&number) {
            Some(planned) => audit.sent(planned.key, sent, world.now),
            None => audit.violation(format!("message {number} of a sender has two outcomes")),
        }
    }

    fn result(&mut self, world: &mut World, audit: &mut Audit, result: &Task) {
        let id = result.properties.correlation_id();
        let key = id.and_then(|id| id.parse().ok());
        let Some(key) = key else {
            return audit.violation("a result without its task".to_owned());
        };
        audit.answered(key, result);
        let number = self.open.iter().find(|(_, planned)| planned.key == key);
        if let Some((number, _)) = number {
            let number = *number;
            self.publishing.answered(world, number);
        }
    }

    fn end(&mut self, world: &mut World) {
        // A sender that waits for results stays connected until the run ends.
        if !self.plan.waits {
            self.publishing.end(world, InFlight::All);
        }
        self.is_over = !self.plan.waits;
    }

    /// Whether every task has a publish outcome.
    pub fn is_done(&self) -> bool {
        self.left.is_empty() && self.open.is_empty()
    }

    /// Describes the tasks without a publish outcome, for failure reports.
    pub fn unfinished(&self) -> String {
        let open: Vec<usize> = self.open.values().map(|planned| planned.key).collect();
        format!(
            "{} not submitted, without an outcome: {open:?}",
            self.left.len()
        )
    }
}

fn config(plan: &SenderPlan, queue: &str) -> Config {
    Config {
        work: work_queue(queue, plan.queue_type),
        declared_by: DeclaredBy::Publisher(plan.care),
        queue_type: plan.queue_type.unwrap_or(QueueType::Classic),
        window: Size {
            messages: plan.window,
            bytes: 8 << 20,
        },
        confirm_timeout: None,
        retry_for: None,
        keep_channel: Duration::from_secs(if plan.waits { 60 } else { 0 }),
    }
}

/// The work queue as both commands declare it.
pub fn work_queue(name: &str, queue_type: Option<QueueType>) -> WorkQueue {
    WorkQueue {
        name: name.parse().unwrap(),
        queue_type,
        default_type: DefaultType::Safe,
        max_priority: None,
        declare: Declare::Yes,
    }
}
