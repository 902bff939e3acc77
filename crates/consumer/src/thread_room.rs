//! Checks in advance that a limit on processes leaves room for the worker's threads.

use crate::config::Config;
use wq_base::output::Report;
use wq_base::{Fault, check_room_for_threads};

/// A connection takes three threads, and a fourth thread uses it.
const CONNECTION: usize = 4;

/// One command is enough, because further commands can wait for the first to end.
const CONTROL_AND_COMMAND: usize = 2;

/// Room for a command that starts other programs.
const MARGIN: usize = 2;

/// What a `worker run` may start besides its slots, if it has to watch the queue for the end of its job.
const WHOLE_RUN: usize = 30;

const LITTLE_ROOM: &str = "the limit on processes leaves little room, so commands may fail or the job may stall; run \
    fewer commands at once (--concurrency), or raise the limit (`ulimit -u`, or TasksMax= of a systemd unit)";

/// Fails if a worker whose slots have started cannot start a command and its retry. It would wait for ever.
pub(crate) fn check(config: &Config, report: &Report) -> Result<(), Fault> {
    // Such a worker learns of the job's end from the ledger, and its run has checked the margin.
    let is_inside_run = config.role.is_own_worker_of_run() && !config.role.is_on_host();

    let connections = [
        // Every worker consumes on one connection, and publishes on another.
        (true, 2),
        (config.records_history, 1),
        (config.core.start_interval.is_some(), 1),
        (config.core.exit.until_done.is_some() && !is_inside_run, 3),
        // The tunnels to the user's machine count as one connection.
        (config.role.is_on_host(), 1),
    ];
    let used = connections.iter().filter(|(is_used, _)| *is_used);
    let needed = used.map(|(_, count)| count * CONNECTION).sum::<usize>() + CONTROL_AND_COMMAND;

    if is_inside_run {
        return check_room_for_threads(needed);
    }
    if check_room_for_threads(needed + MARGIN).is_err() {
        check_room_for_threads(needed)?;
        report.warn_always(LITTLE_ROOM);
    }
    Ok(())
}

/// Warns if a `worker run` with this many `slots` is close to the limit. Call this before the run sends its list, because
/// the trial may take every free thread for a moment.
pub fn warn_of_few_threads(slots: usize, report: &Report) {
    if check_room_for_threads(slots + WHOLE_RUN).is_err() {
        report.warn_always(LITTLE_ROOM);
    }
}
