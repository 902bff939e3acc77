//! Writes RabbitMQ's settings.

use crate::directory::Directory;
use crate::idle_stop;
use crate::installation::Installation;
use crate::resources::{
    ADVANCED_FILE, MIN_ALARM_BYTES, MIN_MEMORY_BYTES, has_own_setting, total_memory,
};
use crate::state::{State, USER};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;
use wq_base::Fault;

/// The broker's `consumer_timeout`, which is so long that it is in effect no limit. Before RabbitMQ 4.3, a worker
/// cannot raise the default of 30 minutes itself.
const CONSUMER_TIMEOUT: Duration = Duration::from_hours(365 * 24);

/// The size at which RabbitMQ rotates its log. It keeps the current file and one older file.
const LOG_BYTES: u64 = 10_000_000;

/// RabbitMQ's default size limit for the write-ahead log of quorum queues. RabbitMQ also holds that log in memory.
const MAX_WAL_BYTES: u64 = 512 << 20;

/// The first line that this program writes to [`ADVANCED_FILE`], RabbitMQ's settings file in Erlang's syntax. If the
/// file lacks this line, the user has taken it over, and it is not rewritten.
const ADVANCED_HEADER: &str =
    "% `worker broker` rewrites this file, unless you remove this line.\n";

/// The fraction of the total memory at which RabbitMQ 3 raises its memory alarm by default. Later versions use a larger
/// fraction.
const DEFAULT_ALARM_SHARE: f64 = 0.4;

/// The time in milliseconds after which RabbitMQ resends a due task from a delay queue, if the work queue has not
/// confirmed the task.
///
/// The broker starts with this short value, because after a start RabbitMQ holds back delayed tasks for up to twice the
/// timeout. It announces the value to its clients in AMQP's `connection.start`. A stall longer than the timeout
/// duplicates tasks, so the script [`TIMERS_FILE`] later raises the timeout to RabbitMQ's default of three minutes.
const SHORT_CONFIRM_TIMEOUT: u32 = 2000;
const LONG_CONFIRM_TIMEOUT: u32 = 180_000;

/// The file of Erlang expressions that the broker evaluates once it has started.
pub(super) const TIMERS_FILE: &str = "timers.erl";

/// The parts of [`TIMERS_FILE`]. Each part after the prelude starts one Erlang process.
const TIMERS: [&str; 7] = [
    include_str!("timers/prelude.erl"),
    include_str!("timers/alarms.erl"),
    include_str!("timers/sync.erl"),
    include_str!("timers/lost_streams.erl"),
    include_str!("timers/lost_leaders.erl"),
    include_str!("timers/idle_stop.erl"),
    include_str!("timers/confirm_timeout.erl"),
];

/// The files of Erlang expressions that the broker evaluates before it starts.
pub(super) const HALTS_FILE: &str = "halts.erl";
pub(super) const PRELOAD_FILE: &str = "preload.erl";

/// The minimum total memory for which the broker preloads its Erlang modules (see `PRELOAD_FILE`). With less memory,
/// the faster start is not worth the tens of megabytes that preloading costs.
const MIN_PRELOAD_BYTES: u64 = 1 << 30;

/// Writes RabbitMQ's settings files to `directory`, and the Erlang scripts that the broker runs before and after its
/// start.
pub(super) fn write(
    directory: &Directory,
    state: &State,
    installation: &Installation,
) -> Result<(), Fault> {
    directory.write("rabbitmq.conf", &settings(directory, state, installation))?;

    // Never overwrite an advanced configuration that the user has written.
    let advanced = fs::read(directory.path().join(ADVANCED_FILE)).ok();
    let owns_advanced_file =
        advanced.is_none_or(|text| text.starts_with(ADVANCED_HEADER.as_bytes()));
    if owns_advanced_file {
        directory.write(ADVANCED_FILE, &advanced_settings())?;
    }

    // The script's parameters go in front of it. It raises the confirm timeout only if our advanced file has lowered
    // that timeout.
    let timers = format!(
        "DefaultIdleSeconds = {}.\n\
         RaisesTimeout = {owns_advanced_file}.\n\
         ShortTimeout = {SHORT_CONFIRM_TIMEOUT}.\n\
         LongTimeout = {LONG_CONFIRM_TIMEOUT}.\n\n{}",
        idle_stop::DEFAULT.as_secs(),
        TIMERS.join("\n")
    );
    directory.write(TIMERS_FILE, &timers)?;
    directory.write(HALTS_FILE, include_str!("halts.erl"))?;

    let has_memory_for_preload = total_memory().is_none_or(|total| total >= MIN_PRELOAD_BYTES);
    let preload = if has_memory_for_preload {
        include_str!("preload.erl")
    } else {
        ""
    };
    directory.write(PRELOAD_FILE, preload)?;

    directory.write("enabled_plugins", "[].\n")
}

fn advanced_settings() -> String {
    const NAME: &str = "dead_letter_worker_publisher_confirm_timeout";
    format!(
        "{ADVANCED_HEADER}\
         % This timeout applies to the start only. {TIMERS_FILE} raises it then.\n\
         [{{rabbit, [\n  \
           {{{NAME}, {SHORT_CONFIRM_TIMEOUT}}},\n  \
           {{server_properties, [{{{NAME}, \"{SHORT_CONFIRM_TIMEOUT}\"}}]}}\n\
         ]}}].\n"
    )
}

/// Returns the text of `rabbitmq.conf`: the login, logging, memory limits and listening addresses.
fn settings(directory: &Directory, state: &State, installation: &Installation) -> String {
    // `cluster_name` is set because RabbitMQ would otherwise look up the host's name for each connection.
    // `log.channel.level` hides channel errors: the client receives them anyway, and logging them would double the cost
    // of each check for a missing queue.
    let mut text = format!(
        "# `worker broker` rewrites this file. Put your own settings in conf.d/NAME.conf.\n\
         cluster_name = work-queue\n\
         default_user = {USER}\n\
         default_pass = {}\n\
         consumer_timeout = {}\n\
         log.channel.level = critical\n\
         log.file.rotation.size = {LOG_BYTES}\n\
         log.file.rotation.count = 1\n",
        state.password,
        CONSUMER_TIMEOUT.as_millis()
    );

    // Tell RabbitMQ the total memory. It does not see the memory limit of a cgroup, so the kernel would kill it before
    // it raises its memory alarm.
    if let Some(total) = total_memory().map(|total| total.max(MIN_MEMORY_BYTES)) {
        let _ = writeln!(text, "total_memory_available_override_value = {total}");
        text.extend(alarm_setting(directory.path(), total));

        // RabbitMQ 4.3 renamed `raft.wal_max_size_bytes` to `quorum_queue.wal_max_size_bytes`. Earlier versions refuse
        // the new name, and later versions ignore the old name.
        let has_new_name = installation.version.series() >= (4, 3);
        let group = if has_new_name { "quorum_queue" } else { "raft" };
        let wal = MAX_WAL_BYTES.min(total / 16);
        let _ = writeln!(text, "{group}.wal_max_size_bytes = {wal}");
    }

    for (number, socket) in state.address.listeners().iter().enumerate() {
        let _ = writeln!(
            text,
            "listeners.tcp.{number} = {}:{}",
            socket.ip(),
            socket.port()
        );
    }
    text
}

/// Returns a line for `rabbitmq.conf` that raises the threshold of RabbitMQ's memory alarm, or `None` if `total` memory
/// is large enough for the default. Also returns `None` if the user has set a threshold, which the line would override.
fn alarm_setting(directory: &Path, total: u64) -> Option<String> {
    let share = MIN_ALARM_BYTES as f64 / total as f64;
    let limits = [
        "vm_memory_high_watermark.absolute",
        "{vm_memory_high_watermark,",
    ];
    let has_own_limit = limits.iter().any(|name| has_own_setting(directory, name));
    if share > DEFAULT_ALARM_SHARE && !has_own_limit {
        return Some(format!("vm_memory_high_watermark.relative = {share:.2}\n"));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_users_memory_limit_wins() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("conf.d")).unwrap();
        for (start, is_ours) in [("# ", true), ("", false)] {
            let line = format!("{start}vm_memory_high_watermark.absolute = 200MB");
            fs::write(directory.path().join("conf.d/own.conf"), line).unwrap();
            assert_eq!(
                alarm_setting(directory.path(), 400 << 20).is_some(),
                is_ours
            );
        }
    }
}
