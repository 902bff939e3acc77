//! Remembers what the broker cannot accept, so that such messages are not published at all.

use super::io::Content;
use crate::queues::Destination;
use std::collections::VecDeque;
use wq_base::{Fault, Kind};

/// The limit on a frame's payload, in bytes, that is assumed until a connection has negotiated the real limit. It is
/// RabbitMQ's default `frame_max`. The 8 bytes of framing are not subtracted, because RabbitMQ accepts a payload of the
/// full size.
const DEFAULT_FRAME_MAX: usize = 131_072;

/// The maximum number of `reply_to` addresses that are remembered as making the broker close the connection.
const MAX_UNREACHABLE_ADDRESSES: usize = 1000;

/// The broker limits discovered so far.
#[derive(Debug, Default)]
pub(super) struct Limits {
    /// The latest connection's maximum frame size, which bounds a message's headers.
    frame_max: Option<usize>,
    /// The broker's maximum body size, and the error from which it was learned. The limit can change only when the
    /// broker restarts.
    body_max: Option<(usize, Fault)>,
    /// The `reply_to` addresses for which publishing a result makes the broker close the connection.
    unreachable: VecDeque<String>,
}

impl Limits {
    /// Returns an error if the headers or the body of `payload` exceed a known size limit of the broker.
    pub(super) fn violation(&self, payload: &impl Content) -> Option<Fault> {
        let len = payload.header_len();
        let max = self.frame_max.unwrap_or(DEFAULT_FRAME_MAX);
        if len > max {
            return Some(header_too_large(len, max));
        }

        let (max, fault) = self.body_max.as_ref()?;
        if payload.body_len() > *max {
            return Some(fault.clone());
        }
        None
    }

    /// Records the negotiated maximum frame size.
    pub(super) fn set_frame_max(&mut self, frame_max: usize) {
        self.frame_max = Some(frame_max);
    }

    /// Forgets the body size limit, because the broker may restart with a different one.
    pub(super) fn on_connection_lost(&mut self) {
        self.body_max = None;
    }

    /// Whether `to` is a `reply_to` address for which publishing is known to make the broker close the connection.
    pub(super) fn is_unreachable(&self, to: &Destination) -> bool {
        matches!(to, Destination::Reply(address) if self.unreachable.contains(address))
    }

    /// Records that publishing to `address` closes the connection.
    pub(super) fn mark_unreachable(&mut self, address: String) {
        if self.unreachable.len() == MAX_UNREACHABLE_ADDRESSES {
            self.unreachable.pop_front();
        }
        self.unreachable.push_back(address);
    }

    /// Records the body size limit if `fault` reports one, and returns whether it does.
    pub(super) fn record_body_limit(&mut self, fault: &Fault) -> bool {
        let Some(max) = parse_body_limit(fault) else {
            return false;
        };
        self.body_max = Some((max, fault.clone()));
        true
    }
}

fn header_too_large(len: usize, max: usize) -> Fault {
    let text = format!(
        "the task's headers are too large: with its other properties they take {len} bytes, and \
         the broker accepts {max}; send large values in the body"
    );
    Fault::new(Kind::NotAccepted, text)
}

/// Parses the limit from RabbitMQ's `message size 200000000 is larger than configured max size
/// 134217728`.
fn parse_body_limit(fault: &Fault) -> Option<usize> {
    let text = &fault.reply()?.text;
    let (_, max) = text.split_once("is larger than configured max size ")?;
    let digits = max.bytes().take_while(u8::is_ascii_digit).count();
    max[..digits].parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_base::Reply;

    #[test]
    fn parses_the_body_size_limit() {
        let text = "PRECONDITION_FAILED - message size 200000000 is larger than configured max \
                    size 134217728";
        let text = text.to_owned();
        let fault = Fault::new(Kind::NotAccepted, "").with_reply(Reply { code: 406, text });
        assert_eq!(parse_body_limit(&fault), Some(134_217_728));
        assert_eq!(parse_body_limit(&Fault::new(Kind::NotAccepted, "")), None);
    }
}
