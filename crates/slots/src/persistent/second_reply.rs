//! Notices a second reply to a request of `--json-lines`. By then the first reply has decided the task, although it
//! may have been a log line with the same keys.

use super::codec::MAX_STDOUT_MIB;
use super::json;
use std::cell::RefCell;
use std::collections::VecDeque;

/// How many of the latest request IDs are remembered, in order to recognize a second reply to one of them.
const MAX_REQUESTS: usize = 1024;

/// Detects a `--json-lines` command that replies twice to one request, by scanning the stdout that was not accepted as
/// a reply.
#[derive(Default)]
pub(super) struct SecondReplyDetector(RefCell<State>);

#[derive(Default)]
struct State {
    /// The IDs of the latest requests, newest first. Under `worker run`, each comes with the task's position in the
    /// input list.
    requests: VecDeque<(String, Option<u64>)>,
    incomplete_line: Vec<u8>,
    has_found: bool,
    /// The positions, in the input list of `worker run`, of the tasks that got a second reply. `take_suspects` removes
    /// them.
    suspects: Vec<u64>,
}

impl State {
    /// Checks whether the line that has just been completed replies to one of the latest requests.
    fn finish_line(&mut self) {
        let line = std::mem::take(&mut self.incomplete_line);
        let Some(replied_id) = json::replied_id(&line) else {
            return;
        };

        if let Some((_, position)) = self.requests.iter().find(|(id, _)| *id == replied_id) {
            self.has_found = true;
            self.suspects.extend(position);
        }
    }
}

impl SecondReplyDetector {
    pub(super) fn record_request(&self, id: &str, position: Option<u64>) {
        let requests = &mut self.0.borrow_mut().requests;
        requests.truncate(MAX_REQUESTS - 1);
        requests.push_front((id.to_owned(), position));
    }

    pub(super) fn scan(&self, bytes: &[u8]) {
        let state = &mut *self.0.borrow_mut();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            if state.incomplete_line.len() <= MAX_STDOUT_MIB << 20 {
                state.incomplete_line.extend_from_slice(part);
            }
            if part.ends_with(b"\n") {
                state.finish_line();
            }
        }
    }

    pub(super) fn take_suspects(&self) -> Vec<u64> {
        std::mem::take(&mut self.0.borrow_mut().suspects)
    }

    /// Whether any process of this slot's command has replied twice to one request.
    pub(super) fn has_found(&self) -> bool {
        self.0.borrow().has_found
    }
}
