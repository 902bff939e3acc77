//! Reads the host's CPUs, load and memory.
//!
//! Cgroup limits are applied, so a container sees only the resources that it was given. The load
//! average is that of the whole machine, because Linux keeps no load average per cgroup. The parameter
//! `root` is the root of the file system, which tests replace with their own directory.

use super::fault::{Fault, Kind};
use std::path::Path;

/// Returns how many CPUs this process may use, given its affinity and cgroup quota.
pub fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, Into::into)
}

/// Returns the load average of the last minute.
pub fn load(root: &Path) -> Result<f64, Fault> {
    let path = root.join("proc/loadavg");
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let load = text.split(' ').next().and_then(|load| load.parse().ok());
    load.ok_or_else(|| unreadable("the load", "--max-load", &path))
}

/// Amounts of memory in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    pub total: u64,
    pub available: u64,
}

/// Where one version of cgroups keeps its memory statistics.
struct CgroupFiles {
    mount: &'static str,
    limit: &'static str,
    usage: &'static str,
    /// The keys in a cgroup's `memory.stat` whose values are caches, which count as available memory. Like the cgroup's
    /// usage figure, the values include child cgroups. Even the active page cache counts: only memory pressure makes it
    /// inactive, so a worker that has paused for lack of memory could otherwise wait forever.
    cache_keys: &'static [&'static str],
}

const CGROUP_V2: CgroupFiles = CgroupFiles {
    mount: "sys/fs/cgroup",
    limit: "memory.max",
    usage: "memory.current",
    cache_keys: &["inactive_file", "active_file", "slab_reclaimable"],
};
const CGROUP_V1: CgroupFiles = CgroupFiles {
    mount: "sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    cache_keys: &["total_inactive_file", "total_active_file"],
};

/// Returns the total and the available memory of the machine, reduced to the limits of this process's cgroups.
pub fn memory(root: &Path) -> Result<Memory, Fault> {
    let path = root.join("proc/meminfo");
    let machine = std::fs::read_to_string(&path).ok().and_then(|text| {
        Some(Memory {
            total: field(&text, "MemTotal:")?.checked_mul(1024)?,
            available: field(&text, "MemAvailable:")?.checked_mul(1024)?,
        })
    });
    let mut memory = machine.ok_or_else(|| unreadable("the memory", "--min-memory", &path))?;

    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    for line in groups.lines() {
        // A line is `ID:CONTROLLERS:PATH`. In cgroup v2, the list of controllers is empty.
        let mut parts = line.splitn(3, ':').skip(1);
        let (files, path) = match (parts.next(), parts.next()) {
            (Some(""), Some(path)) => (&CGROUP_V2, path),
            (Some("memory"), Some(path)) => (&CGROUP_V1, path),
            _ => continue,
        };

        // Apply the memory limits of the cgroup and all its ancestors. The last ancestor is the root of the cgroup
        // mount. That is where a container finds its own limits if `path` is the host's name for the cgroup and does
        // not exist inside.
        for ancestor in Path::new(path.trim_start_matches('/')).ancestors() {
            if let Some(group) = cgroup_memory(&root.join(files.mount).join(ancestor), files) {
                memory.total = memory.total.min(group.total);
                memory.available = memory.available.min(group.available);
            }
        }
    }

    Ok(memory)
}

/// Returns the memory limit of the cgroup in `directory` and the amount that is still available, or
/// `None` if the cgroup has no limit.
fn cgroup_memory(directory: &Path, files: &CgroupFiles) -> Option<Memory> {
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).ok();
    // A cgroup without a limit has `max` here, which does not parse.
    let total: u64 = read(files.limit)?.trim().parse().ok()?;
    let usage: u64 = read(files.usage)?.trim().parse().ok()?;

    let statistics = read("memory.stat").unwrap_or_default();
    let caches = files
        .cache_keys
        .iter()
        .filter_map(|key| field(&statistics, key));
    let available = total.saturating_sub(caches.fold(usage, u64::saturating_sub));
    Some(Memory { total, available })
}

/// Returns the number in the line of `text` that starts with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

fn unreadable(what: &str, option: &str, path: &Path) -> Fault {
    let path = path.display();
    let text = format!("{what} of this host is unknown: cannot read {path} ({option})");
    Fault::new(Kind::Config, text)
}
