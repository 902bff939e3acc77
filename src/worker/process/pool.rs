//! The threads of the slots: each runs the command for one task after the other.
//!
//! A slot that is done with a task goes on with the next one by itself. The owner is not woken for each short
//! command, which costs as much as a tenth of the command: it hears of several ends at once.

use super::command::TaskCommand;
use super::group::{Group, TimeLimits};
use super::output::OutputPlan;
use super::run::{Ran, SlotThread};
use crate::base::{Fault, Kind};
use crate::task::Task;
use crate::worker::core::{Moment, Start, TaskEvent, Urgency};
use crate::worker::session::Incoming;
use crossbeam_channel::{Receiver, Sender, after, bounded, select, unbounded};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// How many tasks slots may begin by themselves before the owner has come round.
const OFFERED_MAX: usize = 64;

/// A task for the thread of a slot.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) start: Start,
    /// `Some`: what it writes stands behind a line that may still have to be told. This ends when it was.
    pub(super) told: Option<Receiver<Infallible>>,
}

/// The end of a command, or of one of the tasks that it reads.
#[derive(Debug)]
pub struct Ended {
    pub slot: usize,
    pub ran: Ran,
    pub at: Moment,
}

/// What slots go on with by themselves, and what they were done with before.
#[derive(Debug, Default)]
pub(super) struct Belt {
    pub(super) next: VecDeque<Job>,
    /// With the task that the slot has begun since.
    pub(super) ended: Vec<(Ended, Arc<Task>)>,
    /// At this number of ends the owner has more to do.
    pub(super) enough: usize,
    pub(super) is_owner_awake: bool,
}

/// What all slots work with.
pub(super) struct Shared {
    pub(super) command: TaskCommand,
    pub(super) limits: TimeLimits,
    pub(super) output: OutputPlan,
    pub(super) messages: Sender<Incoming>,
    belt: Mutex<Belt>,
}

impl Shared {
    pub(super) fn belt(&self) -> MutexGuard<'_, Belt> {
        self.belt.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The threads of the slots.
pub struct Pool {
    slots: Vec<(Sender<Job>, Group)>,
    shared: Arc<Shared>,
    /// What was wrong with commands that read lines, at their end. Disconnected when all threads have ended.
    faults: Receiver<Fault>,
    /// The tasks that slots have begun by themselves, and will be told to begin.
    begun: VecDeque<(usize, Arc<Task>)>,
    /// There are tasks on the belt, or some of them in `begun`. Dropped when these were told.
    telling: Option<Sender<Infallible>>,
}

impl Pool {
    /// Starts a thread for each of `count` slots. What a task came to is told over `messages`.
    ///
    /// # Errors
    /// [`Kind::SetUp`] where the system does not allow that many threads.
    pub fn start(
        count: usize,
        command: TaskCommand,
        limits: TimeLimits,
        output: OutputPlan,
        messages: Sender<Incoming>,
    ) -> Result<Self, Fault> {
        let belt = Mutex::default();
        let shared = Arc::new(Shared {
            command,
            limits,
            output,
            messages,
            belt,
        });
        let (at_end, faults) = unbounded();
        let mut slots = Vec::with_capacity(count);
        for slot in 0..count {
            let (sender, jobs) = unbounded();
            let group = Group::default();
            let thread = SlotThread {
                slot,
                jobs,
                group: group.clone(),
                shared: Arc::clone(&shared),
                at_end: at_end.clone(),
            };
            let number = slot + 1;
            let started = thread::Builder::new()
                .name(format!("slot {number}"))
                .spawn(move || thread.run());
            if let Err(error) = started {
                let text = format!(
                    "cannot start a thread for slot {number}: {error}; take a smaller --concurrency, or raise \
                     the limit (`ulimit -u`, or TasksMax= of a systemd unit)"
                );
                return Err(Fault::new(Kind::SetUp, text));
            }
            slots.push((sender, group));
        }
        Ok(Self {
            slots,
            shared,
            faults,
            begun: VecDeque::new(),
            telling: None,
        })
    }

    /// Whether a slot has begun its next task by itself.
    pub fn has_begun(&self, slot: usize) -> bool {
        self.begun.iter().any(|(begun, _)| *begun == slot)
    }

    /// Begins a task, unless its slot has begun it already. That a task begins must have been told.
    pub fn begin(&mut self, start: Start) {
        let mut begun = self.begun.iter();
        let Some(first) = begun.position(|(slot, _)| *slot == start.slot) else {
            let (jobs, group) = &self.slots[start.slot];
            if start.is_first {
                // It may be cancelled before the thread has taken it.
                group.begin(&start.task);
            }
            // The thread ends only when this sender is dropped.
            let _ = jobs.send(Job { start, told: None });
            return;
        };
        let begun = self.begun.remove(first);
        // A slot with another task than the core knows of: no acknowledgement would be right.
        assert!(
            begun.is_some_and(|(_, task)| Arc::ptr_eq(&task, &start.task)),
            "an unknown task runs"
        );
        if self.begun.is_empty() {
            self.telling = None;
        }
    }

    /// Lets slots that are done with their commands go on with these tasks, in this order. The owner is woken for
    /// `enough` ends, or when the first has waited a while.
    pub fn offer<'a>(&mut self, next: impl Iterator<Item = &'a TaskEvent>, enough: usize) {
        let mut next = next.take(OFFERED_MAX).peekable();
        if self.shared.output.is_shared || next.peek().is_none() {
            return;
        }
        let (telling, told) = bounded(0);
        // Elsewhere there are no lines to stand behind, or the owner passes all output on.
        let told = self.shared.output.streams().then_some(told);
        let jobs = next.map(|delivery| Job {
            start: Start {
                slot: 0,
                task: Arc::clone(&delivery.task),
                redelivered: delivery.redelivered,
                is_first: true,
            },
            told: told.clone(),
        });
        let mut belt = self.shared.belt();
        belt.next.extend(jobs);
        belt.enough = enough;
        belt.is_owner_awake = false;
        drop(belt);
        self.telling = Some(telling);
    }

    /// Whether a slot may go on by itself.
    pub fn has_offered(&self) -> bool {
        self.telling.is_some()
    }

    /// Takes back what no slot has begun. Returns the ends behind which one was, in this order.
    pub fn take_back(&mut self) -> Vec<Ended> {
        if self.telling.is_none() {
            return Vec::new();
        }
        let mut belt = self.shared.belt();
        belt.next.clear();
        belt.is_owner_awake = true;
        let ended = std::mem::take(&mut belt.ended);
        drop(belt);
        if ended.is_empty() {
            self.telling = None;
        }
        let ended = ended.into_iter().map(|(ended, next)| {
            self.begun.push_back((ended.slot, next));
            ended
        });
        ended.collect()
    }

    /// Ends the command for this task in a slot.
    pub fn end_task(&self, slot: usize, task: Arc<Task>) {
        let (group, pause) = (self.slots[slot].1.clone(), self.shared.limits.kill_after);
        group.signal_for(&task, Signal::TERM);
        // Without a thread it may take as long as it likes.
        let _ = thread::Builder::new().spawn(move || {
            thread::sleep(pause);
            group.signal_for(&task, Signal::KILL);
        });
    }

    /// Signals all running commands, which are the last.
    pub fn signal(&self, urgency: Urgency) {
        let groups = self.slots.iter();
        groups.for_each(|(_, group)| group.end(signal(urgency)));
    }

    /// No task will come: commands that read lines find the end of them. Waits `limit` for their end at most, or
    /// until a signal ends them. Returns what was wrong then.
    pub fn finish(&mut self, limit: Duration, messages: &Receiver<Incoming>) -> Vec<Fault> {
        let groups: Vec<Group> = self.slots.drain(..).map(|(_, group)| group).collect();
        let until = after(limit);
        let mut faults = Vec::new();
        loop {
            select! {
                recv(self.faults) -> fault => match fault {
                    Ok(fault) => faults.push(fault),
                    Err(_) => return faults,
                },
                recv(messages) -> message => if matches!(message, Ok(Incoming::Signal)) {
                    for group in &groups {
                        group.end(Signal::TERM);
                    }
                },
                recv(until) -> _ => return faults,
            }
        }
    }
}

fn signal(urgency: Urgency) -> Signal {
    match urgency {
        Urgency::Term => Signal::TERM,
        Urgency::Kill => Signal::KILL,
    }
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
