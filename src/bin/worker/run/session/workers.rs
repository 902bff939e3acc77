//! Runs the workers of a run, and relies on added workers (`worker --job`) when its own are lost or have stopped.

use super::sink::LedgerSink;
use super::{POLL_INTERVAL, count_with_workers, kind_of};
use crate::consume;
use crate::consume::{JobEnd, WorkerArgs};
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{
    Fault, InterruptHandle, Kind, WhenInterrupted, interrupt_handle, is_interrupted, sleep_until,
    spawn,
};
use wq_job::broker::with_connection;
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::store::Job;

/// How long a run waits for added workers that are not connected to the broker, as when their hosts are down.
const ABSENCE_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a waiting run asks the broker whether the job has workers.
const COUNT_INTERVAL: Duration = Duration::from_secs(5);

/// Runs workers until `job` is finished, or until neither they nor the added workers go on with it.
pub fn run(
    worker: &WorkerArgs,
    sink: &LedgerSink,
    job: &Job,
    connector: &Connector,
    signal: &WhenInterrupted,
    report: &mut Report,
) -> anyhow::Result<JobEnd> {
    let added = AddedWorkers::of(job);

    report.detail("starting the workers");
    let end = {
        // An added worker may be the first to find the job finished, which the launcher of `-S` must then learn.
        let _forwarding = if worker.has_hosts() {
            Some(forward_verdicts(added.clone(), sink.clone())?)
        } else {
            None
        };
        consume::run_job(worker, sink, report)
    };

    // If this run has lost its own workers, those that were added with `--job` may still finish the job.
    let must_stop = sink.is_halted() || is_interrupted(signal);
    let waits_for_added = has_lost_own_workers(&end) && !must_stop && added.are_working();
    if !waits_for_added {
        return end;
    }

    if let Err(error) = &end {
        report.warn_always(&error.to_string());
    }
    report.note("this run has no worker left; waiting for the workers that were added with --job");
    if await_verdict(job, connector, signal, report) {
        Ok(JobEnd::Finished)
    } else {
        end
    }
}

/// Whether `end` means that this run's workers have stopped or failed before the job was finished.
fn has_lost_own_workers(end: &anyhow::Result<JobEnd>) -> bool {
    match end {
        Ok(end) => *end == JobEnd::Stopped,
        Err(error) => matches!(kind_of(error), Kind::NoHost | Kind::Relayed(_)),
    }
}

/// Starts a thread that tells the launcher of `-S` whenever an added worker finds the job finished. The thread ends
/// when the returned handle is dropped.
fn forward_verdicts(added: AddedWorkers, sink: LedgerSink) -> Result<InterruptHandle, Fault> {
    // An earlier verdict may be out of date, so only later verdicts count.
    let mut seen = added.verdict();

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

/// Waits until an added worker finds the job finished. Returns `false` if they all leave first or stay disconnected,
/// or after a signal.
fn await_verdict(
    job: &Job,
    connector: &Connector,
    signal: &WhenInterrupted,
    report: &Report,
) -> bool {
    let added = AddedWorkers::of(job);
    // An earlier verdict may be out of date. If it still holds, the added worker repeats it while this run waits.
    let mut seen_verdict = added.verdict();
    let mut absence = AbsenceTimer::start();

    loop {
        // Look for workers first, so that the verdict of a worker that has just left is not missed.
        let are_working = added.are_working();
        if added.has_new_verdict(&mut seen_verdict) {
            return true;
        }
        if !are_working {
            return false;
        }

        if sleep_until(Instant::now() + POLL_INTERVAL, signal).is_err() {
            return false;
        }

        if absence.has_expired(|| has_connected_workers(job, connector, report)) {
            report.note("no added worker is connected to the broker; no longer waiting");
            return false;
        }
    }
}

/// Measures how long no worker has been connected to the broker.
struct AbsenceTimer {
    checked_at: Instant,
    connected_at: Instant,
}

impl AbsenceTimer {
    fn start() -> Self {
        let now = Instant::now();
        Self {
            checked_at: now,
            connected_at: now,
        }
    }

    /// Whether no worker has been connected for `ABSENCE_TIMEOUT`. Calls `is_any_connected` at most once per
    /// `COUNT_INTERVAL`, and returns `false` in between.
    fn has_expired(&mut self, is_any_connected: impl FnOnce() -> bool) -> bool {
        if self.checked_at.elapsed() < COUNT_INTERVAL {
            return false;
        }
        self.checked_at = Instant::now();

        if is_any_connected() {
            self.connected_at = self.checked_at;
            return false;
        }
        self.connected_at.elapsed() >= ABSENCE_TIMEOUT
    }
}

fn has_connected_workers(job: &Job, connector: &Connector, report: &Report) -> bool {
    let counts = with_connection(&connector.without_retries(), report, |connection| {
        count_with_workers(connection, &job.name)
    });
    counts.is_ok_and(|(has_workers, _)| has_workers)
}
