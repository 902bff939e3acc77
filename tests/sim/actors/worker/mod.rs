//! A simulated `worker`: the cores of the worker, its publisher and its fleet, and simulated commands.

mod actions;
mod settings;
mod steering;
mod threads;

use super::consuming::Consuming;
use super::publishing::{Output, Publishing, Results, unknown};
use crate::audit::{Audit, key};
use crate::fleet::FleetPlan;
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, ActorId, DispatchEvent, InFlight, Port, Role, Wakes, World};
pub use settings::settings;
use settings::{config, fleet_settings};
use std::collections::BTreeMap;
use std::time::Duration;
use steering::Obligations;
use threads::Threads;
use wq_base::milliseconds;
use wq_consumer::core::{
    HoldCause, Input, Occupation, OnFailure, PrefetchMode, PublishOutcome, Worker, WorkerAction,
    watcher_id,
};
use wq_consumer::fleet::core::{Fleet, Notice};
use wq_observer::requests::Distance;
use wq_queue::publisher::core::Sent;
use wq_queue::queues::QueueType;
use wq_slots::{ExitStatus, Moment, Outcome};

/// A worker's settings.
#[derive(Clone, Debug)]
pub struct WorkerPlan {
    pub slots: usize,
    /// The prefetch count; 0 is unlimited.
    pub prefetch: u16,
    pub prefetch_mode: PrefetchMode,
    pub queue_type: Option<QueueType>,
    pub on_failure: OnFailure,
    pub retries: u32,
    pub backoff: Duration,
    pub max_redeliveries: u32,
    pub exit_when_empty: bool,
    pub rate: Option<u64>,
    /// The command is persistent, so its tasks are very short.
    pub is_persistent: bool,
    /// The percentage of command starts that fail for lack of resources.
    pub spawn_failure_percent: u64,
    pub fleet: FleetPlan,
}

impl WorkerPlan {
    /// Returns the plan of a worker with a fixed prefetch count, which meets no fault of its own and retries nothing.
    pub fn plain(slots: usize, prefetch: u16) -> Self {
        Self {
            slots,
            prefetch,
            prefetch_mode: PrefetchMode::Fixed,
            queue_type: Some(QueueType::Classic),
            on_failure: OnFailure::Drop,
            retries: 0,
            backoff: Duration::from_millis(1),
            max_redeliveries: 20,
            exit_when_empty: false,
            rate: None,
            is_persistent: false,
            spawn_failure_percent: 0,
            fleet: FleetPlan::default(),
        }
    }

    /// Returns this plan with `--prefetch auto`.
    pub fn with_auto_prefetch(self) -> Self {
        Self {
            prefetch: u16::try_from(self.slots).unwrap_or(1),
            prefetch_mode: PrefetchMode::Auto,
            ..self
        }
    }
}

/// A simulated `worker`.
pub struct WorkerActor {
    core: Worker,
    publishing: Publishing,
    consuming: Consuming,
    fleet: Fleet,
    threads: Threads,
    obligations: Obligations,
    deliveries: u64,
    port: Port,
    plan: WorkerPlan,
    runs: BTreeMap<usize, Run>,
    /// All commands were sent a stop signal.
    is_signalled: bool,
    run: u64,
    pub state: ProcessState,
    host: Host,
    wakes: Wakes,
    /// Peer checks and permit requests that the run has not served yet.
    requests: Vec<WorkerAction>,
    /// A permit is being handled and no task has used it.
    has_permit: bool,
    watching: Option<Occupation>,
    started_at: Duration,
    /// When the persistent command of each slot has loaded.
    loaded_at: BTreeMap<usize, Duration>,
}

/// The state of a worker process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProcessState {
    Running,
    /// The worker was killed by a task or a fault.
    Crashed,
    /// The worker exited, with this stop reason and error.
    Ended(&'static str, Option<String>),
}

/// Whether the host has room for tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    Busy,
    Free,
}

struct Run {
    number: u64,
    key: Option<usize>,
    /// `None` if the command crashes its worker.
    outcome: Option<Outcome>,
}

impl WorkerActor {
    pub fn new(
        plan: WorkerPlan,
        (actor, generation): (ActorId, u32),
        queue: &str,
        world: &mut World,
    ) -> Self {
        let port = |role| Port {
            actor,
            generation,
            role,
        };
        let started = milliseconds(world.now);
        let watcher = plan
            .fleet
            .until_done
            .then(|| watcher_id(started, world.control.random.next_u64()));
        let settings = settings(&plan, format!("{actor}.{generation}"), queue, watcher);
        let moment = moment(world);
        let config = config(&plan, queue, world.broker_version());
        let consuming = Consuming::new(port(Role::Consuming), config.work.clone());
        let publishing = Publishing::new(
            config,
            (port(Role::Publishing), plan.rate),
            Results::Unwanted,
            world,
        );
        world.notify(world.now, port(Role::Consuming), ActorEvent::Starts);
        Self {
            core: Worker::new(settings, moment),
            publishing,
            consuming,
            fleet: Fleet::new(fleet_settings(actor), world.instant()),
            threads: Threads::new(port(Role::Consuming)),
            obligations: Obligations::default(),
            deliveries: 0,
            port: port(Role::Consuming),
            plan,
            runs: BTreeMap::new(),
            is_signalled: false,
            run: 0,
            state: ProcessState::Running,
            host: Host::Free,
            wakes: Wakes::default(),
            requests: Vec::new(),
            has_permit: false,
            watching: None,
            started_at: world.now,
            loaded_at: BTreeMap::new(),
        }
    }

    pub fn generation(&self) -> u32 {
        self.port.generation
    }

    pub fn plan(&self) -> &WorkerPlan {
        &self.plan
    }

    pub fn port(&self) -> Port {
        self.port
    }

    /// The worker's ID as a watcher and its occupation, while it watches for the end of the job.
    pub fn watching(&self) -> Option<(u64, Occupation)> {
        self.core
            .watcher_id()
            .zip(self.watching)
            .filter(|_| self.state == ProcessState::Running)
    }

    pub fn take_requests(&mut self) -> Vec<WorkerAction> {
        std::mem::take(&mut self.requests)
    }

    /// Starts the slot's persistent command if necessary. Returns when it can begin a task.
    pub fn load(&mut self, slot: usize, now: Duration) -> Duration {
        let load_time = self.plan.fleet.load_time.unwrap_or_default();
        now.max(*self.loaded_at.entry(slot).or_insert(now + load_time))
    }

    /// Passes an input from a peer check or the rate limit to the core.
    pub fn steer(&mut self, world: &mut World, audit: &mut Audit, input: Input) {
        self.has_permit = matches!(input, Input::Permit { expires } if expires >= world.instant());
        self.feed(world, input);
        self.drive(world, audit);
        self.has_permit = false;
    }

    pub fn signal(&mut self, world: &mut World, audit: &mut Audit) {
        self.feed(world, Input::Signal);
        self.drive(world, audit);
    }

    /// Marks the host as busy or free.
    pub fn set_host(&mut self, world: &mut World, audit: &mut Audit, host: Host) {
        if self.state == ProcessState::Running {
            self.host = host;
            let input = match host {
                Host::Busy => Input::Hold(HoldCause::HostBusy, "busy".to_owned()),
                Host::Free => Input::EndHold(HoldCause::HostBusy),
            };
            self.feed(world, input);
            self.drive(world, audit);
        }
    }

    /// Kills the worker and its commands.
    pub fn kill(&mut self, world: &mut World, audit: &mut Audit, in_flight: InFlight) {
        self.consuming.end(world, in_flight);
        self.publishing.end(world, in_flight);
        for (slot, _) in std::mem::take(&mut self.runs) {
            audit.ended(self.port.actor, slot, None);
        }
    }

    pub fn handle(&mut self, world: &mut World, audit: &mut Audit, role: Role, event: ActorEvent) {
        if self.state != ProcessState::Running {
            return;
        }
        match (role, event) {
            (Role::Publishing, event) => self.publishing.handle(world, event),
            (Role::Consuming, ActorEvent::Ended { slot, run }) => {
                self.ended(world, audit, slot, run);
            }
            (Role::Consuming, ActorEvent::Control(event)) => self.on_control(world, audit, *event),
            (Role::Consuming, event) => {
                let input = self.consuming.handle(world, event);
                self.on_connection_input(world, audit, input.unwrap_or(Input::Time));
            }
        }
        self.drive(world, audit);
    }

    fn on_connection_input(&mut self, world: &mut World, audit: &mut Audit, input: Input) {
        match &input {
            Input::Delivery(job, _) => {
                let serial = self.consuming.serial(&job.task);
                world.mark(self.port, key(&job.task).map(DispatchEvent::Delivered));
                audit.delivered(&job.task, serial);
                self.deliveries += 1;
                self.feed(world, input);
            }
            Input::Connected => {
                if !self.core.has_consumed() && !world.delay_queues().is_empty() {
                    self.feed(world, Input::HasDelayQueues);
                }
                self.feed(world, input);
                self.feed(
                    world,
                    Input::Distance(Distance {
                        round_trip: world.round_trip(self.port.actor),
                        connect_time: world.handshake_time(self.port.actor),
                    }),
                );
                if self.core.has_seen_outage() {
                    let delays = world.delay_queues().into_iter().map(milliseconds);
                    self.feed(world, Input::Indexed(delays.collect()));
                }
            }
            Input::Opened { .. } => {
                self.feed(world, input);
                self.join_fleet(world, audit);
                self.consume(world, audit);
            }
            Input::ConnectionLost(_) => {
                self.feed(world, input);
                self.leave_fleet(world, audit);
            }
            _ => {
                self.feed(world, input);
                self.notify_fleet(world, audit, Notice::Time);
            }
        }
    }

    /// Executes the actions of all cores until none has any.
    fn drive(&mut self, world: &mut World, audit: &mut Audit) {
        while self.state == ProcessState::Running {
            self.execute_fleet_actions(world, audit);
            let mut acted = false;
            while let Some(action) = self.core.poll() {
                acted = true;
                self.act(world, audit, action);
                if self.state != ProcessState::Running {
                    return;
                }
            }
            for output in self.publishing.drive(world) {
                acted = true;
                self.take(world, audit, output);
            }
            if !acted {
                break;
            }
        }
        let wakes = [self.core.wakes_at(), self.fleet.wakes_at()];
        let wakes = wakes
            .into_iter()
            .flatten()
            .min()
            .map(|at| world.time_of(at));
        let deadline = self.consuming.deadline();
        if let Some(at) = [wakes, deadline].into_iter().flatten().min() {
            self.wakes.wake_at(world, self.port, at);
        }
    }

    fn ended(&mut self, world: &mut World, audit: &mut Audit, slot: usize, number: u64) {
        if self.runs.get(&slot).is_none_or(|run| run.number != number) {
            return;
        }
        let Some(run) = self.runs.remove(&slot) else {
            return;
        };
        let Some(mut outcome) = run.outcome else {
            // The command crashes its worker.
            audit.ended(self.port.actor, slot, None);
            self.kill(world, audit, InFlight::Sent);
            self.state = ProcessState::Crashed;
            return;
        };
        audit.ended(self.port.actor, slot, Some(&outcome));
        world.mark(self.port, Some(DispatchEvent::Ended));
        world.trace.note(world.now, || {
            format!(
                "{:?} slot {slot}: task {:?} ended: {:?}",
                self.port, run.key, outcome.status
            )
        });
        if world.sabotage == Some(Sabotage::TreatsFailureAsSuccess) {
            outcome.status = ExitStatus::Exit(0);
        }
        // As with the real ready queue, a slot usually starts its next task before the core knows.
        let next = self.core.next_tasks().next().cloned();
        if let Some(job) = next.filter(|_| !outcome.may_stop_worker() && !number.is_multiple_of(4))
        {
            self.feed(world, Input::FinishedAndContinued(slot, outcome));
            self.start(world, audit, slot, &job);
            return self.feed(world, Input::Time);
        }
        self.feed(world, Input::Finished(slot, outcome));
    }

    fn feed(&mut self, world: &World, input: Input) {
        self.core.handle(moment(world), input);
    }

    fn take(&mut self, world: &mut World, audit: &mut Audit, output: Output) {
        let (number, outcome) = match output {
            Output::Confirmed { number, queue } => (number, PublishOutcome::Confirmed(queue)),
            Output::Refused { number, fault, .. } => (number, PublishOutcome::Refused(fault)),
            Output::Withdrawn { number, sent } => match sent {
                Sent::No => (number, PublishOutcome::Withdrawn),
                Sent::Perhaps => (number, PublishOutcome::Undecided(unknown())),
            },
            Output::Result(_) => return,
            Output::GaveUp(fault) => {
                return audit.violation(format!("the publisher of a worker gave up: {fault}"));
            }
        };
        match world.sabotage {
            Some(Sabotage::LosesPublishOutcomes) if world.random.chance(10) => return,
            Some(Sabotage::AcksBeforeConfirm) => return,
            _ => {}
        }
        audit.publish_outcome(self.port.actor, self.port.generation, number);
        self.feed(world, Input::PublishOutcome(number, outcome));
    }
}

fn moment(world: &World) -> Moment {
    Moment {
        instant: world.instant(),
        wall: world.wall(),
    }
}
