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

/// Starts a thread that holds and releases the worker. Returns the limit that is exceeded now.
pub fn watch(limits: HostLimits, outbox: Outbox) -> Result<Option<String>, Fault> {
    let first = limits.exceeded(Path::new("/"))?;
    if limits.max_load.is_some() || limits.min_memory.is_some() {
        let mut calm_polls = 0;
        let mut lacked_memory = false;
        spawn("host", move || {
            loop {
                std::thread::sleep(POLL_INTERVAL);
                // The first reading succeeded, so an error is temporary.
                let load = limits.excess_load(Path::new("/")).unwrap_or_default();
                let memory = limits.missing_memory(Path::new("/")).unwrap_or_default();
                let lacks_memory = memory.is_some();
                outbox.input(debounce(&mut calm_polls, load.or(memory)));
                if lacks_memory && !lacked_memory {
                    outbox.send(Incoming::MemoryLow);
                }
                lacked_memory = lacks_memory;
            }
        })?;
    }
    Ok(first)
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
        Ok(self.excess_load(root)?.or(self.missing_memory(root)?))
    }

    fn excess_load(&self, root: &Path) -> Result<Option<String>, Fault> {
        let Some(most) = self.max_load else {
            return Ok(None);
        };
        let load = load(root)?;
        Ok((load > most).then(|| format!("the load is {load:.2} (--max-load {most})")))
    }

    fn missing_memory(&self, root: &Path) -> Result<Option<String>, Fault> {
        let Some(least) = self.min_memory else {
            return Ok(None);
        };
        let Memory { total, available } = memory(root)?;
        let least = match least {
            MinMemory::Bytes(bytes) => bytes as f64,
            MinMemory::Percent(percent) => total as f64 * percent / 100.0,
        };

        let text = format!(
            "{} of memory is available (--min-memory {})",
            format_size(available as f64),
            format_size(least)
        );
        Ok(((available as f64) < least).then_some(text))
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
