//! Runs the workers of a run, and relies on added workers (`worker --job`) when its own are lost or have stopped.

use super::sink::LedgerSink;
use super::{POLL_INTERVAL, kind_of};
use crate::consumer::{self, JobEnd, WorkerArgs};
use crate::run::job::progress::added_workers::AddedWorkers;
use std::time::Instant;
use work_queue::base::{
    Fault, InterruptHandle, Kind, WhenInterrupted, interrupt_handle, is_interrupted, sleep_until,
    spawn,
};
use work_queue::output::Report;

/// Runs workers until the job is finished, or until neither they nor the `added` workers go on with it.
pub fn run(
    worker: &WorkerArgs,
    sink: &LedgerSink,
    added: &AddedWorkers,
    signal: &WhenInterrupted,
    report: &mut Report,
) -> anyhow::Result<JobEnd> {
    let verdict = added.verdict();

    report.detail("starting the workers");
    let end = if worker.has_hosts() {
        let _forwarding = forward_verdicts(added.clone(), verdict.clone(), sink.clone())?;
        consumer::run_job(worker, sink, report)
    } else {
        consumer::run_job(worker, sink, report)
    };

    let lacks_workers = match &end {
        Ok(end) => *end == JobEnd::Stopped,
        Err(error) => matches!(kind_of(error), Kind::NoHost | Kind::Relayed(_)),
    };
    let must_stop = sink.is_halted() || is_interrupted(signal);
    if !lacks_workers || must_stop || !added.are_working() {
        return end;
    }

    if let Err(error) = &end {
        report.warn_always(&error.to_string());
    }
    report.note("this run has no worker left; waiting for the workers that were added with --job");
    if await_verdict(added, verdict, signal) {
        Ok(JobEnd::Finished)
    } else {
        end
    }
}

/// Starts a thread that tells the launcher of `-S` whenever an added worker finds the job finished. The thread ends
/// when the returned handle is dropped.
fn forward_verdicts(
    added: AddedWorkers,
    mut seen: Option<String>,
    sink: LedgerSink,
) -> Result<InterruptHandle, Fault> {
    let (handle, until) = interrupt_handle();
    spawn("verdicts", move || {
        while sleep_until(Instant::now() + POLL_INTERVAL, &until).is_ok() {
            if added.has_new_verdict(&mut seen) {
                sink.on_finished_elsewhere();
            }
        }
    })?;
    Ok(handle)
}

/// Waits until an added worker finds the job finished. Returns `false` if they all leave first, or after a signal.
fn await_verdict(added: &AddedWorkers, mut seen: Option<String>, signal: &WhenInterrupted) -> bool {
    loop {
        // Look for workers first, so that the verdict of a worker that has just left is not missed.
        let are_working = added.are_working();
        if added.has_new_verdict(&mut seen) {
            return true;
        }
        if !are_working || sleep_until(Instant::now() + POLL_INTERVAL, signal).is_err() {
            return false;
        }
    }
}
