//! A model `worker`: the worker's core, its publishing core, its commands.

mod acting;
mod settings;

use super::consuming::Consuming;
use super::publishing::{Output, Publishing, Results, unknown};
use super::sender::type_name;
use crate::fleet::FleetPlan;
use crate::ledger::{Ledger, key};
use crate::sabotage::Sabotage;
use crate::world::{ActorId, Happening, Line, Mark, Port, Rest, Wakes, World};
use settings::{config, settings};
use std::collections::BTreeMap;
use std::time::Duration;
use work_queue::control::WorkerStatus;
use work_queue::publisher::core::Sent;
use work_queue::queues::{Cancellation, QueueType};
use work_queue::worker::core::{
    Action, Event, ExitStatus, HoldCause, Input, Moment, OnFailure, Outcome, PrefetchMode,
    PublishOutcome, TaskEvent, Worker,
};

/// What a worker is started with.
#[derive(Clone, Debug)]
pub struct WorkerPlan {
    pub slots: usize,
    /// 0: unlimited.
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
    pub reads_lines: bool,
    /// In how many of a hundred cases a command cannot be started because something is lacking.
    pub scarcity: u64,
    pub fleet: FleetPlan,
}

impl WorkerPlan {
    /// The same with `--prefetch auto`.
    pub fn with_auto_prefetch(self) -> Self {
        Self {
            prefetch: u16::try_from(self.slots).unwrap_or(1),
            prefetch_mode: PrefetchMode::Auto,
            ..self
        }
    }
}

/// A model `worker`.
pub struct WorkerActor {
    core: Worker,
    publishing: Publishing,
    consuming: Consuming,
    port: Port,
    plan: WorkerPlan,
    runs: BTreeMap<usize, Run>,
    /// All commands were told to end.
    is_signalled: bool,
    run: u64,
    pub life: Life,
    host: Host,
    wakes: Wakes,
    /// Peer checks and permit requests that the run has not served yet.
    requests: Vec<Action>,
    /// A permit is being handled and no task has used it.
    has_permit: bool,
}

/// How a worker stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Life {
    Runs,
    /// A task has killed it.
    Crashed,
    /// It has ended, and why.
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
    /// None: it kills its worker.
    outcome: Option<Outcome>,
}

impl WorkerActor {
    pub fn new(
        plan: WorkerPlan,
        (actor, life): (ActorId, u32),
        queue: &str,
        world: &mut World,
    ) -> Self {
        let port = |line| Port { actor, life, line };
        let settings = settings(&plan, queue);
        let moment = moment(world);
        let work_type = plan.queue_type.map(type_name);
        let publishing = Publishing::new(
            config(&plan, queue),
            (port(Line::Publishing), plan.rate),
            Results::Unwanted,
            world,
        );
        let consuming = Consuming::new(port(Line::Consuming), queue, work_type);
        world.happen(world.now, port(Line::Consuming), Happening::Starts);
        Self {
            core: Worker::new(settings, moment),
            publishing,
            consuming,
            port: port(Line::Consuming),
            plan,
            runs: BTreeMap::new(),
            is_signalled: false,
            run: 0,
            life: Life::Runs,
            host: Host::Free,
            wakes: Wakes::default(),
            requests: Vec::new(),
            has_permit: false,
        }
    }

    pub fn life_number(&self) -> u32 {
        self.port.life
    }

    pub fn plan(&self) -> &WorkerPlan {
        &self.plan
    }

    pub fn status(&self, world: &World) -> WorkerStatus {
        self.core.status(world.instant())
    }

    pub fn take_requests(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.requests)
    }

    /// Passes an input from a peer or an operator to the core.
    pub fn steer(&mut self, world: &mut World, ledger: &mut Ledger, input: Input) {
        self.has_permit = matches!(input, Input::Permit { expires } if expires >= world.instant());
        self.tell(world, input);
        self.go_on(world, ledger);
        self.has_permit = false;
    }

    pub fn signal(&mut self, world: &mut World, ledger: &mut Ledger) {
        self.tell(world, Input::Signal);
        self.go_on(world, ledger);
    }

    /// The host is busy from now on, or not any more.
    pub fn set_host(&mut self, world: &mut World, ledger: &mut Ledger, host: Host) {
        if self.life == Life::Runs {
            self.host = host;
            let input = match host {
                Host::Busy => Input::Hold(HoldCause::HostBusy, "busy".to_owned()),
                Host::Free => Input::Release(HoldCause::HostBusy),
            };
            self.tell(world, input);
            self.go_on(world, ledger);
        }
    }

    /// Users have cancelled tasks.
    pub fn hear_of_cancelled(
        &mut self,
        world: &mut World,
        ledger: &mut Ledger,
        cancellation: &Cancellation,
    ) {
        if self.life == Life::Runs {
            self.tell(world, Input::Cancelled(cancellation.clone()));
            self.go_on(world, ledger);
        }
    }

    /// The process is killed.
    pub fn kill(&mut self, world: &mut World, ledger: &mut Ledger) {
        self.consuming.end(world, Rest::Some);
        self.publishing.end(world, Rest::Some);
        for (slot, _) in std::mem::take(&mut self.runs) {
            ledger.ended(self.port.actor, slot, None);
        }
    }

    pub fn happen(
        &mut self,
        world: &mut World,
        ledger: &mut Ledger,
        line: Line,
        happening: Happening,
    ) {
        if self.life != Life::Runs {
            return;
        }
        match (line, happening) {
            (Line::Publishing, happening) => self.publishing.happen(world, happening),
            (Line::Consuming, Happening::Ended { slot, run }) => {
                self.ended(world, ledger, slot, run);
            }
            (Line::Consuming, happening) => {
                let input = self.consuming.happen(world, happening);
                if let Some(Input::Delivery(job, _)) = &input {
                    let serial = self.consuming.serial(&job.task);
                    world.mark(self.port, key(&job.task).map(Mark::Came));
                    ledger.delivered(&job.task, serial);
                }
                self.tell(world, input.unwrap_or(Input::Time));
            }
        }
        self.go_on(world, ledger);
    }

    /// Does what the cores want, until both wait.
    fn go_on(&mut self, world: &mut World, ledger: &mut Ledger) {
        while self.life == Life::Runs {
            let mut acted = false;
            while let Some(action) = self.core.poll() {
                acted = true;
                self.act(world, ledger, action);
                if self.life != Life::Runs {
                    return;
                }
            }
            for output in self.publishing.drive(world) {
                acted = true;
                self.take(world, ledger, output);
            }
            if !acted {
                break;
            }
        }
        let wakes = self.core.wakes_at().map(|at| world.time_of(at));
        let deadline = self.consuming.deadline();
        if let Some(at) = [wakes, deadline].into_iter().flatten().min() {
            self.wakes.wake_at(world, self.port, at);
        }
    }

    fn ended(&mut self, world: &mut World, ledger: &mut Ledger, slot: usize, number: u64) {
        if self.runs.get(&slot).is_none_or(|run| run.number != number) {
            return;
        }
        let Some(run) = self.runs.remove(&slot) else {
            return;
        };
        let Some(mut outcome) = run.outcome else {
            // It takes its worker with it.
            ledger.ended(self.port.actor, slot, None);
            self.kill(world, ledger);
            self.life = Life::Crashed;
            return;
        };
        ledger.ended(self.port.actor, slot, Some(&outcome));
        world.mark(self.port, Some(Mark::Ended));
        world.trace.note(world.now, || {
            format!(
                "{:?} slot {slot}: task {:?} ended: {:?}",
                self.port, run.key, outcome.status
            )
        });
        if world.sabotage == Some(Sabotage::TakesFailureForSuccess) {
            outcome.status = ExitStatus::Exit(0);
        }
        // As on the belt: where there is a next task, the slot mostly begins it before the core knows.
        let next = self.core.next_tasks().next().cloned();
        if let Some(job) = next.filter(|_| !outcome.status.leaves_open() && number % 4 != 0) {
            self.tell(world, Input::FinishedAndContinued(slot, outcome));
            self.start(world, ledger, slot, &job);
            return self.tell(world, Input::Time);
        }
        self.tell(world, Input::Finished(slot, outcome));
    }

    fn tell(&mut self, world: &World, input: Input) {
        self.core.handle(moment(world), input);
    }

    fn take(&mut self, world: &mut World, ledger: &mut Ledger, output: Output) {
        let (number, verdict) = match output {
            Output::Confirmed { number, queue } => (number, PublishOutcome::Confirmed(queue)),
            Output::Refused { number, fault, .. } => (number, PublishOutcome::Refused(fault)),
            Output::Withdrawn { number, sent } => match sent {
                Sent::No => (number, PublishOutcome::Withdrawn),
                Sent::Perhaps => (number, PublishOutcome::Undecided(unknown())),
            },
            Output::Result(_) => return,
            Output::GaveUp(fault) => {
                return ledger.wrong(format!("the publisher of a worker gave up: {fault}"));
            }
        };
        match world.sabotage {
            Some(Sabotage::LosesVerdicts) if world.random.chance(10) => return,
            Some(Sabotage::AcksBeforeConfirm) => return,
            _ => {}
        }
        ledger.verdict(self.port.actor, self.port.life, number);
        self.tell(world, Input::PublishOutcome(number, verdict));
    }

    fn report(&mut self, world: &mut World, ledger: &mut Ledger, event: Event) {
        world.trace.note(world.now, || {
            format!("{:?} reports {event:.200?}", self.port)
        });
        match event {
            Event::Task(_, TaskEvent::Received) if self.plan.fleet.start_interval.is_some() => {
                if !self.has_permit {
                    ledger.wrong(format!("{:?} starts a task without a permit", self.port));
                }
                self.has_permit = false;
            }
            Event::Task(of, TaskEvent::Skipped) => ledger.skipped(&of.task),
            Event::Task(of, TaskEvent::Dropped) => ledger.dropped(&of.task),
            Event::Task(of, TaskEvent::Cancelled) => ledger.cancelled(&of.task),
            _ => {}
        }
    }
}

fn moment(world: &World) -> Moment {
    Moment {
        instant: world.instant(),
        wall: world.wall(),
    }
}
