//! Is kind to its host: how many CPUs there are, and whether it is too busy for more tasks.
//!
//! A cgroup's limits count, where there are any: a container has what it was given, not what the
//! machine has. Only the load average is the whole machine's, as Linux keeps none for a cgroup.

use super::core::Input;
use super::inbox::Outbox;
use crate::base::{Fault, Kind, spawn};
use crate::cli::positive;
use clap::Args;
use std::num::NonZeroU16;
use std::path::Path;
use std::time::Duration;

/// How often the host is looked at.
const LOOK: Duration = Duration::from_secs(1);

/// For how many looks the host must have been within its limits before tasks are begun again: the load
/// average is renewed every five seconds.
const CALM: u32 = 5;

/// Has a thread tell the worker when to pause and when to go on. Returns what is exceeded now.
pub fn watch(limits: HostLimits, outbox: Outbox) -> Result<Option<String>, Fault> {
    let first = limits.exceeded(Path::new("/"))?;
    if limits.max_load.is_some() || limits.min_memory.is_some() {
        let mut calm = 0;
        spawn("host", move || {
            loop {
                std::thread::sleep(LOOK);
                // The system told at the start.
                let exceeded = limits.exceeded(Path::new("/")).unwrap_or_default();
                outbox.input(judge(&mut calm, exceeded));
            }
        })?;
    }
    Ok(first)
}

/// `calm` counts the looks in a row at which nothing was exceeded.
fn judge(calm: &mut u32, exceeded: Option<String>) -> Input {
    *calm = exceeded.as_ref().map_or(calm.saturating_add(1), |_| 0);
    match exceeded {
        Some(why) => Input::Pause(why),
        None if *calm > CALM => Input::Resume,
        None => Input::Time,
    }
}

/// When the host is too busy for more tasks.
#[derive(Args, Clone, Debug, Default)]
pub struct HostLimits {
    /// Begin no task while the load average is above N, or `N%` of the CPUs
    ///
    /// The load average is that of the last minute. Waiting tasks go to other workers.
    #[arg(long, value_name = "N", value_parser = max_load)]
    max_load: Option<f64>,

    /// Begin no task while less than SIZE of memory is available, such as `500M`, `2G` or `10%`
    ///
    /// In a cgroup with a limit (a container, a systemd unit), what is left of that limit counts, too.
    /// Waiting tasks go to other workers.
    #[arg(long, value_name = "SIZE", value_parser = min_memory)]
    min_memory: Option<MinMemory>,
}

/// How much memory must be available.
#[derive(Clone, Copy, Debug, PartialEq)]
enum MinMemory {
    Bytes(u64),
    /// Of all that this process may use.
    Percent(f64),
}

impl HostLimits {
    /// What is exceeded at the moment, on the system whose root is here; `None`: nothing.
    ///
    /// # Errors
    /// [`Kind::SetUp`]: the system does not tell.
    pub(super) fn exceeded(&self, root: &Path) -> Result<Option<String>, Fault> {
        if let Some(most) = self.max_load {
            let load = load(root)?;
            if load > most {
                return Ok(Some(format!("the load is {load:.2} (--max-load {most})")));
            }
        }
        let Some(least) = self.min_memory else {
            return Ok(None);
        };
        let Memory { total, available } = memory(root)?;
        let least = match least {
            MinMemory::Bytes(bytes) => bytes as f64,
            MinMemory::Percent(percent) => total as f64 * percent / 100.0,
        };
        let [has, needs] = [available as f64, least].map(shown);
        let text = format!("{has} of memory is available (--min-memory {needs})");
        Ok(((available as f64) < least).then_some(text))
    }
}

fn max_load(text: &str) -> Result<f64, String> {
    match text.strip_suffix('%') {
        Some(percent) => Ok(positive_number(percent)? * cpus() as f64 / 100.0),
        None => positive_number(text),
    }
}

fn min_memory(text: &str) -> Result<MinMemory, String> {
    if let Some(percent) = text.strip_suffix('%') {
        let percent = positive_number(percent)?;
        let is_part = percent < 100.0;
        let part = is_part.then_some(MinMemory::Percent(percent));
        return part.ok_or_else(|| "it must be below 100%".to_owned());
    }
    let number = text
        .strip_suffix(|unit| "KMGTkmgt".contains(unit))
        .unwrap_or(text);
    let unit = text[number.len()..].to_ascii_uppercase();
    let shift = 10 * " KMGT".find(&unit).unwrap_or(0);
    let number: Result<u64, _> = number.parse();
    let number = number.map_err(|_| "it should look like 500M, 2G or 10%".to_owned())?;
    match number.checked_mul(1 << shift) {
        None => Err("it is too large".to_owned()),
        Some(0) => Err("it must be above 0".to_owned()),
        Some(bytes) => Ok(MinMemory::Bytes(bytes)),
    }
}

fn positive_number(text: &str) -> Result<f64, String> {
    let is_plain = text.chars().all(|c| c.is_ascii_digit() || c == '.');
    let number = text.parse::<f64>().ok().filter(|_| is_plain);
    number
        .filter(|number| *number > 0.0 && number.is_finite())
        .ok_or_else(|| "it must be a number above 0, or a percentage".to_owned())
}

/// How many CPUs this process may use: less than the machine has, by affinity or a cgroup's quota.
fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, Into::into)
}

/// The load average of the last minute.
fn load(root: &Path) -> Result<f64, Fault> {
    let path = root.join("proc/loadavg");
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let load = text.split(' ').next().and_then(|load| load.parse().ok());
    load.ok_or_else(|| untold("the load", "--max-load", &path))
}

/// In bytes.
#[derive(Clone, Copy, Debug)]
struct Memory {
    total: u64,
    available: u64,
}

/// The directory of a version's cgroups, and the names of its files: the limit, the usage, and in `memory.stat` the
/// page cache with that of the groups below, as in the usage.
const VERSION_2: [&str; 4] = [
    "sys/fs/cgroup",
    "memory.max",
    "memory.current",
    "inactive_file",
];
const VERSION_1: [&str; 4] = [
    "sys/fs/cgroup/memory",
    "memory.limit_in_bytes",
    "memory.usage_in_bytes",
    "total_inactive_file",
];

/// What this process may use, on the system whose root is here.
fn memory(root: &Path) -> Result<Memory, Fault> {
    let path = root.join("proc/meminfo");
    let machine = std::fs::read_to_string(&path).ok().and_then(|text| {
        Some(Memory {
            total: field(&text, "MemTotal:")?.checked_mul(1024)?,
            available: field(&text, "MemAvailable:")?.checked_mul(1024)?,
        })
    });
    let mut all = machine.ok_or_else(|| untold("the memory", "--min-memory", &path))?;
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    for line in groups.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (version, path) = match (parts.next(), parts.next()) {
            (Some(""), Some(path)) => (VERSION_2, path),
            (Some("memory"), Some(path)) => (VERSION_1, path),
            _ => continue,
        };
        // In a container the path may be that outside, and the files of its own group lie at the
        // mount's root, which is looked at in any case.
        for part in Path::new(path.trim_start_matches('/')).ancestors() {
            if let Some(group) = left(&root.join(version[0]).join(part), version) {
                all.total = all.total.min(group.total);
                all.available = all.available.min(group.available);
            }
        }
    }
    Ok(all)
}

/// The limit of the cgroup in this directory and what is left of it, if it has one.
fn left(directory: &Path, [_, limit, usage, cache]: [&str; 4]) -> Option<Memory> {
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).ok();
    // `max`: it has none.
    let total: u64 = read(limit)?.trim().parse().ok()?;
    let usage: u64 = read(usage)?.trim().parse().ok()?;
    let cache = field(&read("memory.stat").unwrap_or_default(), cache).unwrap_or(0);
    let available = total.saturating_sub(usage.saturating_sub(cache));
    Some(Memory { total, available })
}

/// A number behind a name at the beginning of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

/// The system does not tell.
fn untold(what: &str, option: &str, path: &Path) -> Fault {
    let path = path.display();
    let text = format!("{what} of this host is not known: cannot read {path} ({option})");
    Fault::new(Kind::SetUp, text)
}

fn shown(bytes: f64) -> String {
    let whole = |shift: i32| (bytes / f64::from(1 << shift)).floor();
    match whole(20) {
        ..1.0 => format!("{}K", whole(10)),
        mebibytes @ ..10_240.0 => format!("{mebibytes}M"),
        _ => format!("{}G", whole(30)),
    }
}

/// Reads `4`, `100%` (of the CPUs), `+1` (one more than CPUs) or `-1` (one less), but never less than
/// one task at once.
pub(in crate::worker) fn concurrency(text: &str) -> Result<NonZeroU16, String> {
    of_cpus(text, cpus())
}

fn of_cpus(text: &str, cpus: usize) -> Result<NonZeroU16, String> {
    let cpus = u64::try_from(cpus).unwrap_or(u64::MAX);
    let number = |text: &str| {
        let number = text.parse::<u32>().map(u64::from);
        number.map_err(|_| "it should look like 4, 100%, +1 or -1".to_owned())
    };
    let count = if let Some(percent) = text.strip_suffix('%') {
        cpus.saturating_mul(number(percent)?) / 100
    } else if let Some(more) = text.strip_prefix('+') {
        cpus.saturating_add(number(more)?)
    } else if let Some(less) = text.strip_prefix('-') {
        cpus.saturating_sub(number(less)?)
    } else {
        return positive(text);
    };
    let count = u16::try_from(count.max(1)).map_err(|_| "it must be at most 65535".to_owned())?;
    NonZeroU16::new(count).ok_or_else(String::new)
}

#[cfg(test)]
mod tests;
