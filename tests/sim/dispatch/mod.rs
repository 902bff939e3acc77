//! Fair dispatch and `--prefetch auto`, in a world without faults. Latency and run times are known, so the ideal is, too.

mod tests;

use crate::actors::{Kind, Mode, Order, Sender, SenderPlan, WorkerActor, WorkerPlan};
use crate::broker::{Broker, Series, Settings};
use crate::fault::WORK;
use crate::fleet::FleetPlan;
use crate::ledger::{Ledger, Make, body};
use crate::random::Random;
use crate::world::{Mark, Trace, Turn, World};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::rc::Rc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use work_queue::queues::{Care, Destination, QueueType};
use work_queue::task::{TaskOptions, Template};
use work_queue::worker::core::{OnFailure, PrefetchMode};

const MS: Duration = Duration::from_millis(1);

/// When the first worker begins. All tasks are in the queue by then.
const BEGIN: Duration = Duration::from_secs(60);

/// The workers of a run.
struct Workers {
    count: usize,
    plan: WorkerPlan,
    /// How long after the first one the others begin.
    others_begin: Duration,
}

impl Workers {
    fn auto(count: usize, slots: usize) -> Self {
        let mut workers = Self::fixed(count, slots, 0);
        workers.plan = workers.plan.with_auto_prefetch();
        workers
    }

    fn fixed(count: usize, slots: usize, prefetch: u16) -> Self {
        let plan = WorkerPlan {
            slots,
            prefetch,
            prefetch_mode: PrefetchMode::Fixed,
            queue_type: Some(QueueType::Classic),
            on_failure: OnFailure::Drop,
            retries: 0,
            backoff: MS,
            max_redeliveries: 20,
            exit_when_empty: false,
            rate: None,
            reads_lines: false,
            scarcity: 0,
            fleet: FleetPlan::default(),
        };
        Self {
            count,
            plan,
            others_begin: Duration::ZERO,
        }
    }
}

/// A task that has begun: when, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Begun {
    task: usize,
    at: Duration,
    worker: usize,
}

/// How the tasks of a run were dealt out.
#[derive(Default)]
struct Dispatch {
    begun: Vec<Begun>,
    took: Duration,
    /// The longest time that a task waited in one worker while another one had a free slot.
    unfair: Duration,
    handed_on: usize,
    /// How many consumers were started.
    consumers: usize,
}

impl Dispatch {
    /// Has a task done for each of `runs`, with `latency` each way.
    fn run(workers: Workers, latency: Duration, runs: Vec<Duration>) -> Self {
        let Workers {
            count,
            plan,
            others_begin,
        } = workers;
        let broker = Broker::new(Settings::new(Series::V4_3), Random::new(1));
        let epoch = (Instant::now(), UNIX_EPOCH);
        let world = &mut World::new(broker, Random::new(1), Trace::Off, epoch);
        world.fixed_latency = Some(latency);
        let (tasks, ledger) = (runs.len(), &mut Ledger::new(0));
        let mut sender = Sender::new(sending(runs, ledger), count, WORK, world);
        world.fault_at(BEGIN, 0);
        (1..count).for_each(|actor| world.fault_at(BEGIN + others_begin, actor));
        let mut workers = Vec::new();
        while let Some(turn) = world.step().filter(|_| world.now < 60 * BEGIN) {
            match turn {
                Turn::Fault(actor) => {
                    workers.push(WorkerActor::new(plan.clone(), (actor, 0), WORK, world));
                }
                Turn::Happens(port, what) if port.actor == count => {
                    sender.happen(world, ledger, what);
                }
                Turn::Happens(port, what) => {
                    workers[port.actor].happen(world, ledger, port.line, what);
                }
                Turn::Nothing => {}
            }
        }
        let dispatch = Self::of(world, plan.slots);
        assert_eq!(ledger.wrongs(), [""; 0]);
        assert_eq!(dispatch.begun.len(), tasks, "each runs once");
        assert_eq!(world.broker.unsettled() + world.broker.stored(WORK), 0);
        dispatch
    }

    fn of(world: &World, slots: usize) -> Self {
        let (mut dispatch, mut came) = (Self::default(), BTreeMap::new());
        // By worker: how many tasks run, and since when a slot is free.
        let mut load = BTreeMap::new();
        for &(at, worker, mark) in &world.marks {
            let (running, free_since) = load.entry(worker).or_insert((0, Some(at)));
            match mark {
                Mark::Consumes => dispatch.consumers += 1,
                Mark::Came(task) => drop(came.insert(task, at)),
                Mark::HandedOn(_) => dispatch.handed_on += 1,
                Mark::Began(task) => {
                    dispatch.begun.push(Begun { task, at, worker });
                    *running += 1;
                    free_since.take_if(|_| *running == slots);
                }
                Mark::Ended => {
                    dispatch.took = at.saturating_sub(BEGIN);
                    *running -= 1;
                    free_since.get_or_insert(at);
                }
            }
            if let Mark::Began(task) | Mark::HandedOn(task) = mark {
                let others = load.iter().filter(|(other, _)| **other != worker);
                let free = others.filter_map(|(_, (_, since))| *since);
                let waited = free.map(|since| at.saturating_sub(since.max(came[&task])));
                dispatch.unfair = waited.fold(dispatch.unfair, Duration::max);
            }
        }
        dispatch
    }
}

fn sending(runs: Vec<Duration>, ledger: &mut Ledger) -> SenderPlan {
    let template = Template::new(&TaskOptions::default());
    let orders = runs.into_iter().map(|run| {
        let key = ledger.add(Kind::Takes(run), Make::Ours);
        let (task, to) = (Rc::new(template.task(body(key, 0))), Destination::Work);
        Order { key, task, to }
    });
    SenderPlan {
        mode: Mode::AsRoomAllows,
        window: 100,
        rate: None,
        queue_type: Some(QueueType::Classic),
        waits: false,
        care: Care::Quick,
        orders: orders.collect(),
        pause: Duration::ZERO,
    }
}

/// Whoever is free has the next task at that very moment.
fn ideal(slots: usize, runs: &[Duration]) -> Duration {
    let mut free: BinaryHeap<Reverse<Duration>> =
        (0..slots).map(|_| Reverse(Duration::ZERO)).collect();
    for run in runs {
        let Reverse(at) = free.pop().unwrap();
        free.push(Reverse(at + *run));
    }
    free.into_iter().map(|Reverse(at)| at).max().unwrap()
}
