//! Reads the host's CPUs, load, memory, processes and boot ID.
//!
//! Cgroup limits are applied, so a container sees only the resources that it was given. The load
//! average is that of the whole machine, because Linux keeps no load average per cgroup. The parameter
//! `root` is the root of the file system, which tests replace with their own directory.

use crate::fault::{Fault, Kind};
use procfs_core::FromRead as _;
use procfs_core::process::Stat;
use rustix::process::Pid;
use std::path::Path;

/// Returns how many CPUs this process may use, given its affinity and cgroup quota.
pub fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, Into::into)
}

/// Returns the ID that the kernel has chosen at its start, or `None` if the system is not Linux.
pub fn boot_id() -> Option<String> {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(id.trim().to_owned())
}

/// Returns what `/proc` says about `process`, or `None` if the process is gone or the system has no `/proc`.
pub fn process_stat(process: Pid) -> Option<Stat> {
    Stat::from_file(format!("/proc/{process}/stat")).ok()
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
    let mut memory = machine_memory(root)?;

    let cgroups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    for (files, cgroup) in cgroups.lines().filter_map(parse_memory_cgroup) {
        // The limits of a cgroup's ancestors apply too. The last ancestor is the root of the mount, where a container
        // finds its own limits if `cgroup` is the host's name for it and does not exist inside.
        for ancestor in cgroup.ancestors() {
            if let Some(limit) = cgroup_memory(&root.join(files.mount).join(ancestor), files) {
                memory.total = memory.total.min(limit.total);
                memory.available = memory.available.min(limit.available);
            }
        }
    }

    Ok(memory)
}

/// Returns the memory of the whole machine, regardless of cgroups.
fn machine_memory(root: &Path) -> Result<Memory, Fault> {
    let path = root.join("proc/meminfo");
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let bytes = |name| field(&text, name)?.checked_mul(1024);

    match (bytes("MemTotal:"), bytes("MemAvailable:")) {
        (Some(total), Some(available)) => Ok(Memory { total, available }),
        _ => Err(unreadable("the memory", "--min-memory", &path)),
    }
}

/// Returns how many bytes the kernel has yet to write, to all disks together. Returns 0 if that is unknown.
pub(crate) fn unsynced_bytes(root: &Path) -> u64 {
    let text = std::fs::read_to_string(root.join("proc/meminfo")).unwrap_or_default();
    let kib = |name| field(&text, name).unwrap_or(0);

    let total_kib = kib("Dirty:").saturating_add(kib("Writeback:"));
    total_kib.saturating_mul(1024)
}

/// Parses a line `ID:CONTROLLERS:PATH` of `/proc/self/cgroup`. Returns the cgroup's files, and its path below their
/// mount. Returns `None` if the cgroup does not control memory.
fn parse_memory_cgroup(line: &str) -> Option<(&'static CgroupFiles, &Path)> {
    let (_id, rest) = line.split_once(':')?;
    let (controllers, path) = rest.split_once(':')?;

    let files = match controllers {
        "" => &CGROUP_V2,
        "memory" => &CGROUP_V1,
        _ => return None,
    };
    Some((files, Path::new(path.trim_start_matches('/'))))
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
