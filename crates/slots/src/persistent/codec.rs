//! Encodes one task as a request to a persistent command, and finds the reply in the command's stdout.

use super::{Reply, json};
use crate::config::Protocol;
use memchr::memchr;
use uuid::Uuid;
use wq_queue::task::Task;

/// Under `--lines`, a command fails its task by starting the reply with this byte, ASCII's "negative acknowledge".
const NAK: u8 = 0x15;

/// How much stdout a persistent command may write for one task, in MiB.
pub(super) const MAX_STDOUT_MIB: usize = 64;

/// The maximum number of bytes that are logged of stdout that was not a valid reply.
const MAX_LOGGED: usize = 16 * 1024;

const HAS_NEWLINE: &str =
    "the body has several lines, and --lines gives COMMAND one for each task; add -0";
const HAS_NUL: &str = "the body contains a NUL byte, which ends a task with -0";

/// Returns the bytes that send `task` to a persistent command, and the decoder for the reply. Fails, with the reason,
/// if `protocol` cannot carry the task's body.
pub(super) fn encode(protocol: Protocol, task: &Task) -> Result<(Vec<u8>, Decoder), String> {
    let mut decoder = Decoder::new(protocol);
    let request = match protocol {
        Protocol::Lines { terminator } if memchr(terminator, task.item()).is_some() => {
            let reason = if terminator == b'\n' {
                HAS_NEWLINE
            } else {
                HAS_NUL
            };
            return Err(reason.to_owned());
        }
        Protocol::Lines { terminator } => [task.item(), &[terminator]].concat(),
        Protocol::JsonLines => {
            decoder.id = Uuid::now_v7().to_string();
            json::request(&decoder.id, task).map_err(|error| error.to_string())?
        }
    };
    Ok((request, decoder))
}

/// Finds the reply in the stdout that a persistent command writes during one task.
pub(super) struct Decoder {
    protocol: Protocol,
    /// The ID that a JSON reply must carry.
    id: String,
    /// With `--lines`, all stdout so far. With `--json-lines`, the incomplete last line.
    pending: Vec<u8>,
    /// With `--lines`, the length of the first line of stdout including its terminator, once that line is complete.
    line_length: Option<usize>,
    json_reply: Option<Reply>,
    received: usize,
}

impl Decoder {
    fn new(protocol: Protocol) -> Self {
        Self {
            protocol,
            id: String::new(),
            pending: Vec::new(),
            line_length: None,
            json_reply: None,
            received: 0,
        }
    }

    /// Consumes a chunk of the command's stdout. With `--json-lines`, passes the lines that are not the reply to `log`.
    pub(super) fn push(&mut self, bytes: &[u8], log: impl FnMut(&[u8])) {
        self.received = self.received.saturating_add(bytes.len());
        if self.has_overflowed() {
            return;
        }

        match self.protocol {
            Protocol::Lines { terminator } => {
                if self.line_length.is_none() {
                    self.line_length =
                        memchr(terminator, bytes).map(|at| self.pending.len() + at + 1);
                }
                self.pending.extend_from_slice(bytes);
            }
            Protocol::JsonLines => self.push_json(bytes, log),
        }
    }

    fn push_json(&mut self, mut bytes: &[u8], mut log: impl FnMut(&[u8])) {
        let mut log_lines = Vec::new();
        while let Some(at) = memchr(b'\n', bytes) {
            self.pending.extend_from_slice(&bytes[..=at]);
            bytes = &bytes[at + 1..];
            match json::reply(&self.id, &self.pending) {
                Some(reply) if self.json_reply.is_none() => self.json_reply = Some(reply),
                _ => log_lines.extend_from_slice(&self.pending),
            }
            self.pending.clear();
        }
        self.pending.extend_from_slice(bytes);

        if !log_lines.is_empty() {
            log(&log_lines);
        }
    }

    /// Whether replies have no ID (`--lines`), so that any line on stdout could be mistaken for a reply.
    pub(super) fn is_positional(&self) -> bool {
        self.protocol != Protocol::JsonLines
    }

    /// Returns the ID that the reply must carry, or `None` under `--lines`, where replies have no ID.
    pub(super) fn request_id(&self) -> Option<&str> {
        match self.protocol {
            Protocol::Lines { .. } => None,
            Protocol::JsonLines => Some(&self.id),
        }
    }

    pub(super) fn has_reply(&self) -> bool {
        self.line_length.is_some() || self.json_reply.is_some()
    }

    /// Whether the command has written more than its one reply line under `--lines`.
    pub(super) fn has_surplus(&self) -> bool {
        self.line_length
            .is_some_and(|length| length < self.received)
    }

    pub(super) fn has_overflowed(&self) -> bool {
        self.received > MAX_STDOUT_MIB * 1024 * 1024
    }

    /// Whether a reply under `--lines` reports that the task has failed.
    pub(super) fn is_refusal(&self) -> bool {
        self.pending.first() == Some(&NAK)
    }

    /// Removes and returns the command's reply. Returns `None` if the reply is incomplete, or if further output follows
    /// it under `--lines`.
    pub(super) fn take_reply(&mut self) -> Option<Reply> {
        if self.line_length != Some(self.received) {
            return self.json_reply.take();
        }

        let mut line = std::mem::take(&mut self.pending);
        // A reply keeps its final newline as part of the task's output, but not the NUL byte that ends it under `-0`.
        if line.ends_with(b"\0") {
            line.pop();
        }

        Some(match &line[..] {
            [NAK, reason @ ..] => Reply::refusal(reason),
            _ => Reply::Output(line),
        })
    }

    /// Passes the start of any stdout that was not a reply, such as a crash message, to `log`.
    pub(super) fn log_rest(mut self, log: impl FnOnce(&[u8])) {
        if self.pending.is_empty() {
            return;
        }

        self.pending.truncate(MAX_LOGGED);
        if !self.pending.ends_with(b"\n") {
            self.pending.push(b'\n');
        }
        log(&self.pending);
    }
}
