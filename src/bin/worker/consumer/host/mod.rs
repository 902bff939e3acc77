//! Holds the worker while its host is busy (`--max-load`, `--min-memory`).

mod parse;

use super::core::{HoldCause, Input};
use super::inbox::{Incoming, Outbox};
pub use parse::{concurrency, max_load, min_memory};
use std::path::Path;
use std::time::Duration;
use work_queue::base::system::{Memory, load, memory};
use work_queue::base::{Fault, spawn};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The host must be within its limits for this many polls before tasks start again. Linux updates
/// the load average every five seconds.
const CALM_POLLS: u32 = 5;

/// Starts a thread that holds and releases the worker, if `limits` has a limit. Returns the inputs that the core
/// needs before its first task.
pub fn watch(limits: HostLimits, outbox: Outbox) -> Result<Vec<Input>, Fault> {
    let root = Path::new("/");
    let memory = limits.read_memory(root)?;
    if let Some(text) = memory.and_then(MemoryReading::impossibility) {
        outbox.warn_always(text);
    }
    let hold = limits.exceeded(root)?;
    let hold = hold.map(|reason| Input::Hold(HoldCause::HostBusy, reason));
    let first = memory.map(MemoryReading::room).into_iter().chain(hold);
    if limits.max_load.is_some() || limits.min_memory.is_some() {
        let mut calm_polls = 0;
        let mut lacked_memory = false;
        spawn("host", move || {
            loop {
                std::thread::sleep(POLL_INTERVAL);
                // The first reading succeeded, so an error is temporary.
                let load = limits.excess_load(root).unwrap_or_default();
                let memory = limits.read_memory(root).unwrap_or_default();
                let shortage = memory.and_then(MemoryReading::shortage);
                let lacks_memory = shortage.is_some();
                // A hold must begin before the core acts on the new memory reading, and must end only after the
                // core has that reading.
                let verdict = debounce(&mut calm_polls, load.or(shortage));
                let mut inputs = Vec::from_iter(memory.map(MemoryReading::room));
                match verdict {
                    Input::Hold(..) => inputs.insert(0, verdict),
                    _ => inputs.push(verdict),
                }
                for input in inputs {
                    outbox.input(input);
                }
                if lacks_memory && !lacked_memory {
                    outbox.send(Incoming::MemoryLow);
                }
                lacked_memory = lacks_memory;
            }
        })?;
    }
    Ok(first.collect())
}

/// Turns a reading into an input. `calm_polls` counts consecutive readings within the limits.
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
    /// Describes an exceeded limit, if any. Fails if `root` lacks the system's statistics.
    fn exceeded(&self, root: &Path) -> Result<Option<String>, Fault> {
        let shortage = self.read_memory(root)?.and_then(MemoryReading::shortage);
        Ok(self.excess_load(root)?.or(shortage))
    }

    fn excess_load(&self, root: &Path) -> Result<Option<String>, Fault> {
        let Some(most) = self.max_load else {
            return Ok(None);
        };
        let load = load(root)?;
        Ok((load > most).then(|| format!("the load is {load:.2} (--max-load {most})")))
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
        (self.available < self.least).then(|| {
            format!(
                "{} of memory is available (--min-memory {})",
                format_size(self.available),
                format_size(self.least)
            )
        })
    }

    /// Returns a warning if `--min-memory` exceeds the host's total memory.
    fn impossibility(self) -> Option<String> {
        (self.total < self.least).then(|| {
            format!(
                "--min-memory {} is more than all {} of memory, so nothing will start here",
                format_size(self.least),
                format_size(self.total)
            )
        })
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
