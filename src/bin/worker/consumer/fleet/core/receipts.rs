//! Remembers recent records and the tasks they terminated, for replies to refresh requests.

use super::interface::{Outcome, ReplyAddress};
use crate::requests::TerminatedTask;
use std::collections::VecDeque;

/// The capacity of each list. The oldest entries are dropped first.
const CAPACITY: usize = 128;

#[derive(Default)]
pub(super) struct Receipts {
    /// The ID of each recent record, and what the worker did about it.
    records: VecDeque<(String, Outcome)>,
    /// Terminated tasks, each with the timestamp of its cancellation.
    terminated: VecDeque<(u64, TerminatedTask)>,
    /// Requests that await the record with this ID.
    waiting: VecDeque<(String, ReplyAddress)>,
}

impl Receipts {
    pub fn add_record(&mut self, id: String, outcome: Outcome) {
        push_bounded(&mut self.records, (id, outcome));
    }

    pub fn add_terminated(&mut self, cancelled_at: u64, task: TerminatedTask) {
        push_bounded(&mut self.terminated, (cancelled_at, task));
    }

    pub fn add_waiting(&mut self, record: String, reply_to: ReplyAddress) {
        push_bounded(&mut self.waiting, (record, reply_to));
    }

    /// Removes a request whose record has been read, and returns it with the record's outcome.
    pub fn pop_satisfied(&mut self) -> Option<(ReplyAddress, Outcome)> {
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

    pub fn pop_waiting(&mut self) -> Option<ReplyAddress> {
        self.waiting.pop_front().map(|(_, reply_to)| reply_to)
    }

    /// Returns the tasks that were terminated by cancellations with the timestamp `cancelled_at`.
    pub fn terminated_at(&self, cancelled_at: u64) -> Vec<TerminatedTask> {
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
