//! Connections: opening, request ordering, blocking and closing.

use crate::channel::Channel;
use crate::method::{ChannelId, ConnectionId, Reply, ReplyMode, Request};
use crate::{Alarm, Broker, Power};
use std::collections::{BTreeMap, VecDeque};

/// A connection, as the broker sees it.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    pub channels: BTreeMap<ChannelId, Channel>,
    /// Input that is buffered while the connection is blocked or the broker is frozen.
    unread: VecDeque<Input>,
    flow: Flow,
    /// Requests queued behind a slow request, by channel.
    pub busy: BTreeMap<ChannelId, VecDeque<Request>>,
}

/// What the broker receives on a connection.
#[derive(Clone, Debug)]
pub enum Input {
    Request(ChannelId, Request),
    /// The client is gone, or has closed the connection.
    End,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Flow {
    #[default]
    Running,
    /// The connection published during an alarm.
    Blocked,
}

impl Broker {
    /// Accepts a connection. Returns `None` if the broker is down or frozen.
    pub fn open(&mut self) -> Option<ConnectionId> {
        if self.power != Power::On {
            return None;
        }
        self.connected += 1;
        let id = ConnectionId(self.connected);
        self.connections.insert(id, Connection::default());
        Some(id)
    }

    /// Buffers input from a client and processes it if possible.
    pub fn receive(&mut self, id: ConnectionId, input: Input) {
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        connection.unread.push_back(input);
        self.read(id);
    }

    fn read(&mut self, id: ConnectionId) {
        while self.power == Power::On {
            let Some(connection) = self.connections.get_mut(&id) else {
                return;
            };
            if connection.flow == Flow::Blocked {
                return;
            }
            let Some(input) = connection.unread.pop_front() else {
                return;
            };
            match input {
                Input::End => self.end(id),
                Input::Request(channel, request) => {
                    let Some(body) = body_of(&request).filter(|_| self.alarm == Alarm::On) else {
                        self.request(id, channel, request);
                        continue;
                    };
                    // The broker stops reading after the content header.
                    connection.flow = Flow::Blocked;
                    if body > 0 {
                        let later = Input::Request(channel, request.clone());
                        connection.unread.push_front(later);
                    }
                    self.send(id, 0, Reply::Blocked);
                    if body == 0 {
                        self.request(id, channel, request);
                    }
                }
            }
        }
    }

    /// Processes the buffered input of all connections.
    pub(super) fn read_all(&mut self) {
        let ids: Vec<ConnectionId> = self.connections.keys().copied().collect();
        for id in ids {
            self.read(id);
        }
    }

    /// Unblocks all connections after an alarm.
    pub(super) fn unblock_all(&mut self) {
        let ids: Vec<ConnectionId> = self.connections.keys().copied().collect();
        for id in ids {
            if let Some(connection) = self.connections.get_mut(&id)
                && connection.flow == Flow::Blocked
            {
                connection.flow = Flow::Running;
                self.send(id, 0, Reply::Unblocked);
                self.read(id);
            }
        }
    }

    fn request(&mut self, id: ConnectionId, channel: ChannelId, request: Request) {
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        if let Some(queued) = connection.busy.get_mut(&channel) {
            queued.push_back(request);
            return;
        }
        if matches!(request, Request::Open) {
            connection.channels.insert(channel, Channel::default());
            self.send(id, channel, Reply::Opened);
            return;
        }
        if !connection.channels.contains_key(&channel) {
            // Requests in flight when the broker closed the channel are ignored.
            return;
        }
        match request {
            Request::Open => {}
            Request::Close => {
                self.send(id, channel, Reply::Closed);
                self.close_channel(id, channel);
            }
            Request::Declare(declaration) => self.declare(id, channel, &declaration),
            Request::Delete(queue) => self.delete(id, channel, &queue),
            Request::Purge(queue) => self.purge(id, channel, &queue),
            Request::Confirms(reply_mode) => self.confirms(id, channel, reply_mode),
            Request::Publish(publish) => self.publish(id, channel, &publish),
            Request::Prefetch(count) => {
                if let Some(channel) = self.channel(id, channel) {
                    channel.prefetch = count;
                }
                self.send(id, channel, Reply::PrefetchSet);
            }
            Request::Consume {
                queue,
                consumer,
                ack_mode,
            } => self.consume(id, channel, &queue, consumer, ack_mode),
            Request::Cancel(consumer) => {
                // The queue sends `cancel-ok`, so it follows the queue's earlier deliveries.
                self.flush_deliveries(id, channel);
                self.cancel(id, channel, consumer);
            }
            Request::Get(queue) => self.get(id, channel, &queue),
            Request::Settle { tag, multiple, how } => self.settle(id, channel, tag, multiple, how),
        }
        self.flush_deliveries(id, channel);
    }

    fn confirms(&mut self, id: ConnectionId, channel: ChannelId, reply_mode: ReplyMode) {
        if let Some(channel) = self.channel(id, channel) {
            channel.confirms.get_or_insert_default();
        }
        if reply_mode == ReplyMode::Wanted {
            self.send(id, channel, Reply::ConfirmsOn);
        }
    }

    /// Resumes a channel after a slow request.
    pub(super) fn resume_channel(&mut self, id: ConnectionId, channel: ChannelId) {
        let connection = self.connections.get_mut(&id);
        let queued = connection.and_then(|connection| connection.busy.remove(&channel));
        for request in queued.unwrap_or_default() {
            self.request(id, channel, request);
        }
    }

    pub(super) fn channel(&mut self, id: ConnectionId, channel: ChannelId) -> Option<&mut Channel> {
        self.connections.get_mut(&id)?.channels.get_mut(&channel)
    }

    /// Closes a channel with a channel-level error.
    pub(super) fn refuse(&mut self, id: ConnectionId, channel: ChannelId, code: u16, text: String) {
        self.send(id, channel, Reply::ChannelClosed { code, text });
        self.close_channel(id, channel);
    }

    /// Closes a connection with a connection-level error.
    pub(super) fn close_with_error(&mut self, id: ConnectionId, code: u16, text: &str) {
        let text = text.to_owned();
        self.send(id, 0, Reply::ConnectionClosed { code, text });
        self.end(id);
    }

    /// Removes a channel and its consumers, and requeues its unsettled deliveries.
    pub(super) fn close_channel(&mut self, id: ConnectionId, channel: ChannelId) {
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        connection.busy.remove(&channel);
        let Some(closed) = connection.channels.remove(&channel) else {
            return;
        };
        for (consumer, state) in &closed.consumers {
            self.unsubscribe(id, channel, *consumer, &state.queue);
        }
        let mut touched = Vec::new();
        for unsettled in closed.unsettled.into_values() {
            if !touched.contains(&unsettled.queue) {
                touched.push(unsettled.queue.clone());
            }
            self.requeue(unsettled, None);
        }
        for queue in touched {
            self.dispatch(&queue);
        }
    }

    /// Removes a connection and its channels.
    pub(super) fn end(&mut self, id: ConnectionId) {
        let Some(connection) = self.connections.get(&id) else {
            return;
        };
        let channels: Vec<ChannelId> = connection.channels.keys().copied().collect();
        for channel in channels {
            self.close_channel(id, channel);
        }
        self.connections.remove(&id);
    }
}

/// The body size, if `request` is a publish.
fn body_of(request: &Request) -> Option<usize> {
    match request {
        Request::Publish(publish) => Some(publish.task.body.len()),
        _ => None,
    }
}
