//! The worker's decisions: deliveries in, starts and acknowledgements out.
//!
//! A state machine without I/O, threads, clock or randomness. The shell around it tells what has
//! happened ([`Input`]) and when ([`Moment`]), and carries out what follows ([`Action`]):
//!
//! ```text
//! loop {
//!     while let Some(action) = worker.poll() { carry_out(action) }
//!     let input = wait_for_something_until(worker.wakes_at()).unwrap_or(Input::Time);
//!     worker.handle(now(), input);
//! }
//! ```
//!
//! All that could lose a task, do it twice or leave it undone is decided here. `tasks` is the table that holds them, each
//! in one stage. The other files move them on; in the order in which a task meets them:
//!
//! - `consumer`: how many tasks may come. `ahead`: how many more than run are of use;
//! - `arrivals`: a task comes, or comes back;
//! - `begin`: it gets a slot, unless users have cancelled it;
//! - `outcome`: it has ended, and what becomes of it;
//! - `settle`: its retry, dead letter or result is published ([`messages`] makes them), and it is acknowledged.
//!
//! `idle` and `stop` are about the worker itself.

mod ahead;
mod arrivals;
mod begin;
mod cancellations;
mod consumer;
#[cfg(test)]
mod fuzz;
mod idle;
mod interface;
pub mod messages;
mod outcome;
mod settle;
mod stop;
mod tasks;
#[cfg(test)]
pub(super) mod testing;

use consumer::Phase;
use std::collections::{BTreeSet, VecDeque};
use std::time::{Instant, SystemTime};
use tasks::{BUSY, Held, POSTPONED, Stage, Tasks, WAITING};

pub use idle::Counts;
pub use interface::*;
pub use outcome::{Disposition, ExitStatus, FailurePolicy, OnFailure, Outcome};
pub use stop::{End, Reason};

/// The decisions of one worker.
#[derive(Debug)]
pub struct Worker {
    settings: Settings,
    /// When the present input came.
    now: Instant,
    wall: SystemTime,
    tasks: Tasks,
    consumer: consumer::Consumer,
    ahead: ahead::Ahead,
    cancelled: cancellations::CancelledTasks,
    known: arrivals::RecentlyFinished,
    idle: idle::Idle,
    stop: stop::Stop,
    tally: Tally,
    /// The host is busy: no task is begun.
    is_paused: bool,
    actions: VecDeque<Action>,
}

/// What is counted, and what was told or seen once.
#[derive(Debug, Default)]
struct Tally {
    /// Tasks begun, and tasks that had an outcome.
    begun: usize,
    outcomes: usize,
    /// Messages published.
    messages: u64,
    /// Tasks that had their outcome and could not be acknowledged, since the last connection.
    unacknowledged: u64,
    /// No copy of a task will ever be taken: this user may not publish.
    cannot_copy: bool,
    /// What was warned of, and is not again.
    told: BTreeSet<&'static str>,
    /// A command could run what it runs.
    has_run: bool,
    /// The tasks that ended as if a program was missing, by id and body.
    unproven: BTreeSet<u64>,
    /// The end has been told.
    is_over: bool,
}

impl Worker {
    /// A worker that is about to connect.
    pub fn new(settings: Settings, now: Moment) -> Self {
        let (mut ahead, mut known) = (
            ahead::Ahead::default(),
            arrivals::RecentlyFinished::default(),
        );
        ahead.is_on = settings.prefetching != Prefetching::Fixed;
        known.unnoticed = settings.unnoticed_loss;
        Self {
            now: now.instant,
            wall: now.wall,
            tasks: Tasks::new(settings.slots),
            consumer: consumer::Consumer::default(),
            ahead,
            cancelled: cancellations::CancelledTasks::default(),
            known,
            idle: idle::Idle::default(),
            stop: stop::Stop::default(),
            tally: Tally::default(),
            is_paused: false,
            actions: VecDeque::from([Action::Connect]),
            settings,
        }
    }

    /// The next thing to do, if there is one now.
    pub fn poll(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// All that is to be told, ahead of what is to be done before it.
    pub fn take_events(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        for _ in 0..self.actions.len() {
            match self.actions.pop_front() {
                Some(Action::Report(event)) => events.push(event),
                other => self.actions.extend(other),
            }
        }
        events
    }

    /// Takes in what has happened.
    pub fn handle(&mut self, now: Moment, input: Input) {
        (self.now, self.wall) = (now.instant, now.wall);
        if matches!(input, Input::NotAcknowledged(_) | Input::OutputLost(_)) {
            self.retract_end();
        }
        match input {
            _ if self.tally.is_over => return,
            Input::Connected if !self.is_stopping() => self.consume(ConsumeOn::New),
            Input::Failed(fault) => self.fail(fault),
            Input::OutputLost(fault) => self.output_lost(fault),
            Input::Opened {
                has_unknown_arguments,
                returns_are_free,
            } => self.opened(has_unknown_arguments, returns_are_free),
            Input::Consuming => self.consuming(),
            Input::Delivery(job, token) => self.arrived(job, token),
            // Otherwise it was an earlier one, in whose place there is another.
            Input::ConsumerStopped if self.consumer.phase == Phase::Cancelling => {
                self.consumer.phase = Phase::Stopped;
            }
            Input::ConsumerCancelled(why) => self.consumer_cancelled(why),
            Input::ConnectionLost(fault) => self.connection_lost(fault),
            Input::NotAcknowledged(count) => self.not_acknowledged(count),
            Input::Ended(slot, outcome) => self.slot_ended(slot, outcome),
            // Nothing may change which tasks are next: other slots may have begun them.
            Input::WentOn(slot, outcome) => return self.went_on(slot, outcome),
            Input::NotStarted(slot, why) => self.not_started(slot, why),
            Input::PublishOutcome(number, verdict) => self.verdict(number, verdict),
            Input::Cancelled(cancellation) => self.heard_of_cancelled(cancellation),
            Input::Counts(counts) => self.counted(counts),
            Input::Signal => self.signalled(),
            Input::Pause(_) if self.is_stopping() => self.stop.begins_until = None,
            Input::Pause(why) if !self.is_paused => {
                self.is_paused = true;
                self.idle.start_over();
                self.report(Event::Paused(why));
            }
            Input::Resume if self.is_paused && !self.is_stopping() => {
                // There was something to do, but not here.
                (self.is_paused, self.idle.since) = (false, Some(self.now));
                self.report(Event::Resumed);
            }
            Input::Connected
            | Input::ConsumerStopped
            | Input::Pause(_)
            | Input::Resume
            | Input::Time => {}
        }
        self.step();
    }

    /// When something is due of itself.
    pub fn wakes_at(&self) -> Option<Instant> {
        let own = if self.is_stopping() || self.is_paused {
            self.stop.deadlines()
        } else {
            [self.idle_wakes_at(), self.ahead.looks_again, None]
        };
        let of_tasks = self.deadlines().map(|(_, at)| at);
        of_tasks.chain(own.into_iter().flatten()).min()
    }

    /// What follows from the state and the time alone.
    fn step(&mut self) {
        if self.is_stopping() || self.is_paused {
            self.cancel_consumer();
        }
        if self.is_stopping() {
            return self.step_stop();
        }
        self.expire();
        self.begin_tasks();
        // Results and acknowledgements wait only while company may come soon.
        if !self.is_full() || self.tasks.count(&[Stage::Answering]) >= self.batch() {
            self.send_results();
        }
        if self.running() == 0 || self.tasks.count(&[Stage::Done]) >= self.batch() {
            self.send_acks();
        }
        if self.is_paused {
            return self.hand_on_waiting();
        }
        self.find_long_run();
        if self.ahead.has_long_run {
            self.hand_on_waiting();
        }
        let is_idle = self.has_nothing_to_do();
        if !(is_idle && self.idle.is_looking()) {
            self.adjust_consumer();
        }
        if is_idle {
            self.look_for_end();
        }
    }

    /// Those of the table. A worker that stops leaves postponed tasks where they are.
    fn deadlines(&self) -> impl Iterator<Item = (Stage, Instant)> {
        let all = self.tasks.deadlines();
        all.filter(|(stage, _)| !(self.is_stopping() && POSTPONED.contains(stage)))
    }

    fn overdue(&self) -> Option<Stage> {
        Some(self.deadlines().find(|(_, at)| *at <= self.now)?.0)
    }

    /// Moves on the tasks whose time in their stage is up.
    fn expire(&mut self) {
        while let Some(stage) = self.overdue() {
            match stage {
                Stage::Answering => self.send_results(),
                Stage::Done => self.send_acks(),
                // A copy may have been on its way, and is asked for again. All together, so that they keep their order.
                Stage::Withdrawing => {
                    for held in self.tasks.take_all(&[stage]) {
                        self.withdraw(held);
                    }
                }
                _ => match (stage, self.tasks.take_first(&[stage])) {
                    (Stage::Duplicate, Some(held)) => self.admit(held),
                    (Stage::Stuck, Some(held)) => self.unstick(held),
                    (Stage::Unstarted, Some(held)) => self.start_again(held),
                    (Stage::Copying, Some(held)) => self.withdraw(held),
                    (_, Some(held)) => self.put(Stage::Slow, held),
                    (_, None) => {}
                },
            }
        }
    }

    fn withdraw(&mut self, held: Held) {
        self.act(Action::Withdraw(held.settlement.number));
        self.put(Stage::Withdrawing, held);
    }

    fn put(&mut self, stage: Stage, held: Held) {
        self.tasks.put(stage, held, self.now);
    }

    fn act(&mut self, action: Action) {
        self.actions.push_back(action);
    }

    fn report(&mut self, event: Event) {
        self.act(Action::Report(event));
    }

    fn tell(&mut self, held: &Held, step: Step) {
        self.report(Event::Task(held.job.clone(), step));
    }

    fn warn(&mut self, text: String) {
        self.report(Event::Warning(text));
    }

    /// Warns of something that may concern many tasks, the first time.
    fn warn_once(&mut self, what: &'static str, more: &str) {
        if self.tally.told.insert(what) {
            self.warn(format!("{what}{more}"));
        }
    }

    fn warn_of(&mut self, held: &Held, text: &str) {
        self.warn(format!("{text}: {}", held.job.task.line()));
    }

    fn max_tasks(&self) -> usize {
        let max = self.settings.ending.max_tasks.map_or(u64::MAX, u64::from);
        usize::try_from(max).unwrap_or(usize::MAX)
    }

    /// Whether it has begun to stop.
    pub fn is_stopping(&self) -> bool {
        self.stop.reason.is_some()
    }

    /// Whether a signal has told it to stop.
    pub fn is_told_to_stop(&self) -> bool {
        self.stop.signals > 0
    }

    /// Whether it knows that stdout cannot be written any more.
    pub fn has_lost_output(&self) -> bool {
        self.stop.has_lost_output
    }

    /// Whether there is a connection to consume over.
    pub fn is_connected(&self) -> bool {
        self.consumer.phase != Phase::Disconnected
    }

    /// Whether it has a channel on which the queue stands ready.
    pub fn is_consuming(&self) -> bool {
        self.is_connected() && self.consumer.phase != Phase::Starting(ConsumeOn::New)
    }

    /// Whether it takes no tasks, as the host is busy.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Whether no slot is free.
    pub fn is_full(&self) -> bool {
        self.running() == self.settings.slots
    }

    /// How many tasks run.
    pub fn running(&self) -> usize {
        self.tasks.count(BUSY)
    }

    /// How many tasks were delivered and have not begun.
    pub fn waiting(&self) -> usize {
        self.tasks.count(WAITING) + self.tasks.count(&[Stage::Behind])
    }
}

#[cfg(test)]
mod tests;
