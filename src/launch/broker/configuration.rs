//! Writes RabbitMQ's settings.

use super::state::{Directory, State, USER};
use crate::base::Fault;
use crate::base::system::{Memory, memory};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// In effect no limit. Before RabbitMQ 4.3, a worker cannot lift the default of 30 minutes itself.
const CONSUMER_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// RabbitMQ keeps the log and one predecessor, each of this size.
const LOG_BYTES: u64 = 10_000_000;

/// RabbitMQ's default for the write-ahead log of quorum queues, which it also holds in memory.
const MAX_WAL_BYTES: u64 = 512 << 20;

pub(super) const ADVANCED_FILE: &str = "advanced.config";

/// Starts an [`ADVANCED_FILE`] that is not the user's own.
const ADVANCED_HEADER: &str =
    "% `worker broker` rewrites this file, unless you remove this line.\n";

/// After a restart, RabbitMQ may hold back delayed tasks for a multiple of this timeout, which is
/// three minutes by default. Clients read its milliseconds in `connection.start`.
const ADVANCED_SETTINGS: &str = r#"[{rabbit, [
  {dead_letter_worker_publisher_confirm_timeout, 2000},
  {server_properties, [{dead_letter_worker_publisher_confirm_timeout, "2000"}]}
]}].
"#;

pub(super) fn write(directory: &Directory, state: &State) -> Result<(), Fault> {
    directory.write("rabbitmq.conf", &settings(state))?;
    let advanced = fs::read(directory.path().join(ADVANCED_FILE)).ok();
    if advanced.is_none_or(|text| text.starts_with(ADVANCED_HEADER.as_bytes())) {
        directory.write(
            ADVANCED_FILE,
            &[ADVANCED_HEADER, ADVANCED_SETTINGS].concat(),
        )?;
    }
    directory.write("enabled_plugins", "[].\n")
}

fn settings(state: &State) -> String {
    // Without a cluster name, RabbitMQ looks up the host's name for each connection.
    let mut text = format!(
        "# `worker broker` rewrites this file. Put your own settings in conf.d/NAME.conf.\n\
         cluster_name = work-queue\n\
         default_user = {USER}\n\
         default_pass = {}\n\
         consumer_timeout = {}\n\
         log.file.rotation.size = {LOG_BYTES}\n\
         log.file.rotation.count = 1\n",
        state.password,
        CONSUMER_TIMEOUT.as_millis()
    );
    // RabbitMQ does not see the limit of a cgroup, and would be killed before its alarm.
    if let Ok(Memory { total, .. }) = memory(Path::new("/")) {
        let wal = MAX_WAL_BYTES.min(total / 16);
        let _ = writeln!(text, "total_memory_available_override_value = {total}");
        let _ = writeln!(text, "raft.wal_max_size_bytes = {wal}");
    }
    for (number, socket) in state.address.listeners().iter().enumerate() {
        let (ip, port) = (socket.ip(), socket.port());
        let _ = writeln!(text, "listeners.tcp.{number} = {ip}:{port}");
    }
    text
}
