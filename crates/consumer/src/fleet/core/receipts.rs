//! Remembers the cancellations and pauses that were read recently, and the tasks that they terminated. The worker needs
//! these to confirm to commands such as `worker cancel` that it has applied their change.

use super::interface::{Outcome, ReplyAddress};
use std::collections::VecDeque;
use wq_observer::requests::TerminatedTask;

/// The maximum number of entries in each list of `Receipts`. The oldest entries are dropped first.
const CAPACITY: usize = 128;

#[derive(Default)]
pub(super) struct Receipts {
    /// The ID of each recently read cancellation, pause or resume, and what the worker did about it.
    records: VecDeque<(String, Outcome)>,
    /// Terminated tasks, each with the timestamp of its cancellation.
    terminated: VecDeque<(u64, TerminatedTask)>,
    /// The requests whose reply must wait until the worker has read a certain cancellation, pause or resume from the
    /// stream. Each entry is the ID of the awaited cancellation, pause or resume, and the address to reply to.
    waiting: VecDeque<(String, ReplyAddress)>,
}

impl Receipts {
    pub(super) fn add_record(&mut self, id: String, outcome: Outcome) {
        push_bounded(&mut self.records, (id, outcome));
    }

    pub(super) fn add_terminated(&mut self, cancelled_at: u64, task: TerminatedTask) {
        push_bounded(&mut self.terminated, (cancelled_at, task));
    }

    pub(super) fn add_waiting(&mut self, record: String, reply_to: ReplyAddress) {
        push_bounded(&mut self.waiting, (record, reply_to));
    }

    /// Removes one waiting request that can be answered, because the worker has read the cancellation, pause or resume
    /// that it asks about. Returns the address to reply to, and whether and how the worker applied that change.
    pub(super) fn pop_satisfied(&mut self) -> Option<(ReplyAddress, Outcome)> {
        let (index, outcome) =
            self.waiting
                .iter()
                .enumerate()
                .find_map(|(index, (awaited, _))| {
                    let (_, outcome) = self.records.iter().find(|(id, _)| id == awaited)?;
                    Some((index, *outcome))
                })?;
        let (_, reply_to) = self.waiting.remove(index)?;
        Some((reply_to, outcome))
    }

    pub(super) fn pop_waiting(&mut self) -> Option<ReplyAddress> {
        self.waiting.pop_front().map(|(_, reply_to)| reply_to)
    }

    /// Returns the tasks that were terminated by cancellations with the timestamp `cancelled_at`.
    pub(super) fn terminated_at(&self, cancelled_at: u64) -> Vec<TerminatedTask> {
        let matching = self.terminated.iter().filter(|(at, _)| *at == cancelled_at);
        matching.map(|(_, task)| task.clone()).collect()
    }
}

fn push_bounded<T>(list: &mut VecDeque<T>, entry: T) {
    if list.len() == CAPACITY {
        list.pop_front();
    }
    list.push_back(entry);
}
