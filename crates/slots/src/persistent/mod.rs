//! Persistent commands (`--lines`, `--json-lines`): one process per slot handles many tasks.
//!
//! A slot has at most one unanswered request. Any irregularity ends the process, so that it cannot
//! affect the next task.
//!
//! - `runner` starts, restarts and closes the `program`, and `idle_output` takes what it writes between tasks;
//! - `loading` waits until the program is ready, which only `--rate` needs;
//! - `exchange` performs one request, and `stall` notices when no reply comes;
//! - `codec` and `json` are the wire formats, and `second_reply` notices a request that is answered twice;
//! - `accepted` tells `worker run` which of its inputs have got a reply that may be wrong.

mod accepted;
mod codec;
mod exchange;
mod idle_output;
mod json;
mod loading;
mod program;
mod runner;
mod second_reply;
mod stall;

pub(super) use runner::serve;

use crate::ExitStatus;
use rustix::process::Signal;

/// The maximum number of bytes that are kept of the error message in a command's reply.
const MAX_REASON: usize = 2 * 1024;

/// A command's reply to a task.
#[derive(Debug, PartialEq, Eq)]
enum Reply {
    Output(Vec<u8>),
    Error(String),
}

impl Reply {
    /// Builds the reply with which a command fails its task.
    fn refusal(reason: &[u8]) -> Self {
        let reason = reason[..reason.len().min(MAX_REASON)].trim_ascii();
        Self::Error(format!(
            "COMMAND refused it: {}",
            String::from_utf8_lossy(reason)
        ))
    }
}

/// Returns the status of a task that was cancelled or stopped, whatever its command did after the signal.
fn interrupted() -> ExitStatus {
    ExitStatus::Signal(Signal::TERM.as_raw())
}
