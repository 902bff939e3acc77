//! Describes the worker's state for a service manager.

use super::Snapshot;
use wq_base::systemd::{Readiness, Status};
use wq_observer::requests::WorkerState;

pub(super) fn status(snapshot: &Snapshot) -> Status {
    let readiness = match snapshot.state {
        WorkerState::Starting | WorkerState::Disconnected => Readiness::NotReady,
        WorkerState::Draining => Readiness::Stopping,
        _ => Readiness::Ready,
    };

    Status {
        readiness,
        label: state_label(snapshot),
        line: describe(snapshot),
    }
}

/// Describes the state in a few words. Returns `None` during normal work.
fn state_label(snapshot: &Snapshot) -> Option<&'static str> {
    Some(match snapshot.state {
        WorkerState::Active | WorkerState::RateLimited | WorkerState::Unknown => return None,
        WorkerState::Starting if snapshot.connected => "starting",
        WorkerState::Starting => "waiting for the broker",
        WorkerState::Disconnected if snapshot.connected => "not consuming",
        WorkerState::Disconnected => "not connected",
        WorkerState::Paused => "paused",
        WorkerState::HostBusy => "the host is busy",
        WorkerState::BackingOff => "backing off",
        WorkerState::Draining => "draining",
    })
}

/// Builds the line that `systemctl status` shows.
fn describe(snapshot: &Snapshot) -> String {
    let Snapshot {
        running,
        slots,
        counters,
        ..
    } = snapshot;
    let numbers = format!(
        "{running} of {slots} slots busy, {} done, {} dead",
        counters.done, counters.dead_lettered
    );

    match state_label(snapshot) {
        Some(label) if snapshot.state == WorkerState::Starting => label.to_owned(),
        Some(label) => format!("{label}, {numbers}"),
        None => numbers,
    }
}
