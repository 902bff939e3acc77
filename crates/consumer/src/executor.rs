//! One interface to the two ways of doing a task: running a command, or simulating work.

use crate::simulator::Simulator;
use std::sync::Arc;
use std::time::Instant;
use wq_base::Fault;
use wq_queue::task::Task;
use wq_slots::{DeliveredTask, FilesId, Slots, StopSignal};

pub(crate) enum Executor {
    Commands(Slots),
    Simulated(Simulator),
}

impl Executor {
    pub(crate) fn slots(&self) -> Option<&Slots> {
        match self {
            Self::Commands(slots) => Some(slots),
            Self::Simulated(_) => None,
        }
    }

    pub(crate) fn prepare(&self, slot: usize) {
        if let Self::Commands(slots) = self {
            slots.prepare(slot);
        }
    }

    pub(crate) fn check_output(&self, slot: usize, task: Arc<Task>) {
        if let Self::Commands(slots) = self {
            slots.check_output(slot, task);
        }
    }

    pub(crate) fn fetch(&self, files: FilesId, job: DeliveredTask) {
        if let Self::Commands(slots) = self {
            slots.fetch(files, job);
        }
    }

    pub(crate) fn discard_files(&self, files: FilesId) {
        if let Self::Commands(slots) = self {
            slots.discard_files(files);
        }
    }

    pub(crate) fn start(&mut self, slot: usize, job: DeliveredTask) {
        match self {
            Self::Commands(slots) => slots.start(slot, job),
            Self::Simulated(simulator) => simulator.start(slot, &job.task.body),
        }
    }

    pub(crate) fn terminate_task(&mut self, slot: usize, task: Arc<Task>) {
        match self {
            Self::Commands(slots) => slots.terminate_task(slot, task),
            Self::Simulated(simulator) => simulator.interrupt(|running| running == slot),
        }
    }

    /// Announces that the worker is stopping, and waits only for its running tasks.
    pub(crate) fn drain(&self) {
        if let Self::Commands(slots) = self {
            slots.drain();
        }
    }

    /// Signals all running commands.
    pub(crate) fn signal(&mut self, signal: StopSignal) {
        match self {
            Self::Commands(slots) => slots.signal(signal),
            Self::Simulated(simulator) => simulator.interrupt(|_| true),
        }
    }

    /// Prepares for running `wanted` tasks at once.
    pub(crate) fn resize(&mut self, wanted: usize) -> Result<(), Fault> {
        match self {
            Self::Commands(slots) => slots.resize(wanted),
            Self::Simulated(_) => Ok(()),
        }
    }

    /// Closes each persistent command (a process that serves many tasks) once it is idle, to free its memory.
    pub(crate) fn retire_persistent(&self) {
        if let Self::Commands(slots) = self {
            slots.retire_from(0);
        }
    }

    /// Closes the stdin of all persistent commands, so that they exit. Returns how many slots will report such an exit.
    pub(crate) fn close_persistent(&mut self) -> usize {
        match self {
            Self::Commands(slots) => slots.close(),
            Self::Simulated(_) => 0,
        }
    }

    /// Returns when the next simulated task finishes. Real commands need no timer, because their slots send the event
    /// loop a message.
    pub(crate) fn wakes_at(&self) -> Option<Instant> {
        match self {
            Self::Commands(_) => None,
            Self::Simulated(simulator) => simulator.next_finish(),
        }
    }

    /// Removes a finished simulated task and returns its slot.
    pub(crate) fn take_finished_simulation(&mut self) -> Option<usize> {
        match self {
            Self::Commands(_) => None,
            Self::Simulated(simulator) => simulator.take_finished(),
        }
    }
}
