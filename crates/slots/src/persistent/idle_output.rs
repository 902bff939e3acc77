//! Receives the output of a persistent command that belongs to no task.

use super::program::Sink;
use super::second_reply::SecondReplyDetector;
use crate::config::Protocol;
use std::io::Write as _;
use std::rc::Rc;
use wq_base::stdio;

/// Receives the output of an idle persistent command. It forwards log output to the worker's stderr, and detects any
/// stdout that breaks the protocol.
pub(super) struct IdleOutput {
    protocol: Protocol,
    second_replies: Rc<SecondReplyDetector>,
    pub has_stray_line: bool,
}

impl IdleOutput {
    pub(super) fn new(protocol: Protocol, second_replies: Rc<SecondReplyDetector>) -> Self {
        Self {
            protocol,
            second_replies,
            has_stray_line: false,
        }
    }
}

impl Sink for IdleOutput {
    fn stdout(&mut self, bytes: &[u8]) {
        match self.protocol {
            Protocol::Lines { .. } => self.has_stray_line = true,
            Protocol::JsonLines => {
                self.second_replies.scan(bytes);
                self.stderr(bytes);
            }
        }
    }

    fn stderr(&mut self, bytes: &[u8]) {
        let _ = stdio::stderr().write_all(bytes);
    }
}
