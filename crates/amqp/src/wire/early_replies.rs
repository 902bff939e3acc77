//! Saves the round trips of requests that amiquip waits for, although nothing depends on their replies.
//!
//! - The first `channel.open` is sent together with `connection.open`. The broker's replies are held
//!   back until amiquip writes its own `channel.open`, which is dropped.
//! - On a pipelined connection, this module answers amiquip's `channel.open` and `basic.qos`
//!   immediately, and drops the broker's replies when they arrive. This is safe because the broker can
//!   refuse either request only by closing the connection.
//! - The `basic.cancel` of an [`Abandoned`] consumer is answered early in the same way. amiquip would
//!   treat a later delivery as a protocol error, so the channel's incoming frames are dropped until the
//!   channel closes.

use super::frames::{CHANNEL_CLOSE, Frame, METHOD, frame};
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use wq_base::lock;

/// The channel number that amiquip gives to the first channel of a connection.
const CHANNEL: u16 = 1;
/// `channel.open`, as amiquip writes it: class, method, and an empty string.
const OPEN: [u8; 5] = [0, 20, 0, 10, 0];
/// The class and method IDs of `queue.declare`.
const QUEUE_DECLARE: [u8; 4] = [0, 50, 0, 10];
/// The `passive` and `no-wait` flags of `queue.declare`. With both set, the broker replies only if the queue is
/// missing.
const PASSIVE_NOWAIT: u8 = 0b1_0001;

/// The maximum number of bytes from the broker that are buffered for the first channel, which this module opens early,
/// before amiquip knows of it. The size fits the longest `channel.close`. Frames beyond the limit go straight to
/// amiquip, which drops the connection because it does not know their channel.
const HELD_MAX: usize = 1024;

/// The requests that this module answers itself, so that amiquip need not wait for the broker: `channel.open` and
/// `basic.qos`. Each entry holds the request's class and method IDs, and the payload of the reply.
const ANSWERS: [([u8; 4], &[u8]); 2] = [
    ([0, 20, 0, 10], &[0, 20, 0, 11, 0, 0, 0, 0]),
    ([0, 60, 0, 10], &[0, 60, 0, 11]),
];
const CHANNEL_CLOSE_OK: [u8; 4] = [0, 20, 0, 41];
const CANCEL: [u8; 4] = [0, 60, 0, 30];
const CANCEL_OK: [u8; 4] = [0, 60, 0, 31];

/// The tags of the consumers that are being cancelled only so that their channel can be closed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Abandoned(Arc<Mutex<BTreeSet<Vec<u8>>>>);

impl Abandoned {
    /// Runs `cancel`, which must cancel the consumer with `tag`. The tag is in this set during the call, so that the
    /// cancel request can be answered locally and need not wait for the broker.
    pub(crate) fn during(&self, tag: &[u8], cancel: impl FnOnce()) {
        self.tags().insert(tag.to_vec());
        cancel();
        self.tags().remove(tag);
    }

    fn tags(&self) -> MutexGuard<'_, BTreeSet<Vec<u8>>> {
        lock(&self.0)
    }
}

/// Filters the frames from the broker before amiquip reads them. To save round trips, it gives amiquip some replies
/// before the broker sends them, and opens the first channel before amiquip asks for it.
#[derive(Debug, Default)]
pub(super) struct EarlyReplies {
    /// The frames that are sent together with `connection.open`: the first `channel.open` and an optional passive
    /// declare.
    request: Vec<u8>,
    /// Whether the first `channel.open` has been sent on amiquip's behalf, and amiquip has not yet opened that channel
    /// itself.
    pub(super) is_channel_opened_early: bool,
    /// Whether some of amiquip's requests are answered locally, without waiting for the broker. Turning this on makes
    /// incoming bytes be split into frames, which must start at a frame boundary. So set it only between two incoming
    /// frames, or while `is_channel_opened_early` is true and they are being split already.
    pub(super) is_pipelined: bool,
    pub(super) abandoned: Abandoned,
    /// The channel and payload of each reply that was generated locally so that amiquip need not wait for the broker.
    /// When the broker's real reply arrives, it is recognized by this list and dropped.
    answered: Vec<(u16, Vec<u8>)>,
    /// The channels whose consumer was cancelled without waiting for the broker. Their incoming frames are dropped,
    /// except those that close the channel.
    muted: BTreeSet<u16>,
    /// An incomplete frame from the broker.
    partial: Vec<u8>,
    /// The broker's frames for the first channel, buffered until amiquip has opened that channel.
    held: Vec<u8>,
    /// The bytes that are ready for amiquip to read.
    pub(super) ready: VecDeque<u8>,
}

impl EarlyReplies {
    /// Prepares the first `channel.open`, followed by a passive declare of `queue` if a queue is given.
    pub(super) fn new(queue: Option<&str>) -> Self {
        let mut request = frame(METHOD, CHANNEL, &OPEN);
        request.extend(queue.map_or_default(passive_declare));
        Self {
            request,
            ..Self::default()
        }
    }

    /// Returns the frames that open the first channel on amiquip's behalf, and starts to buffer the broker's replies on
    /// that channel.
    pub(super) fn start(&mut self) -> &[u8] {
        self.is_channel_opened_early = true;
        &self.request
    }

    /// Lets amiquip read the frames that were buffered for the first channel. Call this once amiquip has opened that
    /// channel itself.
    pub(super) fn release(&mut self) {
        self.is_channel_opened_early = false;
        self.ready.extend(self.held.drain(..));
        if !self.is_pipelined {
            self.ready.extend(self.partial.drain(..));
        }
    }

    /// Returns the payload of a reply to `request` that amiquip can be given at once, or `None` if amiquip must wait
    /// for the broker's reply.
    pub(super) fn reply_to(&self, request: Frame<'_>) -> Option<Vec<u8>> {
        if !self.is_pipelined {
            return None;
        }

        if request.is(CANCEL) {
            // The arguments of `basic.cancel` are the tag's length, the consumer tag and one byte of flags.
            let (_, arguments) = request.payload.get(CANCEL.len()..)?.split_last()?;
            let is_abandoned = self.abandoned.tags().contains(arguments.get(1..)?);
            if !is_abandoned {
                return None;
            }
            return Some([&CANCEL_OK, arguments].concat());
        }

        let (_, reply) = ANSWERS.iter().find(|(method, _)| request.is(*method))?;
        Some(reply.to_vec())
    }

    /// Queues `reply` on `channel` for amiquip to read, and arranges for the broker's own reply to be dropped.
    pub(super) fn answer(&mut self, channel: u16, reply: Vec<u8>) {
        self.ready.extend(frame(METHOD, channel, &reply));

        if reply.starts_with(&CANCEL_OK) {
            self.muted.insert(channel);
        } else {
            // Stop dropping the frames of this channel number, because a new channel may be reusing the number.
            self.muted.remove(&channel);
            self.answered.push((channel, reply));
        }
    }

    /// Whether bytes from the broker must be filtered by [`Self::receive`] instead of going straight to amiquip.
    pub(super) fn is_sorting(&self) -> bool {
        self.is_channel_opened_early || self.is_pipelined
    }

    /// Splits incoming `bytes` into frames, and drops each frame, holds it back or passes it on to
    /// amiquip. The frame sizes must already be validated.
    pub(super) fn receive(&mut self, bytes: &[u8]) {
        let mut incoming = std::mem::take(&mut self.partial);
        incoming.extend(bytes);

        let mut offset = 0;
        while let Some(frame) = Frame::complete(&incoming[offset..]) {
            let end = offset + frame.len;
            self.filter_frame(frame, &incoming[offset..end]);
            offset = end;

            // A channel that the broker has closed gets no further replies.
            if frame.is(CHANNEL_CLOSE) {
                self.answered
                    .retain(|(channel, _)| *channel != frame.channel);
            }
        }

        incoming.drain(..offset);
        self.partial = incoming;
    }

    /// Drops `frame`, holds it back or passes it on to amiquip. `bytes` is the frame's encoding.
    fn filter_frame(&mut self, frame: Frame<'_>, bytes: &[u8]) {
        if let Some(position) = self.position_in_answered(frame) {
            // amiquip already has a locally generated copy of this reply, so drop the frame.
            self.answered.remove(position);
            return;
        }

        if self.muted.contains(&frame.channel) {
            // amiquip takes this channel's consumer as cancelled already, so pass on only the channel's closing.
            if frame.is(CHANNEL_CLOSE) || frame.is(CHANNEL_CLOSE_OK) {
                self.ready.extend(bytes);
            }
            return;
        }

        let is_channel_unknown_to_amiquip =
            self.is_channel_opened_early && frame.channel == CHANNEL;
        if is_channel_unknown_to_amiquip && self.held.len() < HELD_MAX {
            self.held.extend(bytes);
        } else {
            self.ready.extend(bytes);
        }
    }

    /// Finds the locally generated reply that has the same channel and method as the broker's `frame`.
    fn position_in_answered(&self, frame: Frame<'_>) -> Option<usize> {
        self.answered.iter().position(|(channel, reply)| {
            *channel == frame.channel && reply.first_chunk().is_some_and(|method| frame.is(*method))
        })
    }
}

/// Encodes a passive, no-wait `queue.declare` on the first channel, a combination that amiquip does
/// not offer. Names have at most 255 bytes.
fn passive_declare(queue: &str) -> Vec<u8> {
    let name = &queue.as_bytes()[..queue.len().min(255)];
    let payload = [
        &QUEUE_DECLARE[..],
        &[0, 0, u8::try_from(name.len()).unwrap_or(u8::MAX)],
        name,
        &[PASSIVE_NOWAIT, 0, 0, 0, 0],
    ]
    .concat();
    frame(METHOD, CHANNEL, &payload)
}
