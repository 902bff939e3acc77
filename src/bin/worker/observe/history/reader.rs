//! Reads the history into a ledger. Reading removes nothing from a stream.

use super::ledger::Ledger;
use super::scope::Scope;
use std::ops::ControlFlow;
use work_queue::amqp::Connection;
use work_queue::base::Fault;
use work_queue::control::stream::read_from;
use work_queue::history::{Attempt, Header};
use work_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// A reader that follows the stream starts anew at this many tasks, far more than the stream holds.
const MAX_TASKS: usize = 3_000_000;

/// The last message that was read. Its first line tells it from that of a recreated stream.
struct Position {
    offset: u64,
    first_line: Vec<u8>,
}

/// Remembers how far it has read.
pub struct Reader {
    stream: String,
    ledger: Ledger,
    position: Option<Position>,
}

impl Reader {
    pub fn new(work: &QueueName, scope: Scope) -> Self {
        Self {
            stream: Auxiliary::History.name(work),
            ledger: Ledger::new(scope),
            position: None,
        }
    }

    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Reads the records that are new since the last call, and passes each to `on_attempt`, which
    /// may end the reading. Returns whether there is a history.
    pub fn read(
        &mut self,
        connection: &mut Connection,
        mut on_attempt: impl FnMut(&Header, &Attempt<'_>) -> ControlFlow<()>,
    ) -> Result<bool, Fault> {
        if inspect_briefly(connection, &self.stream)?.is_none() {
            self.forget();
            return Ok(false);
        }
        if self.ledger.tasks() > MAX_TASKS {
            self.forget();
        }
        while !self.resume(connection, &mut on_attempt)? {
            self.forget();
        }
        Ok(true)
    }

    fn forget(&mut self) {
        self.ledger.clear();
        self.position = None;
    }

    /// Returns false if the last message that was read is gone: trimmed, or deleted with its stream.
    fn resume(
        &mut self,
        connection: &mut Connection,
        on_attempt: &mut impl FnMut(&Header, &Attempt<'_>) -> ControlFlow<()>,
    ) -> Result<bool, Fault> {
        let start = self.position.as_ref().map(|position| position.offset);
        let mut is_joined = start.is_none();
        read_from(connection, &self.stream, start, |offset, message| {
            let first_line = message.split(|byte| *byte == b'\n').next();
            let first_line = first_line.unwrap_or_default();
            match &self.position {
                Some(last) if !is_joined => {
                    is_joined = last.offset == offset && last.first_line == first_line;
                    return if is_joined {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    };
                }
                None if offset > 0 => self.ledger.mark_trimmed(),
                _ => {}
            }
            let first_line = first_line.to_vec();
            self.position = Some(Position { offset, first_line });
            self.ledger.add(message, &mut *on_attempt)
        })?;
        Ok(is_joined)
    }
}
