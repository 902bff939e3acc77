//! The queues that are deleted when the broker's `max-queues` leaves no room for a queue that tasks need.

use super::{GUESSED_DELAYS, Index};
use crate::queues::auxiliary::Auxiliary;
use crate::queues::name::QueueName;
use std::time::Duration;
use wq_amqp::Connection;
use wq_base::Fault;

/// A queue that may be deleted to stay within the broker's `max-queues`, because tasks do not need
/// it. It only helps the subcommands of `worker` to find other queues and workers.
#[derive(Clone, Copy, Debug)]
pub enum OptionalQueue {
    Index(Index),
    /// The queue [`Auxiliary::Unlisted`], whose consumer count reveals paused or draining workers that lack the
    /// permission to receive requests. They cannot be asked to leave the queue, so it is deleted while in use.
    Unlisted,
}

impl OptionalQueue {
    /// The queues that may be deleted when the broker's `max-queues` is reached, least important first. The indexes
    /// (lists of results queues and delay queues) matter least: results expire even if they are not listed, and common
    /// delay queues are found by guessing their names.
    pub const DELETION_ORDER: [Self; 3] = [
        Self::Index(Index::Results),
        Self::Index(Index::Delays),
        Self::Unlisted,
    ];

    pub(super) fn name(self, work: &QueueName) -> String {
        match self {
            Self::Index(index) => index.object().name(work),
            Self::Unlisted => Auxiliary::Unlisted.name(work),
        }
    }

    /// Whether the existing queue with this name has the arguments that this program gives it.
    pub(super) fn is_own(
        self,
        connection: &mut Connection,
        work: &QueueName,
    ) -> Result<bool, Fault> {
        match self {
            Self::Index(index) => index.is_own(connection, work),
            Self::Unlisted => {
                let arguments = Auxiliary::Unlisted.arguments(work);
                let channel = connection.channel()?;
                Ok(channel
                    .declare_auto_delete(&self.name(work), &arguments)
                    .is_ok())
            }
        }
    }

    /// Returns the warning to print after this queue is deleted, if the deletion may hide tasks or workers.
    pub(super) fn warning(self, connection: &mut Connection, work: &QueueName) -> Option<String> {
        let hidden = match self {
            Self::Index(Index::Delays) if may_list_unusual_delays(connection, work) => {
                "delayed tasks"
            }
            Self::Index(_) => return None,
            Self::Unlisted => "a paused or draining worker",
        };

        Some(format!(
            "`worker wait`, `status` and `delete` may overlook {hidden}: `{}` was deleted to make \
             room; raise the broker's `max-queues`",
            self.name(work)
        ))
    }
}

/// Whether the index of delays lists a delay that is not in `GUESSED_DELAYS`, or cannot be read.
fn may_list_unusual_delays(connection: &mut Connection, work: &QueueName) -> bool {
    let Ok(entries) = Index::Delays.read(connection, work) else {
        return true;
    };
    let mut delays = entries.iter().flatten().flat_map(|entry| entry.parse());
    delays.any(|ms| !GUESSED_DELAYS.contains(&Duration::from_millis(ms)))
}
