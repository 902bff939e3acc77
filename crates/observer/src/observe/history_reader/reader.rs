//! Reads a job's history stream and tallies its records. Reading removes nothing from a stream.

use super::accounts::Accounts;
use super::scope::Scope;
use std::ops::ControlFlow;
use wq_amqp::Connection;
use wq_base::Fault;
use wq_queue::control::stream::{find_latest, read_from};
use wq_queue::history::{Attempt, Header};
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};
use wq_queue::task::Batches;

/// The maximum number of tasks that the reader keeps in memory. Beyond it, the reader forgets them all and rereads the
/// history from the start. That frees memory because the broker deletes old records, so the history itself holds far
/// fewer tasks.
const MAX_TASKS: usize = 3_000_000;

/// Identifies the last message that was read from the history stream. Its first line is kept with its offset, because
/// if the stream is deleted and created again, a different message may have the same offset.
#[derive(PartialEq, Eq)]
struct Position {
    offset: u64,
    first_line: Vec<u8>,
}

impl Position {
    fn of(offset: u64, message: &[u8]) -> Self {
        let first_line = message.split(|byte| *byte == b'\n').next();
        Self {
            offset,
            first_line: first_line.unwrap_or_default().to_vec(),
        }
    }
}

/// Reads a queue's history incrementally: each read continues where the previous read ended.
pub struct Reader {
    stream: String,
    accounts: Accounts,
    position: Option<Position>,
    /// The batch IDs of the input lists that a job of `worker run` was given over time. If set, the first read may skip
    /// the history records from before the latest list.
    lists: Option<Batches>,
}

impl Reader {
    pub fn new(work: &QueueName, scope: Scope) -> Self {
        Self {
            stream: Auxiliary::History.name(work),
            accounts: Accounts::new(scope),
            position: None,
            lists: None,
        }
    }

    /// Makes the first read skip the history of a job's earlier input lists. `lists` has the batch IDs of the lists
    /// that the job was given over time. The read starts at the last message from the sender of an earlier list,
    /// because all records of the latest list follow that message.
    pub fn skipping_replaced(self, lists: Option<Batches>) -> Self {
        Self { lists, ..self }
    }

    /// Makes the next read start with the oldest message.
    pub fn rewind(&mut self) {
        self.accounts.clear();
        self.position = None;
    }

    pub fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Reads the records that are new since the last call, and passes each to `on_attempt`, which
    /// may end the reading. Returns whether there is a history.
    pub fn read(
        &mut self,
        connection: &mut Connection,
        mut on_attempt: impl FnMut(&Header, &Attempt<'_>) -> ControlFlow<()>,
    ) -> Result<bool, Fault> {
        if inspect_briefly(connection, &self.stream)?.is_none() {
            self.rewind();
            return Ok(false);
        }

        if self.accounts.tasks() > MAX_TASKS {
            self.rewind();
        }

        let mut first = match self.lists.take() {
            Some(lists) => find_latest(connection, &self.stream, |message| {
                is_replaced(message, &lists)
            })?,
            None => None,
        };
        while !self.resume(connection, first.take(), &mut on_attempt)? {
            self.rewind();
        }
        Ok(true)
    }

    /// Continues reading after the last message that was read. If no message was read yet, starts at the offset
    /// `first`. Returns `false` if the last message that was read no longer exists, because the stream was trimmed or
    /// deleted.
    fn resume(
        &mut self,
        connection: &mut Connection,
        first: Option<u64>,
        on_attempt: &mut impl FnMut(&Header, &Attempt<'_>) -> ControlFlow<()>,
    ) -> Result<bool, Fault> {
        let last_offset = self.position.as_ref().map(|position| position.offset);
        let start_offset = last_offset.or(first);
        // A later read starts with the message that was read last, to verify that the stream still has it.
        let mut expects_last_message = self.position.is_some();

        let stream = self.stream.clone();
        let on_message = |offset: u64, message: &[u8]| {
            let position = Position::of(offset, message);
            if expects_last_message {
                if self.position != Some(position) {
                    return ControlFlow::Break(());
                }
                expects_last_message = false;
                return ControlFlow::Continue(());
            }

            self.advance_to(position);
            self.accounts.add(message, &mut *on_attempt)
        };
        read_from(connection, &stream, start_offset, on_message)?;
        Ok(!expects_last_message)
    }

    /// Records that the message at `position` was read. If older messages were never read, the history is trimmed.
    fn advance_to(&mut self, position: Position) {
        let lacks_older_messages = self.position.is_none() && position.offset > 0;
        if lacks_older_messages {
            self.accounts.mark_trimmed();
        }
        self.position = Some(position);
    }
}

/// Whether the history `message` is from the sender of an input list that a later list of the job has replaced.
fn is_replaced(message: &[u8], lists: &Batches) -> bool {
    let first_line = message.split(|byte| *byte == b'\n').next();
    let batch = first_line.and_then(|line| Header::decode(line)?.batch);
    batch.is_some_and(|batch| lists.is_replaced(&batch.id))
}
