//! Declaring, deleting and purging queues.

use crate::declaration::{Arguments, Declaration, DeclareKind, Kind, ReplyMode, mismatch};
use crate::method::{ChannelId, ConnectionId, Reply};
use crate::queue::{Queue, State};
use crate::timers::Due;
use crate::{Broker, FalseZeros, Permissions, Time};
use std::collections::VecDeque;
use std::time::Duration;

/// How long the broker waits for the counts of a quorum queue's leader.
const LEADER_TIMEOUT: Duration = Duration::from_millis(250);

impl Broker {
    pub(super) fn declare(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        declaration: &Declaration,
    ) {
        if let Err((code, text)) = self.declared(id, declaration) {
            self.refuse(id, channel, code, text);
            return;
        }
        let Some(queue) = self.queues.get(&declaration.queue) else {
            return;
        };
        if declaration.reply_mode != ReplyMode::Wanted {
            return;
        }
        let (until, cause) = self.false_zeros;
        let is_false = queue.kind == Kind::Quorum && self.now < until;
        let (ready, consumers) = if is_false {
            (0, 0)
        } else {
            (queue.len(), queue.subscribed() as u64)
        };
        if is_false && cause == FalseZeros::SlowLeader {
            self.pause(id, channel, Due::CountTimedOut(id, channel), LEADER_TIMEOUT);
        } else {
            self.send(id, channel, Reply::Declared { ready, consumers });
        }
    }

    fn declared(
        &mut self,
        id: ConnectionId,
        declaration: &Declaration,
    ) -> Result<(), (u16, String)> {
        let name = &declaration.queue;
        let existing = self.queues.get(name);
        let arguments = match &declaration.declare_kind {
            DeclareKind::Passive => {
                return match existing {
                    None => Err(no_queue(name)),
                    Some(queue) if queue.state == State::NodeDown => Err(home_down(name)),
                    Some(_) => Ok(()),
                };
            }
            DeclareKind::Durable(arguments) => arguments,
            DeclareKind::Transient => return Err(not_durable(name)),
        };
        if self.settings.permissions == Permissions::NoConfigure {
            return Err(self.forbidden("configure access", &format!("queue '{name}'")));
        }
        let kind = arguments.kind().unwrap_or(self.settings.default_type);
        match existing {
            None => self.create(name, kind, arguments.clone(), Some((self.now, id))),
            Some(queue) if queue.state == State::NodeDown => return Err(home_down(name)),
            Some(queue) => {
                let existing = (queue.kind, &queue.arguments);
                let wanted = (kind, arguments);
                if let Some(text) = mismatch(name, existing, wanted, self.settings.series) {
                    return Err((406, text));
                }
            }
        }
        Ok(())
    }

    /// Creates a queue.
    pub(super) fn create(
        &mut self,
        name: &str,
        kind: Kind,
        arguments: Arguments,
        created: Option<(Time, ConnectionId)>,
    ) {
        let queue = Queue::new(kind, arguments, created);
        self.queues.insert(name.to_owned(), queue);
    }

    pub(super) fn delete(&mut self, id: ConnectionId, channel: ChannelId, name: &str) {
        /// How long it takes to delete a queue without a leader. Measured with 3.10.
        const WITHOUT_LEADER: Duration = Duration::from_secs(5);
        let state = self.queues.get(name).map(|queue| queue.state);
        let messages = self.remove(name);
        self.send(id, channel, Reply::Deleted { messages });
        if state == Some(State::Dead) {
            self.pause(id, channel, Due::ResumeChannel(id, channel), WITHOUT_LEADER);
        }
    }

    /// Removes a queue and cancels its consumers. Returns its message count.
    pub(super) fn remove(&mut self, name: &str) -> u64 {
        let Some(mut queue) = self.queues.remove(name) else {
            return 0;
        };
        for subscriber in queue.take_consumers() {
            self.cancel_by_broker(subscriber);
        }
        queue.len()
    }

    pub(super) fn purge(&mut self, id: ConnectionId, channel: ChannelId, name: &str) {
        if let Some(queue) = self.queues.get_mut(name) {
            queue.ready.clear();
        }
        self.send(id, channel, Reply::Purged);
    }

    /// Blocks a channel during a slow request, and schedules `then` for its end.
    pub(super) fn pause(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        then: Due,
        after: Duration,
    ) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.busy.insert(channel, VecDeque::new());
            self.timers.schedule(self.now + after, then);
        }
    }

    pub(super) fn forbidden(&self, access: &str, what: &str) -> (u16, String) {
        let access = match self.settings.series {
            crate::Series::V3_10 => "access",
            crate::Series::V4_0 | crate::Series::V4_3 => access,
        };
        let user = &self.settings.user;
        let text =
            format!("ACCESS_REFUSED - {access} to {what} in vhost '/' refused for user '{user}'");
        (403, text)
    }
}

pub(super) fn no_queue(name: &str) -> (u16, String) {
    (404, format!("NOT_FOUND - no queue '{name}' in vhost '/'"))
}

pub(super) fn home_down(name: &str) -> (u16, String) {
    let text = format!(
        "NOT_FOUND - home node 'rabbit@other' of durable queue '{name}' in vhost '/' is down or \
         inaccessible"
    );
    (404, text)
}

fn not_durable(name: &str) -> (u16, String) {
    let text = format!(
        "PRECONDITION_FAILED - inequivalent arg 'durable' for queue '{name}' in vhost '/': \
         received 'false' but current is 'true'"
    );
    (406, text)
}
