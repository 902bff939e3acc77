//! Remembers recent records and the tasks they terminated, for replies to refresh requests. No I/O.

use super::notice::ReplyAddress;
use crate::control::TerminatedTask;
use crate::control::stream::Record;
use std::collections::VecDeque;

/// The capacity of each list. The oldest entries are dropped first.
const CAPACITY: usize = 128;

#[derive(Default)]
pub struct Receipts {
    /// The ID and timestamp of each recent record.
    records: VecDeque<(String, u64)>,
    /// Terminated tasks, each with the timestamp of its cancellation.
    terminated: VecDeque<(u64, TerminatedTask)>,
    /// Requests that await the record with this ID.
    waiting: VecDeque<(String, ReplyAddress)>,
}

impl Receipts {
    pub fn add_record(&mut self, record: &Record) {
        push_bounded(&mut self.records, (record.id.clone(), record.at));
    }

    pub fn add_terminated(&mut self, cancelled_at: u64, task: TerminatedTask) {
        push_bounded(&mut self.terminated, (cancelled_at, task));
    }

    pub fn add_waiting(&mut self, record: String, reply_to: ReplyAddress) {
        push_bounded(&mut self.waiting, (record, reply_to));
    }

    /// Removes a request whose record has been read, and returns it with the record's timestamp.
    pub fn pop_satisfied(&mut self) -> Option<(ReplyAddress, u64)> {
        let (index, at) = self
            .waiting
            .iter()
            .enumerate()
            .find_map(|(index, (awaited, _))| {
                let (_, at) = self.records.iter().find(|(id, _)| id == awaited)?;
                Some((index, *at))
            })?;
        let (_, reply_to) = self.waiting.remove(index)?;
        Some((reply_to, at))
    }

    pub fn pop_waiting(&mut self) -> Option<ReplyAddress> {
        self.waiting.pop_front().map(|(_, reply_to)| reply_to)
    }

    /// The tasks that the cancellations with this timestamp have terminated.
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
