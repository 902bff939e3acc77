//! Pauses the worker while its host is busy (`--max-load`, `--min-memory`).

mod parse;

use crate::core::{HoldCause, Input};
use crate::inbox::{Incoming, Outbox};
pub use parse::{concurrency, max_load, min_memory};
use std::path::Path;
use std::time::Duration;
use wq_base::system::{Memory, load, memory};
use wq_base::{Fault, spawn};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The number of consecutive readings (one per second) in which the host's load and memory must be within their limits
/// before tasks start again. It is five because Linux updates the load average only every five seconds.
const CALM_POLLS: u32 = 5;

/// Starts a thread that pauses the worker while the host's load or memory exceeds `limits`, if any limit is set.
/// Returns the result of a first check, as messages that the worker's state machine must handle before its first task.
pub(crate) fn watch(limits: HostLimits, outbox: Outbox) -> Result<Vec<Input>, Fault> {
    let root = Path::new("/");
    let memory = limits.read_memory(root)?;
    if let Some(text) = memory.and_then(MemoryReading::impossibility) {
        outbox.warn_always(text);
    }

    let mut first = Vec::from_iter(memory.map(MemoryReading::room));
    if let Some(reason) = limits.exceeded(root)? {
        first.push(Input::Hold(HoldCause::HostBusy, reason));
    }

    if limits.max_load.is_some() || limits.min_memory.is_some() {
        spawn("host", move || check_forever(&limits, root, &outbox))?;
    }
    Ok(first)
}

/// Polls the host's load and memory, and tells the worker when to pause and when to resume.
fn check_forever(limits: &HostLimits, root: &Path, outbox: &Outbox) {
    let mut calm_polls = 0;
    let mut lacked_memory = false;
    loop {
        std::thread::sleep(POLL_INTERVAL);

        // Errors are ignored here: the reading at startup succeeded, so they are temporary.
        let load = limits.excess_load(root).unwrap_or_default();
        let memory = limits.read_memory(root).unwrap_or_default();
        let shortage = memory.and_then(MemoryReading::shortage);
        let lacks_memory = shortage.is_some();

        let hold_change = debounce(&mut calm_polls, load.or(shortage));
        report_check(hold_change, memory, outbox);

        if lacks_memory && !lacked_memory {
            outbox.send(Incoming::MemoryLow);
        }
        lacked_memory = lacks_memory;
    }
}

/// Sends the results of one check to the worker's state machine, in an order that lets no task start in between.
fn report_check(hold_change: Input, memory: Option<MemoryReading>, outbox: &Outbox) {
    let report_memory = || {
        if let Some(memory) = memory {
            outbox.input(memory.room());
        }
    };

    if matches!(hold_change, Input::Hold(..)) {
        // Pause first, or the new reading could let a task start on a busy host.
        outbox.input(hold_change);
        report_memory();
    } else {
        // Resume last, or a task could start on the basis of the old reading.
        report_memory();
        outbox.input(hold_change);
    }
}

/// Turns one check of the host's load and memory into a message for the worker's state machine. The worker pauses as
/// soon as a limit is `exceeded`, but resumes only after several good checks in a row, which `calm_polls` counts.
fn debounce(calm_polls: &mut u32, exceeded: Option<String>) -> Input {
    if let Some(reason) = exceeded {
        *calm_polls = 0;
        return Input::Hold(HoldCause::HostBusy, reason);
    }

    *calm_polls = calm_polls.saturating_add(1);
    if *calm_polls > CALM_POLLS {
        Input::EndHold(HoldCause::HostBusy)
    } else {
        Input::Time
    }
}

/// The limits beyond which the host is too busy for more tasks.
#[derive(Clone, Debug, Default)]
pub struct HostLimits {
    pub max_load: Option<f64>,
    pub min_memory: Option<MinMemory>,
}

/// How much memory must be available.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum MinMemory {
    Bytes(u64),
    /// A percentage of the memory that this process may use.
    Percent(f64),
}

impl HostLimits {
    /// Returns a description of a limit that the host exceeds, if any. Fails if the load or memory cannot be read from
    /// the file system at `root`.
    fn exceeded(&self, root: &Path) -> Result<Option<String>, Fault> {
        let shortage = self.read_memory(root)?.and_then(MemoryReading::shortage);
        Ok(self.excess_load(root)?.or(shortage))
    }

    fn excess_load(&self, root: &Path) -> Result<Option<String>, Fault> {
        let Some(most) = self.max_load else {
            return Ok(None);
        };

        let load = load(root)?;
        if load > most {
            Ok(Some(format!("the load is {load:.2} (--max-load {most})")))
        } else {
            Ok(None)
        }
    }

    fn read_memory(&self, root: &Path) -> Result<Option<MemoryReading>, Fault> {
        let Some(least) = self.min_memory else {
            return Ok(None);
        };

        let Memory { total, available } = memory(root)?;
        let least = match least {
            MinMemory::Bytes(bytes) => bytes as f64,
            MinMemory::Percent(percent) => total as f64 * percent / 100.0,
        };
        Ok(Some(MemoryReading {
            total: total as f64,
            available: available as f64,
            least,
        }))
    }
}

/// The host's memory and the limit of `--min-memory`, in bytes.
#[derive(Clone, Copy)]
struct MemoryReading {
    total: f64,
    available: f64,
    least: f64,
}

impl MemoryReading {
    fn shortage(self) -> Option<String> {
        if self.available >= self.least {
            return None;
        }

        Some(format!(
            "{} of memory is available (--min-memory {})",
            format_size(self.available),
            format_size(self.least)
        ))
    }

    /// Returns a warning if `--min-memory` exceeds the host's total memory.
    fn impossibility(self) -> Option<String> {
        if self.total >= self.least {
            return None;
        }

        Some(format!(
            "--min-memory {} is more than all {} of memory, so nothing will start here",
            format_size(self.least),
            format_size(self.total)
        ))
    }

    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast rounds down and saturates"
    )]
    fn room(self) -> Input {
        Input::MemoryRoom((self.available / self.least) as usize)
    }
}

fn format_size(bytes: f64) -> String {
    let whole = |shift: i32| (bytes / f64::from(1 << shift)).floor();
    match whole(20) {
        ..1.0 => format!("{}K", whole(10)),
        mebibytes @ ..10_240.0 => format!("{mebibytes}M"),
        _ => format!("{}G", whole(30)),
    }
}

#[cfg(test)]
mod tests;
