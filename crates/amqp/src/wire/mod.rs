//! The stream between amiquip and the socket or TLS, which validates and adjusts frames.
//!
//! amiquip trusts the sizes that a peer announces: an HTTP server on the port made it allocate 1.3
//! GB. `frames` therefore scans incoming frame headers and rejects a peer that does not speak AMQP
//! 0-9-1 or exceeds the negotiated sizes, before anything is allocated. It also records the reason
//! of a `connection.close`, which amiquip reports at most once.
//!
//! `outbound` rewrites some outgoing frames, using `start_ok` for the client properties and
//! `early_replies` to save round trips. `gate` coalesces writes.

mod early_replies;
mod frames;
#[cfg(test)]
mod fuzz;
mod gate;
mod outbound;
mod start_ok;

pub(super) use frames::{FRAME_MAX, Violation};
pub(super) use gate::Gate;

use crate::round_trip::RoundTrip;
use crate::route::Route;
use amiquip::IoStream;
use early_replies::Abandoned;
use frames::FrameScanner;
use mio::event::Evented;
use mio::unix::EventedFd;
use mio::{Poll, PollOpt, Ready, Registration, SetReadiness, Token};
use outbound::{Outbound, Outgoing};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use wq_base::{Fault, Limit, Reply};

/// Connection state that the I/O thread shares with the threads that use the connection.
#[derive(Debug, Default)]
pub(super) struct WireState {
    /// The reply code and text of the broker's `connection.close`, once the broker has sent it.
    pub(super) close: OnceLock<Reply>,
    /// The protocol violation, if any, because of which this client dropped the connection.
    pub(super) violation: OnceLock<Violation>,
    /// The TLS error, which amiquip would report as a generic socket error.
    pub(super) tls_failure: OnceLock<Fault>,
    /// Whether `connection.open-ok` has arrived.
    pub(super) opened: AtomicBool,
    /// The negotiated maximum frame size in bytes.
    pub(super) frame_max: AtomicU32,
    /// The broker's limit on the channels of this connection, or 0 for none.
    pub(super) channel_max: AtomicU16,
    /// The facts about the broker that this connection shares with later connections. The field is set only when the
    /// connection starts to send requests concurrently, each on its own channel. If that exceeds the broker's limit on
    /// channels, this is noted in the `Route`, so that later connections send one request at a time.
    pub(super) pipelined: OnceLock<Route>,
    pub(super) abandoned: Abandoned,
    /// The total bytes written to the transport.
    pub(super) written: AtomicU64,
    /// How quickly the broker replies.
    pub(super) round_trip: RoundTrip,
    /// Holds back writes briefly to coalesce them.
    pub(super) gate: Gate,
    /// Whether amiquip has dropped the stream.
    pub(super) is_dropped: AtomicBool,
}

/// The protocol header with which an AMQP 0-9-1 client starts.
const PROTOCOL_HEADER: [u8; 8] = *b"AMQP\0\0\x09\x01";

/// The minimum number of bytes that publishing one message writes: a `basic.publish` frame and a content header frame,
/// without names, properties or body.
const MIN_PUBLISH_BYTES: u64 = (7 + 9 + 1) + (7 + 14 + 1);

/// The maximum number of `connection.blocked` frames that are accepted without an unblock in between. RabbitMQ sends
/// only one frame for each reason to block.
const MAX_CONSECUTIVE_BLOCKS: u64 = 1000;

/// A non-blocking socket, with or without TLS.
pub(super) trait Transport: Read + Write + Send {}

impl<T: Read + Write + Send> Transport for T {}

/// The stream that amiquip reads and writes. It wraps the socket, validates incoming frames and rewrites a few outgoing
/// frames.
pub(super) struct GuardedStream {
    transport: Box<dyn Transport>,
    /// The socket under `transport`, for mio's poll.
    socket: RawFd,
    inbound: FrameScanner,
    outbound: Outbound,
    /// The rewritten frames that are currently being written in place of the bytes that amiquip offered.
    replacement: Option<Replacement>,
    /// Wakes amiquip's event loop for data that is buffered here rather than in the socket.
    waker: SetReadiness,
    waker_registration: Registration,
    wire: Arc<WireState>,
}

/// Bytes to write instead of the first `original_len` bytes that amiquip offers.
struct Replacement {
    bytes: VecDeque<u8>,
    original_len: usize,
}

impl GuardedStream {
    /// Wraps `transport` and sends the AMQP protocol header at once, so that the header travels while amiquip
    /// initializes.
    pub(super) fn new(
        mut transport: Box<dyn Transport>,
        socket: RawFd,
        connection_name: &str,
        expected_queue: Option<&str>,
        wire: Arc<WireState>,
    ) -> Self {
        // A write error can be ignored here, because it recurs on amiquip's first write and is reported then.
        let sent = transport.write(&PROTOCOL_HEADER).unwrap_or(0);
        let unsent = PROTOCOL_HEADER[sent..].to_vec();

        let (waker_registration, waker) = Registration::new2();
        let mut outbound = Outbound::new(connection_name.to_owned(), expected_queue);
        outbound.early_replies.abandoned = wire.abandoned.clone();

        Self {
            transport,
            socket,
            inbound: FrameScanner::default(),
            outbound,
            // When amiquip writes the protocol header itself, send only the part that is still unsent.
            replacement: Some(Replacement {
                bytes: unsent.into(),
                original_len: PROTOCOL_HEADER.len(),
            }),
            waker,
            waker_registration,
            wire,
        }
    }

    /// Validates `bytes` from the broker, and records in `self.wire` what they reveal, such as the negotiated limits
    /// and the reason for a close.
    fn check(&mut self, bytes: &mut [u8]) -> Result<(), Violation> {
        let inbound = &mut self.inbound;
        let wire = &self.wire;

        if let Some(close) = inbound.scan(bytes)? {
            if let (Some(route), Some(Limit::Channels)) = (wire.pipelined.get(), close.limit()) {
                route.record_channel_limit();
            }
            let _ = wire.close.set(close);
        }

        wire.opened.store(inbound.is_open, Ordering::Relaxed);
        wire.channel_max
            .store(inbound.channel_max, Ordering::Relaxed);
        let frame_max = inbound.frame_max();
        wire.frame_max.store(frame_max, Ordering::Relaxed);

        let max_replies = wire.written.load(Ordering::Relaxed) / MIN_PUBLISH_BYTES * 2;
        if inbound.replies > max_replies || inbound.consecutive_blocks > MAX_CONSECUTIVE_BLOCKS {
            return Err(Violation::TooManyReplies);
        }

        Ok(())
    }

    /// Starts pipelining if the connection has asked for it. Pipelining splits the incoming bytes into frames, so it
    /// does not start until a frame boundary is known.
    fn start_pipelining_if_wanted(&mut self) {
        let replies = &mut self.outbound.early_replies;
        let wants_pipelining = self.wire.pipelined.get().is_some();
        let knows_boundary = replies.is_channel_opened_early || self.inbound.is_between_frames();
        if wants_pipelining && knows_boundary {
            replies.is_pipelined = true;
        }
    }

    /// Writes `self.replacement`, the rewritten frames that are sent instead of the bytes that amiquip asked to write.
    /// Returns the length of amiquip's original bytes, but only once the whole replacement is written. Until then it
    /// fails with `WouldBlock`, which makes amiquip repeat its write.
    fn write_replacement(&mut self) -> io::Result<usize> {
        let Some(Replacement {
            bytes,
            original_len,
        }) = &mut self.replacement
        else {
            return Ok(0);
        };

        while !bytes.is_empty() {
            match self.transport.write(bytes.as_slices().0)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                count => drop(bytes.drain(..count)),
            }
        }

        let original_len = *original_len;
        self.replacement = None;

        if !self.outbound.early_replies.ready.is_empty() {
            self.waker.set_readiness(Ready::readable())?;
        }

        Ok(original_len)
    }
}

impl Drop for GuardedStream {
    /// Marks the connection as ended. This runs as amiquip's I/O thread exits, just before amiquip's receivers
    /// disconnect.
    fn drop(&mut self) {
        self.wire.is_dropped.store(true, Ordering::Release);
    }
}

impl Read for GuardedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if !self.outbound.early_replies.ready.is_empty() {
                return self.outbound.early_replies.ready.read(buffer);
            }

            let count = self.transport.read(buffer)?;
            self.check(&mut buffer[..count]).map_err(|violation| {
                let _ = self.wire.violation.set(violation);
                io::Error::new(io::ErrorKind::InvalidData, violation.description())
            })?;

            if count == 0 || !self.outbound.early_replies.is_sorting() {
                return Ok(count);
            }
            self.outbound.early_replies.receive(&buffer[..count]);
        }
    }
}

impl Write for GuardedStream {
    /// Writes the start of amiquip's `buffer`, either unchanged or as rewritten by `Outbound`. Returns how many bytes
    /// of `buffer` are dealt with.
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.start_pipelining_if_wanted();

        // A replacement that is left from the previous call must be finished first. amiquip is then repeating that
        // write.
        if self.replacement.is_some() {
            return self.write_replacement();
        }

        match self.outbound.next(buffer, self.inbound.frame_max()) {
            Outgoing::Pass(len) => {
                // During a burst of publishes, the gate delays the write so that several messages share it.
                self.wire.gate.wait();
                let count = self.transport.write(&buffer[..len])?;
                self.outbound.advance(buffer, count);
                self.wire.written.fetch_add(count as u64, Ordering::Relaxed);
                Ok(count)
            }
            Outgoing::Replace {
                bytes,
                original_len,
            } => {
                self.outbound.advance(buffer, original_len);
                self.replacement = Some(Replacement {
                    bytes: bytes.into(),
                    original_len,
                });
                self.write_replacement()
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.transport.flush()
    }
}

impl Evented for GuardedStream {
    fn register(&self, poll: &Poll, token: Token, ready: Ready, opts: PollOpt) -> io::Result<()> {
        EventedFd(&self.socket).register(poll, token, ready, opts)?;
        poll.register(
            &self.waker_registration,
            token,
            Ready::readable(),
            PollOpt::edge(),
        )
    }

    fn reregister(&self, poll: &Poll, token: Token, ready: Ready, opts: PollOpt) -> io::Result<()> {
        EventedFd(&self.socket).reregister(poll, token, ready, opts)
    }

    fn deregister(&self, poll: &Poll) -> io::Result<()> {
        poll.deregister(&self.waker_registration)?;
        EventedFd(&self.socket).deregister(poll)
    }
}

impl IoStream for GuardedStream {}
