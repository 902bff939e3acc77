//! One call of `worker run`: connects the worker's state machine to the broker, the commands and the ledger, and lets
//! their events happen in a random order.

use super::{Crash, Sabotage, World};
use crate::actors::{WorkerPlan, worker_settings};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use wq_amqp::AckToken;
use wq_base::{Fault, Kind};
use wq_consumer::core::{
    DeliveredTask, Event, ExitStatus, Input, LedgerNews, Moment, TaskEvent, Worker, WorkerAction,
};
use wq_ledger::Ledger;
use wq_queue::task::{Batches, Task, TaskOptions, Template};

/// A session that takes more steps than this is stuck.
const MAX_STEPS: u32 = 20_000;

pub(super) struct Session<'a> {
    world: &'a mut World,
    ledger: &'a mut Ledger,
    worker: Worker,
    now: Moment,
    batches: Batches,
    /// The task of each input, in the order of the list.
    tasks: Vec<Task>,
    prefetch: usize,
    is_consuming: bool,
    channel: u64,
    last_tag: u64,
    /// The inputs that the broker has delivered in this session.
    delivered: BTreeSet<u64>,
    busy_slots: BTreeSet<usize>,
    /// Whether outcomes take a while to reach the ledger.
    is_remote: bool,
    /// The inputs whose outcomes are on their way to the ledger.
    in_transit: VecDeque<u64>,
    /// How many outcomes have reached the ledger that way.
    arrived: u64,
}

impl<'a> Session<'a> {
    pub(super) fn new(world: &'a mut World, ledger: &'a mut Ledger) -> Self {
        let template = Template::new(&TaskOptions::default());
        let tasks = (1..=world.length).map(|input| task_of(input, &template));
        let slots = 1 + world.random.index(4);
        let prefetch = slots + world.random.index(4);
        let plan = WorkerPlan {
            max_redeliveries: 0,
            ..WorkerPlan::plain(slots, prefetch.try_into().unwrap())
        };
        let now = Moment::now();

        Self {
            worker: Worker::new(worker_settings(&plan, "run".to_owned(), "q", None), now),
            now,
            batches: Batches::new(&template.batch(), 0, Vec::new()),
            tasks: tasks.collect(),
            prefetch,
            is_consuming: false,
            channel: 0,
            last_tag: 0,
            delivered: BTreeSet::new(),
            busy_slots: BTreeSet::new(),
            is_remote: world.random.chance(70),
            in_transit: VecDeque::new(),
            arrived: 0,
            world,
            ledger,
        }
    }

    /// Runs until the broker has no task left.
    pub(super) fn run(mut self) -> Result<(), Crash> {
        if self.world.sabotage != Some(Sabotage::TrustsTheBroker) {
            let finished = self.ledger.finished();
            self.feed(Input::FinishedInputs(self.batches.clone(), finished));
        }

        for _ in 0..MAX_STEPS {
            while let Some(action) = self.worker.poll() {
                self.execute(action)?;
            }
            if self.world.queue.is_empty() && self.world.unacknowledged.is_empty() {
                return Ok(());
            }
            self.step()?;
        }

        self.world.violations.push("the run is stuck".to_owned());
        Ok(())
    }

    /// Lets one thing happen outside the worker.
    fn step(&mut self) -> Result<(), Crash> {
        match self.world.random.below(100) {
            0..30 => self.deliver(),
            30..60 => self.finish_command(),
            60..80 => self.pass_outcome()?,
            80..99 => {
                self.now.instant += Duration::from_millis(25);
                self.feed(Input::Time);
            }
            _ => self.drop_connection(),
        }
        Ok(())
    }

    fn execute(&mut self, action: WorkerAction) -> Result<(), Crash> {
        match action {
            WorkerAction::Connect => self.feed(Input::Connected),
            WorkerAction::Consume(_) => {
                self.is_consuming = true;
                self.feed(Input::Consuming);
            }
            WorkerAction::CancelConsumer => {
                self.is_consuming = false;
                self.feed(Input::ConsumerStopped);
            }
            WorkerAction::Start(slot, job) => self.start(slot, &job),
            WorkerAction::Report(Event::Task(job, TaskEvent::Done { .. })) => self.report(&job)?,
            WorkerAction::Report(_) => {}
            WorkerAction::Acknowledge(tokens) => {
                self.world.maybe_crash()?;
                for token in tokens {
                    self.world.acknowledge(token.tag);
                }
            }
            other => self.world.violations.push(format!("unexpected {other:?}")),
        }
        Ok(())
    }

    fn deliver(&mut self) {
        let has_room = self.world.unacknowledged.len() < self.prefetch;
        let Some(input) = self
            .world
            .queue
            .pop_front_if(|_| self.is_consuming && has_room)
        else {
            return;
        };

        self.last_tag += 1;
        self.world.unacknowledged.insert(self.last_tag, input);

        let task = self.tasks[usize::try_from(input - 1).unwrap()].clone();
        let is_redelivered = !self.delivered.insert(input);
        let token = AckToken {
            channel: self.channel,
            tag: self.last_tag,
        };
        self.feed(Input::Delivery(
            DeliveredTask::new(task, is_redelivered),
            token,
        ));
    }

    fn start(&mut self, slot: usize, job: &DeliveredTask) {
        let input = self.input_of(job);
        if self.world.recorded.contains_key(&input) {
            self.world.violations.push(format!("{input} ran again"));
        }
        self.busy_slots.insert(slot);
    }

    fn finish_command(&mut self) {
        let slots: Vec<usize> = self.busy_slots.iter().copied().collect();
        if slots.is_empty() {
            return;
        }

        let slot = *self.world.random.pick(&slots);
        self.busy_slots.remove(&slot);
        self.feed(Input::Finished(slot, ExitStatus::Exit(0).into()));
    }

    /// Hands the success of `job` to the ledger, or sends it on its way there.
    fn report(&mut self, job: &DeliveredTask) -> Result<(), Crash> {
        self.world.maybe_crash()?;
        let input = self.input_of(job);
        if !self.is_remote {
            return self.world.record(input, self.ledger);
        }

        self.in_transit.push_back(input);
        if self.world.sabotage != Some(Sabotage::AcknowledgesBeforeRecording) {
            self.feed(Input::Ledger(LedgerNews::Pending));
        }
        Ok(())
    }

    /// Lets the oldest outcome in transit reach the ledger, which confirms it.
    fn pass_outcome(&mut self) -> Result<(), Crash> {
        let Some(input) = self.in_transit.pop_front() else {
            return Ok(());
        };
        self.world.record(input, self.ledger)?;
        self.arrived += 1;

        let excess = u64::from(self.world.sabotage == Some(Sabotage::ConfirmsOneTooMany));
        self.feed(Input::Ledger(LedgerNews::Recorded(self.arrived + excess)));
        Ok(())
    }

    fn drop_connection(&mut self) {
        self.world.requeue_all();
        self.is_consuming = false;
        self.channel += 1;
        self.feed(Input::ConnectionLost(Fault::new(Kind::Lost, "cut")));
    }

    fn input_of(&self, job: &DeliveredTask) -> u64 {
        self.batches.position(&job.task).unwrap()
    }

    fn feed(&mut self, input: Input) {
        self.worker.handle(self.now, input);
    }
}

/// Returns the next task of `template`, as `worker run` sends it for `input`.
fn task_of(input: u64, template: &Template) -> Task {
    let mut task = template.task(Vec::new());
    task.properties = task.properties.with_correlation_id(input.to_string());
    task
}
