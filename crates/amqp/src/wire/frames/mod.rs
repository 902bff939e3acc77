//! AMQP frame parsing and encoding, and an I/O-free scanner that validates a stream of frames
//! without buffering them.

use wq_base::Reply;
use wq_base::refusal::is_expired_token;

/// The largest frame size to negotiate: RabbitMQ's default `frame_max`, which includes the eight
/// bytes of framing.
pub(crate) const FRAME_MAX: u32 = 131_072;

/// The maximum size in bytes of an incoming content header (a message's properties and headers). The limit is generous
/// because a message that exceeded it would be redelivered forever and block the queue. The negotiated frame size would
/// be too strict: the publisher may have negotiated larger frames, and the broker may add headers such as `x-death`
/// after it has checked the size on publish.
pub(super) const CONTENT_HEADER_MAX: u32 = 16 << 20;

/// The maximum size in bytes of an incoming message body, which is the upper bound of RabbitMQ's `max_message_size`. A
/// limit is needed because amiquip allocates whatever size the server announces.
const BODY_MAX: u64 = 512 * 1024 * 1024;

/// The length of a frame header: type, channel and payload size.
pub(super) const HEADER_LEN: usize = 7;
pub(super) const METHOD: u8 = 1;
pub(super) const CONTENT_HEADER: u8 = 2;
pub(super) const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;
/// The byte that terminates every frame.
pub(super) const FRAME_END: u8 = 0xce;
/// The record type of a TLS alert.
const TLS_ALERT: u8 = 21;
/// The maximum length of a `connection.close` up to the end of its reply text: class, method, code,
/// text length and up to 255 bytes of text.
const CLOSE_MAX: usize = 2 + 2 + 2 + 1 + 255;
/// The length of a content header's class, weight and body size fields.
const CONTENT_SIZE_END: usize = 2 + 2 + 8;
/// The heartbeat interval that replaces the broker's proposal in `connection.tune` if the broker proposes 0 (no
/// heartbeats). amiquip picks the smaller of the broker's and the client's proposals, so a 0 would win, and a vanished
/// broker would never be detected.
const HEARTBEAT_SECONDS: u8 = 255;

// Each of these constants holds the class ID and method ID with which an AMQP method frame's payload starts.
const CONNECTION_TUNE: [u8; 4] = [0, 10, 0, 30];
const CONNECTION_OPEN_OK: [u8; 4] = [0, 10, 0, 41];
const CONNECTION_CLOSE: [u8; 4] = [0, 10, 0, 50];
const CONNECTION_BLOCKED: [u8; 4] = [0, 10, 0, 60];
const CONNECTION_UNBLOCKED: [u8; 4] = [0, 10, 0, 61];
pub(super) const CHANNEL_CLOSE: [u8; 4] = [0, 20, 0, 40];
const BASIC_RETURN: [u8; 4] = [0, 60, 0, 50];
const BASIC_ACK: [u8; 4] = [0, 60, 0, 80];
const BASIC_NACK: [u8; 4] = [0, 60, 0, 120];

/// Validates the AMQP frames that the server sends, however they are split across reads.
#[derive(Debug, Default)]
pub(super) struct FrameScanner {
    /// The current frame's header, and the start of its payload as far as validation needs it.
    pub(super) head: Vec<u8>,
    /// The bytes of the current frame still to skip, including the frame-end byte.
    remaining: usize,
    seen_first: bool,
    /// The maximum frame size that the broker proposed in `connection.tune`.
    frame_max: u32,
    /// The broker's limit on channels in `connection.tune`, or 0 for none.
    pub(super) channel_max: u16,
    /// Whether the handshake is complete.
    pub(super) is_open: bool,
    /// The number of publisher confirms and returned (unroutable) messages received so far. A broker that sends more
    /// than two per published message is disconnected, because amiquip would buffer them without a limit.
    pub(super) replies: u64,
    /// The number of `connection.blocked` frames since the last `connection.unblocked`. A broker that sends too many is
    /// disconnected, because amiquip would buffer them without a limit.
    pub(super) consecutive_blocks: u64,
}

/// What the head of a frame has revealed that [`FrameScanner::scan`] must act on.
enum Finding {
    Nothing,
    /// The broker's `connection.tune` proposes a heartbeat of 0.
    NoHeartbeat,
    /// The broker closes the connection for this reason.
    Close(Reply),
}

impl FrameScanner {
    /// Validates the next `bytes` from the server. If they propose a heartbeat of 0 (none) in `connection.tune`,
    /// overwrites it with a nonzero interval. Returns the broker's reply code and text if the bytes contain a
    /// `connection.close`.
    pub(super) fn scan(&mut self, mut bytes: &mut [u8]) -> Result<Option<Reply>, Violation> {
        let mut close_reason = None;
        while !bytes.is_empty() {
            if self.remaining > 0 {
                let skipped_len = self.skip_tail(bytes)?;
                bytes = &mut bytes[skipped_len..];
                continue;
            }

            // The head may arrive in pieces.
            let missing_len = self.head_len() - self.head.len();
            let (piece, rest) = bytes.split_at_mut(missing_len.min(bytes.len()));
            bytes = rest;

            match self.extend_head(piece)? {
                // The piece has completed the head, which ends with the heartbeat's low byte.
                Finding::NoHeartbeat => piece[piece.len() - 1] = HEARTBEAT_SECONDS,
                Finding::Close(reason) => close_reason = close_reason.or(Some(reason)),
                Finding::Nothing => {}
            }
        }

        Ok(close_reason)
    }

    /// Skips as much of the current frame's tail (all that follows its head) as the non-empty `bytes` contain, and
    /// checks the frame-end byte. Returns the number of skipped bytes.
    fn skip_tail(&mut self, bytes: &[u8]) -> Result<usize, Violation> {
        let skipped_len = self.remaining.min(bytes.len());
        self.remaining -= skipped_len;

        let is_frame_complete = self.remaining == 0;
        if is_frame_complete && bytes[skipped_len - 1] != FRAME_END {
            return Err(Violation::BadFrame);
        }
        Ok(skipped_len)
    }

    /// Appends `piece` to the current frame's head. If that completes the head, inspects it and moves on to the tail.
    fn extend_head(&mut self, piece: &[u8]) -> Result<Finding, Violation> {
        self.head.extend_from_slice(piece);
        self.check_head()?;

        let is_head_complete = self.head.len() >= self.head_len();
        let tail_len = match Frame::first(&self.head) {
            Some(frame) if is_head_complete => frame.len - self.head.len(),
            _ => return Ok(Finding::Nothing),
        };
        let finding = self.inspect_head()?;

        self.remaining = tail_len;
        self.seen_first = true;
        self.head.clear();
        Ok(finding)
    }

    /// Records what the complete head of the current frame says about the connection, and checks the body size in a
    /// content header. Returns what the caller must act on.
    fn inspect_head(&mut self) -> Result<Finding, Violation> {
        let Some(frame) = Frame::first(&self.head) else {
            return Ok(Finding::Nothing);
        };

        if frame.kind == CONTENT_HEADER {
            check_body_size(frame.payload)?;
            return Ok(Finding::Nothing);
        }
        let Some((method, arguments)) = frame.method_and_arguments() else {
            return Ok(Finding::Nothing);
        };

        match method {
            CONNECTION_TUNE => {
                if let Some(tune) = Tune::parse(arguments)? {
                    return Ok(self.record_tune(tune));
                }
            }
            CONNECTION_CLOSE => {
                if let Some(reason) = parse_close(arguments) {
                    return Ok(Finding::Close(reason));
                }
            }
            CHANNEL_CLOSE
                if parse_close(arguments).is_some_and(|reply| is_expired_token(&reply)) =>
            {
                return Err(Violation::ExpiredToken);
            }
            CONNECTION_OPEN_OK => self.is_open = true,
            CONNECTION_BLOCKED => self.consecutive_blocks += 1,
            CONNECTION_UNBLOCKED => self.consecutive_blocks = 0,
            BASIC_RETURN | BASIC_ACK | BASIC_NACK => self.replies += 1,
            _ => {}
        }
        Ok(Finding::Nothing)
    }

    /// Records the limits that the broker proposes. Returns what the caller must act on.
    fn record_tune(&mut self, tune: Tune) -> Finding {
        self.channel_max = tune.channel_max;
        self.frame_max = tune.frame_max;

        if tune.heartbeat == 0 {
            Finding::NoHeartbeat
        } else {
            Finding::Nothing
        }
    }

    pub(super) fn is_between_frames(&self) -> bool {
        self.remaining == 0 && self.head.is_empty()
    }

    /// Returns the negotiated maximum frame size.
    pub(super) fn frame_max(&self) -> u32 {
        match self.frame_max {
            // 0 means that the broker has no limit.
            0 => FRAME_MAX,
            max => max.min(FRAME_MAX),
        }
    }

    /// Returns how many bytes of the current frame to inspect, given the part that has arrived so far.
    fn head_len(&self) -> usize {
        let Some(frame) = Frame::first(&self.head) else {
            return HEADER_LEN;
        };

        let inspected = match (frame.kind, frame.channel) {
            (METHOD, 0) => CLOSE_MAX,
            (METHOD, _) if frame.is(CHANNEL_CLOSE) => CLOSE_MAX,
            (METHOD, _) => 4,
            (CONTENT_HEADER, _) => CONTENT_SIZE_END,
            _ => 0,
        };
        frame.len.min(HEADER_LEN + inspected + 1) - 1
    }

    /// Validates as much of the current frame's head as has arrived.
    fn check_head(&self) -> Result<(), Violation> {
        if !self.seen_first {
            return check_first_head(&self.head);
        }
        if !has_known_type(&self.head) || Frame::first(&self.head).is_some_and(is_too_long) {
            return Err(Violation::BadFrame);
        }
        Ok(())
    }
}

/// The broker's proposals in `connection.tune`.
#[derive(Clone, Copy)]
struct Tune {
    channel_max: u16,
    frame_max: u32,
    heartbeat: u16,
}

impl Tune {
    /// Parses the `arguments` of `connection.tune`. Returns `None` if they lack even the first and the last field.
    fn parse(arguments: &[u8]) -> Result<Option<Self>, Violation> {
        let Some((channel_max, rest)) = arguments.split_first_chunk() else {
            return Ok(None);
        };
        let Some((frame_max, heartbeat)) = rest.split_last_chunk() else {
            return Ok(None);
        };
        let frame_max = frame_max.try_into().map_err(|_| Violation::BadFrame)?;

        Ok(Some(Self {
            channel_max: u16::from_be_bytes(*channel_max),
            frame_max: u32::from_be_bytes(frame_max),
            heartbeat: u16::from_be_bytes(*heartbeat),
        }))
    }
}

/// Parses the reply code and text in the `arguments` of `connection.close`. Returns `None` if they are truncated.
fn parse_close(arguments: &[u8]) -> Option<Reply> {
    let (code, rest) = arguments.split_first_chunk()?;
    let (text_len, rest) = rest.split_first()?;
    let text = rest.get(..usize::from(*text_len))?;

    Some(Reply {
        code: u16::from_be_bytes(*code),
        text: String::from_utf8_lossy(text).into_owned(),
    })
}

/// Validates the body size in a content header, of whose payload `start` holds the class ID, the weight and that size.
fn check_body_size(start: &[u8]) -> Result<(), Violation> {
    let [_, _, _, _, size @ ..] = start else {
        return Err(Violation::BadFrame);
    };
    let size = size.try_into().map_err(|_| Violation::BadFrame)?;

    if u64::from_be_bytes(size) > BODY_MAX {
        return Err(Violation::BodyTooLarge);
    }
    Ok(())
}

/// Validates as much of the first frame's `head` as has arrived. That frame must be a method on channel 0. Anything
/// else shows that the server speaks another protocol.
fn check_first_head(head: &[u8]) -> Result<(), Violation> {
    match head {
        // A broker that rejects the protocol version replies with its own protocol header, which starts with "AMQP".
        // If only a part of that has arrived, wait for the rest.
        b"A" | b"AM" | b"AMQ" => return Ok(()),
        [b'A', b'M', b'Q', b'P', ..] => return Err(Violation::OtherVersion),
        [TLS_ALERT, ..] => return Err(Violation::Tls),
        _ if !has_known_type(head) => return Err(Violation::NotAmqp),
        _ => {}
    }

    // The size and the channel are known only once the frame's header is complete.
    let Some(frame) = Frame::first(head) else {
        return Ok(());
    };
    let is_connection_method = (frame.kind, frame.channel) == (METHOD, 0);
    if !is_connection_method || is_too_long(frame) {
        return Err(Violation::NotAmqp);
    }
    Ok(())
}

/// Whether the first byte of `head`, if it has arrived, is a frame type.
fn has_known_type(head: &[u8]) -> bool {
    matches!(head, [] | [METHOD | CONTENT_HEADER | BODY | HEARTBEAT, ..])
}

fn is_too_long(frame: Frame<'_>) -> bool {
    let max_payload = match frame.kind {
        CONTENT_HEADER => CONTENT_HEADER_MAX,
        _ => FRAME_MAX,
    };
    // The last byte of a frame is the frame-end byte.
    frame.len > HEADER_LEN + max_payload as usize + 1
}

/// A protocol violation, or another finding, for which this client ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Violation {
    /// The first bytes are not those of AMQP 0-9-1.
    NotAmqp,
    /// The server replied to the plaintext protocol header with a TLS alert.
    Tls,
    /// The server requires another version of AMQP.
    OtherVersion,
    /// A frame is malformed or exceeds the negotiated size.
    BadFrame,
    /// A body exceeds the largest size that RabbitMQ supports.
    BodyTooLarge,
    /// The server sent more confirms, returned messages or `connection.blocked` frames than the client's traffic can
    /// explain.
    TooManyReplies,
    /// The broker has refused a request because the connection's OAuth 2 token has expired. RabbitMQ 4.3 closes such a
    /// connection, but 3.10 leaves it open and refuses all further requests.
    ExpiredToken,
}

/// The advice that is appended to the error message if the user connected to a TLS port without TLS.
const TLS_HINT: &str = ": write amqps:// in the URL, or use the port without TLS, 5672 by default";
const PORT_HINT: &str =
    "; is the port right? AMQP uses 5672, AMQP over TLS 5671, the management UI 15672";

impl Violation {
    /// Describes the violation for an error message.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Tls => "the server at this address speaks TLS",
            Self::NotAmqp => "the server at this address does not speak AMQP 0-9-1",
            Self::OtherVersion => "the broker speaks an AMQP version other than 0-9-1",
            Self::BadFrame => "the peer sent a malformed AMQP frame",
            Self::TooManyReplies => "the peer sent more replies than were requested",
            Self::ExpiredToken => "its OAuth 2 token has expired",
            Self::BodyTooLarge => "the peer announced a body of more than 512 MiB",
        }
    }

    /// Returns advice to append to the error message for this violation. The advice is empty unless the user has
    /// probably given the wrong address.
    pub(crate) fn hint(self) -> &'static str {
        match self {
            Self::Tls => TLS_HINT,
            Self::NotAmqp | Self::OtherVersion => PORT_HINT,
            Self::BadFrame | Self::TooManyReplies | Self::BodyTooLarge | Self::ExpiredToken => "",
        }
    }
}

/// A view of a frame that may be incomplete.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) kind: u8,
    pub(super) channel: u16,
    /// The length of the complete frame, including header and frame-end byte.
    pub(super) len: usize,
    /// The part of the payload that is available.
    pub(super) payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Parses the frame at the start of `bytes`, if its header is complete.
    pub(super) fn first(bytes: &'a [u8]) -> Option<Self> {
        let (&[kind, high, low, ref size @ ..], rest) = bytes.split_first_chunk::<HEADER_LEN>()?;
        let size = u32::from_be_bytes(*size) as usize;
        Some(Self {
            kind,
            channel: u16::from_be_bytes([high, low]),
            len: size.saturating_add(HEADER_LEN + 1),
            payload: &rest[..size.min(rest.len())],
        })
    }

    /// Parses the frame at the start of `bytes`, if the whole frame is present.
    pub(super) fn complete(bytes: &'a [u8]) -> Option<Self> {
        Self::first(bytes).filter(|frame| frame.len <= bytes.len())
    }

    /// Splits a method frame's payload into its class and method IDs, and its arguments. Returns `None` for any other
    /// frame.
    fn method_and_arguments(&self) -> Option<([u8; 4], &'a [u8])> {
        if self.kind != METHOD {
            return None;
        }
        let (method, arguments) = self.payload.split_first_chunk()?;
        Some((*method, arguments))
    }

    /// Whether this is a method frame with the given class and method IDs.
    pub(super) fn is(&self, method: [u8; 4]) -> bool {
        self.kind == METHOD && self.payload.starts_with(&method)
    }
}

/// Encodes a frame.
pub(super) fn frame(kind: u8, channel: u16, payload: &[u8]) -> Vec<u8> {
    let size = u32::try_from(payload.len()).unwrap_or(u32::MAX);

    let mut frame = vec![kind];
    frame.extend(channel.to_be_bytes());
    frame.extend(size.to_be_bytes());
    frame.extend(payload);
    frame.push(FRAME_END);
    frame
}

#[cfg(test)]
mod tests;
