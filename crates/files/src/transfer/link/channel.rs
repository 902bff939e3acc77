//! One end of the streams between the user's machine and a host.

use super::lag::Lag;
use super::packet::{FilePacket, MAX_DATA, length};
use super::window::{self, Speed, Window};
use crate::transfer::error::TransferError;
use crate::transfer::traffic::Traffic;
use crossbeam_channel::{Receiver, RecvTimeoutError, Select, Sender, unbounded};
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use wq_base::lock;

/// The maximum number of open streams. Each input on a host needs one.
const MAX_STREAMS: usize = 10_000;

/// The most data that can be waiting here, if the other end keeps to its window.
const MAX_UNREAD: usize = window::MAX_SIZE + MAX_DATA;

/// How long a call may block before its caller gets a chance to give up.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct Channel {
    state: Mutex<State>,
    /// Signals that a stream may be able to send.
    may_send: Condvar,
    /// The packets for the other end. The window limits this queue.
    outgoing: Sender<FilePacket>,
    pub traffic: Arc<Traffic>,
}

#[derive(Default)]
struct State {
    /// The queue of arriving data for each stream that is open at both ends.
    inboxes: HashMap<u32, Sender<Vec<u8>>>,
    /// The bytes in all of these queues.
    unread: usize,
    window: Window,
    lag: Lag,
    /// The streams that wait for room in the window, by their ranks and IDs.
    waiting: BTreeSet<(u64, u32)>,
    /// How many bytes all streams have sent.
    sent: u64,
    /// Whether the streams that have announced files must wait.
    holds_files: bool,
    last_id: u32,
    is_closed: bool,
}

/// One end of one stream. Dropping it closes the stream.
pub(crate) struct Port {
    pub channel: Arc<Channel>,
    id: u32,
    inbox: Receiver<Vec<u8>>,
    /// The stream with the lowest rank sends first.
    rank: u64,
}

impl Channel {
    /// Returns a new channel, and the packets that the caller must bring to the other end.
    pub(crate) fn new(traffic: Arc<Traffic>) -> (Arc<Self>, Receiver<FilePacket>) {
        let (outgoing, packets) = unbounded();
        let channel = Self {
            state: Mutex::default(),
            may_send: Condvar::new(),
            outgoing,
            traffic,
        };
        (Arc::new(channel), packets)
    }

    /// Starts a stream. Only a host does this.
    pub(crate) fn open(self: &Arc<Self>) -> Result<Port, TransferError> {
        let mut state = lock(&self.state);
        state.last_id = state.last_id.wrapping_add(1);
        let id = state.last_id;

        let port = self.add(&mut state, id).ok_or(TransferError::Closed)?;
        self.emit(FilePacket::Open(id));
        Ok(port)
    }

    /// Handles a `packet` from the other end, and returns the stream that the packet starts, if any. Never blocks.
    pub(crate) fn receive(self: &Arc<Self>, packet: FilePacket) -> Option<Port> {
        let mut state = lock(&self.state);
        match packet {
            FilePacket::Open(id) => {
                let port = self.add(&mut state, id);
                if port.is_none() {
                    self.emit(FilePacket::Close(id));
                }
                return port;
            }
            FilePacket::Data(id, data) => self.deliver(&mut state, id, data),
            FilePacket::Close(id) => {
                state.inboxes.remove(&id);
                self.may_send.notify_all();
            }
            FilePacket::Confirm { bytes, sent_ms } => {
                let now = Instant::now();
                let lag = state.lag.measure(sent_ms, now);
                state.window.on_confirmed(bytes as usize, lag, now);
                self.may_send.notify_all();
            }
        }
        None
    }

    /// Leaves the link to messages, until [`Self::release_files`].
    pub(crate) fn hold_files(&self) {
        lock(&self.state).holds_files = true;
    }

    pub(crate) fn release_files(&self) {
        lock(&self.state).holds_files = false;
    }

    pub(crate) fn speed(&self) -> Speed {
        lock(&self.state).window.speed(Instant::now())
    }

    /// Ends all streams, because the ssh session has ended. Data that has arrived can still be read.
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.inboxes.clear();
        self.may_send.notify_all();
    }

    fn add(self: &Arc<Self>, state: &mut State, id: u32) -> Option<Port> {
        let has_room = state.inboxes.len() < MAX_STREAMS;
        if state.is_closed || !has_room || state.inboxes.contains_key(&id) {
            return None;
        }

        let (sender, inbox) = unbounded();
        state.inboxes.insert(id, sender);
        Some(Port {
            channel: Arc::clone(self),
            id,
            inbox,
            rank: 0,
        })
    }

    fn deliver(&self, state: &mut State, id: u32, data: Vec<u8>) {
        // An end that ignores its window must not fill the memory here.
        if state.unread + data.len() > MAX_UNREAD {
            state.inboxes.remove(&id);
        }

        match state.inboxes.get(&id) {
            Some(inbox) => {
                state.unread += data.len();
                let _ = inbox.send(data);
            }
            None => self.emit_confirmation(state, &data),
        }
    }

    fn confirm(&self, data: &[u8]) {
        let mut state = lock(&self.state);
        state.unread = state.unread.saturating_sub(data.len());
        self.emit_confirmation(&mut state, data);
    }

    fn emit_confirmation(&self, state: &mut State, data: &[u8]) {
        self.emit(FilePacket::Confirm {
            bytes: length(data),
            sent_ms: state.lag.clock_ms(Instant::now()),
        });
    }

    fn emit(&self, packet: FilePacket) {
        let _ = self.outgoing.send(packet);
    }
}

impl Port {
    /// Announces that this many `bytes` follow. The stream that could finish first gets the link, so a small file
    /// overtakes a large one. But a file is never overtaken by more bytes than it has.
    pub(crate) fn announce(&mut self, bytes: u64) {
        self.rank = match bytes {
            0 => 0,
            _ => lock(&self.channel.state).sent.saturating_add(bytes),
        };
    }

    /// Sends `data` as soon as the window has room, in packets that suit the link. Returns the size that suits it now.
    pub(crate) fn send(
        &self,
        mut data: Vec<u8>,
        must_stop: impl Fn() -> bool,
    ) -> Result<usize, TransferError> {
        let mut packet_size = 0;
        while !data.is_empty() {
            let (mut state, room) = self.await_turn(&must_stop)?;
            let rest = data.split_off(room.min(data.len()));

            state.sent += data.len() as u64;
            state.window.on_sent(data.len(), Instant::now());
            self.channel.emit(FilePacket::Data(self.id, data));
            data = rest;
            packet_size = room;
        }
        Ok(packet_size)
    }

    /// Waits until this stream may send, and returns how many bytes.
    fn await_turn(
        &self,
        must_stop: impl Fn() -> bool,
    ) -> Result<(MutexGuard<'_, State>, usize), TransferError> {
        let channel = &self.channel;
        let mut state = lock(&channel.state);
        let place = (self.rank, self.id);
        state.waiting.insert(place);

        let room = loop {
            let is_stream_open = state.inboxes.contains_key(&self.id);
            if !is_stream_open {
                break Err(TransferError::Closed);
            }
            if must_stop() {
                break Err(TransferError::Interrupted);
            }

            let is_held = state.holds_files && self.rank > 0;
            let is_first_in_line = state.waiting.first() == Some(&place);
            if let Some(room) = state
                .window
                .room(Instant::now())
                .filter(|_| is_first_in_line && !is_held)
            {
                break Ok(room);
            }

            let waited = channel.may_send.wait_timeout(state, POLL_INTERVAL);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        };

        // Leave the line even after an error, or the streams behind this one would wait forever.
        state.waiting.remove(&place);
        if !state.waiting.is_empty() {
            channel.may_send.notify_all();
        }
        Ok((state, room?))
    }

    /// Waits for the data of the next packet.
    pub(crate) fn receive(&self, must_stop: impl Fn() -> bool) -> Result<Vec<u8>, TransferError> {
        while !must_stop() {
            match self.inbox.recv_timeout(POLL_INTERVAL) {
                Ok(data) => {
                    self.channel.confirm(&data);
                    return Ok(data);
                }
                Err(RecvTimeoutError::Disconnected) => return Err(TransferError::Closed),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
        Err(TransferError::Interrupted)
    }

    /// Waits briefly for data, and returns whether [`Self::receive`] would return at once.
    pub(crate) fn poll(&self) -> bool {
        let mut select = Select::new();
        select.recv(&self.inbox);
        select.ready_timeout(POLL_INTERVAL).is_ok() && (!self.inbox.is_empty() || !self.is_open())
    }

    pub(crate) fn is_open(&self) -> bool {
        lock(&self.channel.state).inboxes.contains_key(&self.id)
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        lock(&self.channel.state).inboxes.remove(&self.id);

        // Unread data would occupy the other end's window for ever.
        for data in self.inbox.try_iter() {
            self.channel.confirm(&data);
        }
        self.channel.emit(FilePacket::Close(self.id));
    }
}
