//! `worker broker status`: describes the broker without starting it or changing any file.

use crate::damage::describe_failed_sync;
use crate::flags::Flag;
use crate::machine::Location;
use crate::state::{cannot_use, load};
use serde_json::json;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use wq_base::disk::entries_below;
use wq_base::output::Report;
use wq_base::private_broker::is_running;
use wq_base::{ExitCode, Fault, escape};

/// Prints the broker's state, version, address, directory and size. Returns [`ExitCode::UNAVAILABLE`] if the broker is
/// not running.
pub(super) fn run(report: &mut Report) -> Result<ExitCode, Fault> {
    let location = Location::find(report.host())?;
    location.warn_about_others(report);

    let path = &location.path;
    let is_running = is_running(path).map_err(|error| cannot_use(path, &error))?;
    let saved = load(path, report.host())?;
    let version = saved.as_ref().map(|state| &state.installation.version);
    let address = saved
        .as_ref()
        .map(|state| format!("{}:{}", state.address.host, state.address.socket.port()));
    let directory = path.to_string_lossy();
    let bytes = disk_usage(path);

    let mut lines = match (version, &address) {
        (Some(version), Some(address)) => vec![
            format!("state: {}", if is_running { "running" } else { "stopped" }),
            format!("version: RabbitMQ {version}"),
            format!("address: {address}"),
        ],
        _ => vec!["state: never started".to_owned()],
    };
    lines.push(format!("directory: {directory}"));
    lines.push(format!("size: {:.1} MB", bytes as f64 / 1e6));
    let lines: Vec<_> = lines.iter().map(|line| escape(line.as_bytes())).collect();

    let fields = json!({
        "running": is_running, "version": version, "address": address, "directory": directory,
        "bytes": bytes,
    });
    report.event("broker", || Some(lines.join("\n")), || fields);
    report.flush();
    report.result()?;

    if is_running {
        if Flag::SyncFailed.is_set(path) {
            report.warn_always(&describe_failed_sync(path));
        }
        return Ok(ExitCode::DONE);
    }
    report.note("`worker broker` starts it");
    Ok(ExitCode::UNAVAILABLE)
}

/// Returns the disk space that the files below `directory` take, in bytes. Files that vanish during the scan count as
/// empty.
fn disk_usage(directory: &Path) -> u64 {
    entries_below(directory)
        .filter_map(|entry| entry.path().symlink_metadata().ok())
        .filter(|metadata| !metadata.is_dir())
        .map(|metadata| metadata.blocks() * 512)
        .sum()
}
