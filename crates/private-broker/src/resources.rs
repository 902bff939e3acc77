//! The disk space and memory that the broker needs, and the messages for a user who has too little.

use std::fs;
use std::path::Path;
use wq_base::disk::free_bytes;
use wq_base::system::memory;

/// RabbitMQ's default `disk_free_limit`. Below it, the broker accepts no tasks.
const MIN_FREE_BYTES: u64 = 50_000_000;

/// The room without which the broker is not started. A start that fills the disk can damage the broker's data.
pub(super) const MIN_START_BYTES: u64 = 5_000_000;

/// The lowest threshold for the memory alarm. An idle RabbitMQ takes up to 180 MB, and would never accept a task if the
/// threshold were below that size.
pub(super) const MIN_ALARM_BYTES: u64 = 256 << 20;

/// The minimum total memory with which the broker raises its memory alarm before the kernel's OOM killer acts.
pub(super) const MIN_MEMORY_BYTES: u64 = 320 << 20;

/// The amount of memory that is enough for the broker. On a machine with less, error messages advise allowing more.
const AMPLE_MEMORY_BYTES: u64 = 500_000_000;

/// The file of RabbitMQ settings in Erlang's syntax. The user may have set limits in this file.
pub(super) const ADVANCED_FILE: &str = "advanced.config";

pub(super) const OTHER_DISK: &str = "set XDG_STATE_HOME to a directory on another disk";

/// Returns the total memory of the machine or the cgroup, in bytes.
pub(super) fn total_memory() -> Option<u64> {
    Some(memory(Path::new("/")).ok()?.total)
}

/// Whether the user's own configuration files in the broker's `directory` contain the RabbitMQ setting `name`.
pub(super) fn has_own_setting(directory: &Path, name: &str) -> bool {
    let files = fs::read_dir(directory.join("conf.d")).into_iter().flatten();
    let files = files.flatten().map(|entry| entry.path());
    let files = files.chain([directory.join(ADVANCED_FILE)]);

    let sets = |line: &str| {
        line.split(['#', '%'])
            .next()
            .is_some_and(|setting| setting.contains(name))
    };
    let mut texts = files.filter_map(|path| fs::read_to_string(path).ok());
    texts.any(|text| text.lines().any(sets))
}

/// Returns an explanation if the disk of `directory` is too full for the broker to accept tasks. Always returns `None`
/// if the user has set RabbitMQ's `disk_free_limit`, because this function knows only the default limit.
pub(super) fn lack_of_space(directory: &Path) -> Option<String> {
    let is_short = free_bytes(directory)? < MIN_FREE_BYTES;
    if is_short && !has_own_setting(directory, "disk_free_limit") {
        return Some(describe_disk_alarm(directory));
    }
    None
}

pub(super) fn describe_disk_alarm(directory: &Path) -> String {
    let free = free_bytes(directory).unwrap_or(0);
    let need = if free < MIN_FREE_BYTES {
        format!("{} MB", megabytes(MIN_FREE_BYTES))
    } else {
        "its disk_free_limit".to_owned()
    };

    format!(
        "the private broker accepts no tasks with less than {need} free, and {} has {} MB; free \
         some space, or for new jobs {OTHER_DISK}",
        directory.display(),
        megabytes(free)
    )
}

pub(super) fn describe_memory_alarm() -> String {
    let remedy = lack_of_memory().unwrap_or_else(|| {
        "if memory stays low, finish or delete the jobs that `worker jobs` lists".to_owned()
    });
    format!("the private broker accepts no tasks while it is low on memory; {remedy}")
}

/// Returns advice on how much memory to allow the broker, or `None` if the machine has ample memory.
pub(super) fn lack_of_memory() -> Option<String> {
    let total = total_memory().filter(|total| *total < AMPLE_MEMORY_BYTES)?;
    Some(format!(
        "this cgroup or machine has {} MB of memory, but should have {} MB for the broker plus what the commands need",
        megabytes(total),
        megabytes(AMPLE_MEMORY_BYTES)
    ))
}

pub(super) fn megabytes(bytes: u64) -> u64 {
    bytes / 1_000_000
}
