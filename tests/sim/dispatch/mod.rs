//! Fair dispatch and `--prefetch auto` without faults. Latency and run times are fixed, so the
//! ideal duration can be computed.

mod tests;

use crate::actors::{Kind, Mode, PlannedTask, Sender, SenderPlan, WorkerActor, WorkerPlan};
use crate::audit::{Audit, Origin, body};
use crate::fault::WORK;
use crate::world::{DispatchEvent, Trace, Turn, World};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::rc::Rc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use wq_broker_model::random::Random;
use wq_broker_model::{Broker, Series, Settings};
use wq_queue::queues::{Destination, QueueType, Thoroughness};
use wq_queue::task::{TaskOptions, Template};

const MS: Duration = Duration::from_millis(1);

/// When the first worker starts. All tasks are queued by then.
const START: Duration = Duration::from_secs(60);

/// The workers of a run.
struct Workers {
    count: usize,
    plan: WorkerPlan,
    /// The delay between the start of the first worker and that of the others.
    others_delay: Duration,
}

impl Workers {
    fn auto(count: usize, slots: usize) -> Self {
        let mut workers = Self::fixed(count, slots, 0);
        workers.plan = workers.plan.with_auto_prefetch();
        workers
    }

    fn fixed(count: usize, slots: usize, prefetch: u16) -> Self {
        Self {
            count,
            plan: WorkerPlan::plain(slots, prefetch),
            others_delay: Duration::ZERO,
        }
    }
}

/// When and on which worker a task started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Start {
    task: usize,
    at: Duration,
    worker: usize,
}

/// How the tasks of a run were distributed.
#[derive(Default)]
struct Dispatch {
    starts: Vec<Start>,
    took: Duration,
    /// The longest time that a task waited in one worker while another one had a free slot.
    unfair: Duration,
    released: usize,
    /// How many consumers were started.
    consumers: usize,
}

impl Dispatch {
    /// Runs one task for each duration in `runs`, with a one-way network delay of `latency`.
    fn run(workers: Workers, latency: Duration, runs: Vec<Duration>) -> Self {
        let Workers {
            count,
            plan,
            others_delay,
        } = workers;
        let broker = Broker::new(Settings::new(Series::V4_3), Random::new(1));
        let epoch = (Instant::now(), UNIX_EPOCH);
        let world = &mut World::new(broker, Random::new(1), Trace::Off, epoch);
        world.fixed_latency = Some(latency);
        let tasks = runs.len();
        let audit = &mut Audit::new(0);
        let mut sender = Sender::new(sending(runs, audit), count, WORK, world);
        world.fault_at(START, 0);
        (1..count).for_each(|actor| world.fault_at(START + others_delay, actor));
        let mut workers = Vec::new();
        while let Some(turn) = world.step().filter(|_| world.now < 60 * START) {
            match turn {
                Turn::Fault(actor) => {
                    workers.push(WorkerActor::new(plan.clone(), (actor, 0), WORK, world));
                }
                Turn::Actor(port, what) if port.actor == count => {
                    sender.handle(world, audit, what);
                }
                Turn::Actor(port, what) => {
                    workers[port.actor].handle(world, audit, port.role, what);
                }
                Turn::Nothing => {}
            }
        }
        let dispatch = Self::of(world, plan.slots);
        assert_eq!(audit.violations(), [""; 0]);
        assert_eq!(dispatch.starts.len(), tasks, "each runs once");
        assert_eq!(world.broker.unsettled() + world.broker.stored(WORK), 0);
        dispatch
    }

    fn of(world: &World, slots: usize) -> Self {
        let mut dispatch = Self::default();
        let mut delivered = BTreeMap::new();
        // For each worker: the number of running tasks, and since when it has had a free slot.
        let mut load = BTreeMap::new();
        for &(at, worker, mark) in &world.dispatch_events {
            let (running, free_since) = load.entry(worker).or_insert((0, Some(at)));
            match mark {
                DispatchEvent::Consumes => dispatch.consumers += 1,
                DispatchEvent::Delivered(task) => drop(delivered.insert(task, at)),
                DispatchEvent::Released(_) => dispatch.released += 1,
                DispatchEvent::Started(task) => {
                    dispatch.starts.push(Start { task, at, worker });
                    *running += 1;
                    free_since.take_if(|_| *running == slots);
                }
                DispatchEvent::Ended => {
                    dispatch.took = at.saturating_sub(START);
                    *running -= 1;
                    free_since.get_or_insert(at);
                }
            }
            if let DispatchEvent::Started(task) | DispatchEvent::Released(task) = mark {
                let others = load.iter().filter(|(other, _)| **other != worker);
                let free = others.filter_map(|(_, (_, since))| *since);
                let waited = free.map(|since| at.saturating_sub(since.max(delivered[&task])));
                dispatch.unfair = waited.fold(dispatch.unfair, Duration::max);
            }
        }
        dispatch
    }
}

fn sending(runs: Vec<Duration>, audit: &mut Audit) -> SenderPlan {
    let template = Template::new(&TaskOptions::default());
    let planned_tasks = runs.into_iter().map(|run| {
        let key = audit.add(Kind::Takes(run), Origin::Ours);
        let task = Rc::new(template.task(body(key, 0)));
        let to = Destination::Work;
        PlannedTask { key, task, to }
    });
    SenderPlan {
        mode: Mode::AsRoomAllows,
        window: 100,
        rate: None,
        queue_type: Some(QueueType::Classic),
        waits: false,
        care: Thoroughness::Quick,
        planned_tasks: planned_tasks.collect(),
        pause: Duration::ZERO,
    }
}

/// The total duration if every free slot got the next task instantly.
fn ideal(slots: usize, runs: &[Duration]) -> Duration {
    let mut free: BinaryHeap<Reverse<Duration>> =
        (0..slots).map(|_| Reverse(Duration::ZERO)).collect();
    for run in runs {
        let Reverse(at) = free.pop().unwrap();
        free.push(Reverse(at + *run));
    }
    free.into_iter().map(|Reverse(at)| at).max().unwrap()
}
