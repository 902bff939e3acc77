//! Notices a second reply to a request of `--json-lines`. The first one has then decided the task,
//! although it may have been a log line with the same keys.

use super::codec::MAX_STDOUT_MIB;
use super::json;
use std::cell::RefCell;
use std::collections::VecDeque;

/// How many of a process's latest requests are remembered.
const MAX_REQUESTS: usize = 1024;

/// Scans the stdout that was not accepted as a reply, during and between the tasks of one slot.
#[derive(Default)]
pub(super) struct SecondReplyDetector(RefCell<State>);

#[derive(Default)]
struct State {
    request_ids: VecDeque<String>,
    incomplete_line: Vec<u8>,
    has_found: bool,
}

impl SecondReplyDetector {
    pub fn record_request(&self, id: &str) {
        let ids = &mut self.0.borrow_mut().request_ids;
        ids.truncate(MAX_REQUESTS - 1);
        ids.push_front(id.to_owned());
    }

    pub fn scan(&self, bytes: &[u8]) {
        let state = &mut *self.0.borrow_mut();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            if state.incomplete_line.len() <= MAX_STDOUT_MIB << 20 {
                state.incomplete_line.extend_from_slice(part);
            }
            if part.ends_with(b"\n") {
                let id = json::replied_id(&std::mem::take(&mut state.incomplete_line));
                state.has_found |= id.is_some_and(|id| state.request_ids.contains(&id));
            }
        }
    }

    /// Whether any process of the slot has replied twice.
    pub fn has_found(&self) -> bool {
        self.0.borrow().has_found
    }
}
