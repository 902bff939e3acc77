//! One simulation run: a world, its actors, the faults and the final checks.

mod checks;
mod coordination;
mod operator;
mod plan;
mod waiting;

use crate::actors::{Sender, WorkerActor};
use crate::audit::Audit;
use crate::fault::{RESULTS, WORK};
use crate::sabotage::Sabotage;
use crate::scenario::{Scenario, ScheduleKind};
use crate::world::{ActorEvent, ActorId, Port, Trace, Turn, World};
use plan::Plan;
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};
use waiting::Waiting;
use wq_broker_model::random::Random;
use wq_broker_model::{Broker, Settings, Time};

/// When all faults are repaired.
const REPAIR_AT: Duration = Duration::from_secs(120);

/// When a dead-letter queue that was full from the start is repaired.
const LATE_REPAIR_AT: Duration = Duration::from_secs(250);

/// The time within which an unblocked task finishes, including its delay and three retries.
const PROGRESS_DEADLINE: Duration = Duration::from_secs(150);

/// When all tasks must be finished. A leaderless queue takes 65 s to nack, and refused
/// dead-lettering is retried after 180 s. Lost confirms can also leave a single worker with many
/// duplicates of tasks that take minutes.
const RUN_DEADLINE: Duration = Duration::from_hours(6);

/// The number of actor events that indicates a livelock.
const MAX_EVENTS: u64 = 400_000;

/// The number of steps, including those internal to the model, that indicates a livelock.
const MAX_STEPS: u64 = 20_000_000;

/// Whether a run records a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record {
    No,
    Yes,
}

/// The result of a run.
pub struct Report {
    pub seed: u64,
    pub violations: Vec<String>,
    pub trace: Vec<String>,
    pub events: u64,
}

/// Runs the schedule of a seed.
pub fn run(seed: u64, sabotage: Option<Sabotage>, record: Record) -> Report {
    let mut random = Random::new(seed);
    let (mut scenario, mut audit) = Scenario::new(&mut random);
    crate::bad_hosts::replace(&mut scenario, &mut audit, seed);
    crate::fleet::extend(&mut scenario, seed);
    crate::steering::extend(&mut scenario, seed);
    crate::held_delays::replace(&mut scenario, seed);
    crate::ordinary::replace(&mut scenario, &mut audit, seed);
    crate::bad_inputs::replace(&mut scenario, &mut audit, seed);
    crate::no_room::replace(&mut scenario, &mut audit, seed);
    let round_trips = crate::distances::draw(&scenario, seed);
    let mut run = Run::new(scenario, audit, random, round_trips, sabotage, record);
    run.run_to_end();
    Report {
        seed,
        violations: run.audit.violations().to_vec(),
        trace: run.world.trace.take(),
        events: run.events,
    }
}

struct Run {
    world: World,
    audit: Audit,
    scenario: Scenario,
    senders: Vec<Sender>,
    workers: Vec<WorkerActor>,
    plans: Vec<Plan>,
    waiting: Waiting,
    /// When the rate lock is free again.
    next_turn: Time,
    events: u64,
    is_repaired: bool,
}

/// How long a client waits for a heartbeat before it drops the connection.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(40);

impl Run {
    fn new(
        scenario: Scenario,
        audit: Audit,
        mut random: Random,
        round_trips: BTreeMap<ActorId, Duration>,
        sabotage: Option<Sabotage>,
        record: Record,
    ) -> Self {
        let settings = Settings {
            default_type: scenario.default_type,
            consumer_timeout: scenario.consumer_timeout,
            ..Settings::new(scenario.series)
        };
        let broker = Broker::new(settings, Random::new(random.next_u64()));
        let trace = match record {
            Record::No => Trace::Off,
            Record::Yes => Trace::On(Vec::new()),
        };
        let epoch = (
            Instant::now(),
            SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000),
        );
        let mut world = World::new(broker, random, trace, epoch);
        world.sabotage = sabotage;
        world
            .trace
            .note(Time::ZERO, || format!("round trips: {round_trips:?}"));
        world.round_trips = round_trips;
        if let Some(percent) = scenario.lost_reply_percent {
            world.control.random = Random::new(world.random.next_u64());
            world.control.has_latency = true;
            world.control.lost_reply_percent = percent;
        }
        world.broker.is_round_robin = scenario.schedule_kind == ScheduleKind::BadHost;
        world.trace.note(Time::ZERO, || format!("{scenario:#?}"));
        if let Some(kind) = scenario.existing {
            let typed = match kind {
                wq_broker_model::declaration::Kind::Classic => None,
                wq_broker_model::declaration::Kind::Quorum => Some("quorum"),
            };
            let arguments = crate::actors::typed(typed);
            world.broker.create_queue(WORK, kind, arguments);
        }
        let results = wq_broker_model::declaration::Kind::Classic;
        world
            .broker
            .create_queue(RESULTS, results, crate::actors::typed(Some("classic")));
        let senders: Vec<Sender> = scenario
            .senders
            .iter()
            .enumerate()
            .map(|(actor, plan)| Sender::new(plan.clone(), actor, WORK, &mut world))
            .collect();
        let workers = scenario
            .workers
            .iter()
            .enumerate()
            .map(|(index, plan)| {
                let actor = senders.len() + index;
                WorkerActor::new(plan.clone(), (actor, 0), WORK, &mut world)
            })
            .collect();
        let mut run = Self {
            world,
            audit,
            senders,
            workers,
            plans: Vec::new(),
            waiting: Waiting::default(),
            next_turn: Time::ZERO,
            scenario,
            events: 0,
            is_repaired: false,
        };
        for (at, fault) in run.scenario.faults.clone() {
            run.plan(at, Plan::Fault(fault));
        }
        let repair_at = match run.scenario.schedule_kind {
            ScheduleKind::DeadLettersRefused => LATE_REPAIR_AT,
            ScheduleKind::Any if run.scenario.is_fault_free() => Duration::ZERO,
            ScheduleKind::Any => REPAIR_AT,
            ScheduleKind::BadHost | ScheduleKind::BadInputs | ScheduleKind::Ordinary => {
                Duration::ZERO
            }
        };
        run.plan_resizes();
        run.plan(repair_at, Plan::RepairAll);
        run
    }

    fn plan(&mut self, at: Time, plan: Plan) {
        self.plans.push(plan);
        self.world.fault_at(at, self.plans.len() - 1);
    }

    fn run_to_end(&mut self) {
        let mut steps = 0;
        while let Some(turn) = self.world.step() {
            // Internal steps grow with the queue length, and those of observers with the time.
            self.events += match &turn {
                Turn::Nothing => 0,
                Turn::Fault(_) => 1,
                Turn::Actor(port, _) => u64::from(port.actor < self.scenario.waiter()),
            };
            steps += 1;
            if self.world.now > RUN_DEADLINE || self.events > MAX_EVENTS || steps > MAX_STEPS {
                break;
            }
            match turn {
                Turn::Nothing => continue,
                Turn::Fault(number) => self.handle(number),
                Turn::Actor(port, event) => self.turn(port, event),
            }
            self.serve_requests();
            self.update_waiters();
            if self.is_over() {
                break;
            }
        }
        self.close();
    }

    fn turn(&mut self, port: Port, event: ActorEvent) {
        if port.actor >= self.scenario.waiter() {
            return self.waiter_turn(port, event);
        }
        let world = &mut self.world;
        let audit = &mut self.audit;
        if let Some(sender) = self.senders.get_mut(port.actor) {
            sender.handle(world, audit, event);
            return;
        }
        let index = port.actor - self.senders.len();
        let worker = &mut self.workers[index];
        if worker.generation() != port.generation {
            return;
        }
        let was = worker.state.clone();
        worker.handle(world, audit, port.role, event);
        self.restart_if_exited(port.actor, &was);
    }
}
