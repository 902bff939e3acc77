//! The slots: a thread for each, which runs the command for one task after the other.
//!
//! `run` starts the command for each task, `lines` keeps one for many. `command`, `placeholder` and `environment` say what
//! is started, `output` passes on what it writes, `group` signals and reaps it.
//!
//! **The belt.** While the main loop waits, the next tasks lie on the belt, and a slot that is done takes one by itself.
//! To wake the loop costs a tenth of a short command, so there is one rule: while slots have tasks to go on with, the loop
//! rests until half of these are done, [`REST`] at most. Then it takes in all that has come.

mod command;
mod environment;
mod group;
mod lines;
mod output;
mod placeholder;
mod run;

pub use command::{TaskCommand, TaskPassing};
pub use group::TimeLimits;
pub use output::{OutputPlan, RunOutput, To};
pub use placeholder::{ScriptMistake, script_mistake};

use super::core::{CannotRun, Input, Job, Moment, StopSignal};
use super::inbox::{Incoming, Outbox};
use crate::base::{Fault, Kind, spawn};
use crate::task::Task;
use crossbeam_channel::{Receiver, Sender, unbounded};
use group::Group;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// Longer saves little more: acknowledgements wake the loop every 20 ms.
const REST: Duration = Duration::from_millis(10);

/// How many tasks lie on the belt at most.
const BELT_MAX: usize = 64;

/// How much later than a command this worker may hear that both are told to stop.
const HEARS_OF_STOP: Duration = Duration::from_millis(200);

/// A task for a slot.
pub enum SlotRequest {
    Start(Job),
    /// Behind those that a command has that reads lines.
    WriteAhead(Job),
}

#[derive(Default)]
struct Belt {
    next: VecDeque<Job>,
    /// The ends behind which a slot has taken one of them, in this order.
    went_on: Vec<(usize, Moment, RunOutput)>,
    /// How many tasks have ended since the loop came round, and whether it is to come now.
    ends: usize,
    is_due: bool,
    /// It is not written out yet that a task from the belt has begun.
    is_untold: bool,
}

/// What all slots work with.
struct Shared {
    command: TaskCommand,
    output: OutputPlan,
    outbox: Outbox,
    belt: Mutex<Belt>,
    due: Condvar,
}

/// The slots, as the main loop has them.
pub struct Slots {
    orders: Vec<Sender<SlotRequest>>,
    groups: Vec<Arc<Mutex<Group>>>,
    shared: Arc<Shared>,
}

impl Slots {
    /// Starts `count` slots, leaving room for `other_files` more open files.
    pub fn open(
        count: usize,
        command: TaskCommand,
        replies: crate::queues::ReplyPolicy,
        other_files: u64,
        report: &crate::output::Report,
        outbox: Outbox,
    ) -> Result<Self, Fault> {
        make_room(count, other_files)?;
        let output = OutputPlan::new(count, command.is_persistent(), replies, report);
        Self::start(count, command, output, outbox)
    }

    /// Starts a thread for each of `count` slots, unless the system allows too few.
    pub fn start(
        count: usize,
        command: TaskCommand,
        output: OutputPlan,
        outbox: Outbox,
    ) -> Result<Self, Fault> {
        let shared = Arc::new(Shared {
            command,
            output,
            outbox,
            belt: Mutex::default(),
            due: Condvar::new(),
        });
        let mut slots = Self {
            orders: Vec::new(),
            groups: Vec::new(),
            shared,
        };
        slots.grow(count)?;
        Ok(slots)
    }

    /// Adds slots until there are at least `count`.
    pub fn grow(&mut self, count: usize) -> Result<(), Fault> {
        for index in self.orders.len()..count {
            let (sender, orders) = unbounded();
            let group = Arc::default();
            let slot = Slot {
                index,
                orders,
                group: Arc::clone(&group),
                shared: Arc::clone(&self.shared),
            };
            let name = format!("slot {}", index + 1);
            let thread = thread::Builder::new().name(name.clone());
            thread.spawn(move || slot.work()).map_err(|error| {
                let text = format!(
                    "cannot start a thread for {name}: {error}; take a smaller --concurrency, or \
                     raise the limit (`ulimit -u`, or TasksMax= of a systemd unit)"
                );
                Fault::new(Kind::SetUp, text)
            })?;
            self.orders.push(sender);
            self.groups.push(group);
        }
        Ok(())
    }

    /// That a task starts must have been written out.
    pub fn order(&self, slot: usize, order: SlotRequest) {
        if let SlotRequest::Start(job) = &order {
            // It may be cancelled before the thread has taken it.
            lock(&self.groups[slot]).begin(&job.task);
        }
        // The thread ends only when this sender is dropped.
        let _ = self.orders[slot].send(order);
    }

    /// Puts these tasks on the belt. Returns whether there are any.
    pub fn offer<'a>(&self, next: impl Iterator<Item = &'a Job>) -> bool {
        let mut belt = lock(&self.shared.belt);
        if !self.shared.output.is_shared && !self.shared.command.is_persistent() {
            belt.next.extend(next.take(BELT_MAX).cloned());
        }
        !belt.next.is_empty()
    }

    /// Waits while the slots go on by themselves, `limit` at most.
    pub fn rest(&self, limit: Duration) {
        let Shared { belt, due, .. } = &*self.shared;
        drop(due.wait_timeout_while(lock(belt), limit.min(REST), |belt| !belt.is_due));
    }

    /// Empties the belt. Returns the ends behind which slots have taken a task from it.
    pub fn take_back(&self) -> Vec<(usize, Moment, RunOutput)> {
        let mut belt = lock(&self.shared.belt);
        belt.next.clear();
        (belt.ends, belt.is_due) = (0, false);
        std::mem::take(&mut belt.went_on)
    }

    /// It is written out that those tasks have begun: their output may follow.
    pub fn told(&self) {
        lock(&self.shared.belt).is_untold = false;
    }

    /// Ends the command for this task in a slot.
    pub fn terminate_task(&self, slot: usize, task: Arc<Task>) {
        let shared = Arc::clone(&self.shared);
        let group = Arc::clone(&self.groups[slot]);
        lock(&group).signal_for(&task, Signal::TERM);
        // Without a thread it may take as long as it likes.
        let _ = spawn("kill", move || {
            thread::sleep(shared.command.limits.kill_after);
            lock(&group).signal_for(&task, Signal::KILL);
        });
    }

    /// Signals all running commands, which are the last.
    pub fn signal(&self, urgency: StopSignal) {
        for mut group in self.groups.iter().map(|group| lock(group)) {
            group.is_last = true;
            group.signal(match urgency {
                StopSignal::Term => Signal::TERM,
                StopSignal::Kill => Signal::KILL,
            });
        }
    }

    /// No task will come. Each slot that reads lines answers with [`Incoming::Finished`].
    pub fn close(&mut self) {
        self.orders.clear();
    }
}

/// A slot, as its thread has it.
struct Slot {
    index: usize,
    orders: Receiver<SlotRequest>,
    group: Arc<Mutex<Group>>,
    shared: Arc<Shared>,
}

impl Slot {
    fn work(self) {
        match self.shared.command.line_end() {
            Some(end) => lines::run(&self, end),
            None => run::each(&self),
        }
    }

    fn group(&self) -> MutexGuard<'_, Group> {
        lock(&self.group)
    }

    /// Whether output must wait for the line that says that its task has begun.
    fn is_untold(&self) -> bool {
        self.shared.output.streams() && lock(&self.shared.belt).is_untold
    }

    /// Tells what a task came to, and returns the next one from the belt. `behind` more are in this slot already.
    fn tell(&self, ran: Result<RunOutput, CannotRun>, behind: usize) -> Option<Job> {
        let (shared, ended) = (&self.shared, ran.as_ref().ok());
        if ended.is_some_and(|ran| ran.outcome.status.is_stop()) && !self.group().is_last {
            // This worker may be told the same in a moment, and is to know it first.
            thread::sleep(HEARS_OF_STOP);
        }
        let goes_on = ended.is_some_and(|ran| !ran.outcome.status.leaves_open());
        // Open files must not pile up.
        let is_urgent = !goes_on || ended.is_some_and(|ran| ran.output.is_in_file());
        let mut belt = lock(&shared.belt);
        let next = if goes_on { belt.next.pop_front() } else { None };
        match ran {
            Ok(ran) if next.is_some() => {
                belt.went_on.push((self.index, Moment::now(), ran));
                belt.is_untold = true;
                if belt.went_on.len() == 1 {
                    // For a loop whose rest is over.
                    shared.outbox.input(Input::Time);
                }
            }
            ran => {
                let at = shared.command.line_end().map(|_| Moment::now());
                shared.outbox.send(Incoming::Ended(self.index, at, ran));
            }
        }
        belt.ends += 1;
        if !belt.is_due && (is_urgent || belt.ends > belt.next.len() + behind) {
            belt.is_due = true;
            drop(belt);
            shared.due.notify_one();
        }
        next
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// File descriptors that a command takes here while it runs, or is started: at most both ends of three pipes, one
/// that tells of its end, and two files where its output is long.
const FOR_EACH: u64 = 8;

/// What the worker takes besides: its own streams, two connections with what drives them, and a few
/// for commands that are just being started.
const FOR_ALL: u64 = 48;

/// Raises the limit of open files as far as `slots` commands at once need it, and `others`.
///
/// # Errors
/// [`Kind::SetUp`] where the system does not allow that many.
pub fn make_room(slots: usize, others: u64) -> Result<(), Fault> {
    let others = FOR_ALL + others;
    let limit = getrlimit(Resource::Nofile);
    let needed = others + FOR_EACH * slots as u64;
    // `None` is no limit.
    let raised = Rlimit {
        current: Some(needed),
        ..limit
    };
    if limit.current.is_none_or(|current| current >= needed)
        || setrlimit(Resource::Nofile, raised).is_ok()
    {
        return Ok(());
    }
    let allowed = limit.maximum.or(limit.current).unwrap_or_default();
    let fits = allowed.saturating_sub(others) / FOR_EACH;
    let text = format!(
        "--concurrency {slots} needs {needed} open files, and the system allows {allowed}: take at \
         most --concurrency {fits}, or raise the limit (`ulimit -n`, or LimitNOFILE= of a systemd \
         unit)"
    );
    Err(Fault::new(Kind::SetUp, text))
}

#[cfg(test)]
mod tests;
