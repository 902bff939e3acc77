//! Decides when to give up waiting for a job, because its end cannot be detected however long the wait lasts.

use super::{OnUnknown, Role};
use crate::observe::Snapshot;
use std::time::{Duration, Instant};
use wq_base::{Fault, Kind};

/// How long an idle worker with `--until-done` tolerates failing checks on whether the job is finished, before it gives
/// up. Waiting for ever could deadlock: the checks may fail on a broker limit that this worker's own resources exhaust.
const BLIND_TIMEOUT: Duration = Duration::from_secs(60);

/// The minimum number of failed checks on whether the job is finished before `--until-done` gives up. The time limit
/// `BLIND_TIMEOUT` alone would give up too early, because with a frozen broker just two checks can exceed it.
const MIN_BLIND_ROUNDS: u32 = 5;

#[derive(Default)]
pub(super) struct Visibility {
    /// Since when the checks on whether the job is finished have been failing, and how many have failed.
    blind: Option<(Instant, u32)>,
}

impl Visibility {
    /// Records that the job is known to be unfinished.
    pub(super) fn on_tasks(&mut self) {
        self.blind = None;
    }

    /// Fails if `seen`, a snapshot with the workers' status replies, shows that the end of the job cannot be detected:
    /// a permission is missing, or the watching worker's own reply has been missing for too long.
    pub(super) fn on_snapshot(
        &mut self,
        role: &Role,
        seen: &Snapshot,
        now: Instant,
    ) -> Result<(), Fault> {
        match role {
            Role::Wait(OnUnknown::KeepWaiting) if seen.observation().has_blind_spot() => {
                check_permissions(seen, "; or use --management or --ignore-unknown")
            }
            Role::Wait(_) => Ok(()),
            Role::Watcher { worker: own, .. } => {
                check_permissions(seen, "")?;
                let is_unasked = seen.alarm.is_some() || seen.observation().is_request_stuck();
                if is_unasked || seen.workers.iter().any(|worker| worker.id == *own) {
                    self.blind = None;
                    return Ok(());
                }

                let cause = seen.survey_fault.as_ref().map_or_else(
                    || "this worker asks all workers for their status, but its own reply does not arrive; \
                         see its earlier warnings".to_owned(),
                    Fault::to_string,
                );
                self.keep_trying(&cause, now)
            }
        }
    }

    /// Returns `Ok` if `--until-done` can keep watching the job although a request has failed with `fault`. A broker
    /// outage or a deleted queue is tolerated, because other parts of the worker report the outage and declare the
    /// queue again.
    pub(super) fn on_fault(&mut self, fault: Fault, now: Instant) -> Result<(), Fault> {
        if fault.is_limit() {
            self.keep_trying(&fault.to_string(), now)
        } else if fault.is_transient() || fault.kind == Kind::Queue {
            Ok(())
        } else {
            Err(fault)
        }
    }

    fn keep_trying(&mut self, cause: &str, now: Instant) -> Result<(), Fault> {
        let (since, rounds) = self.blind.get_or_insert((now, 0));
        *rounds += 1;
        if now < *since + BLIND_TIMEOUT || *rounds < MIN_BLIND_ROUNDS {
            return Ok(());
        }

        let text = format!("--until-done cannot see whether the job is finished: {cause}");
        Err(Fault::new(Kind::NotAccepted, text))
    }
}

fn check_permissions(snapshot: &Snapshot, remedy: &str) -> Result<(), Fault> {
    let mut faults = snapshot.survey_fault.iter().chain(snapshot.delays.fault());
    let Some(fault) = faults.find(|fault| fault.kind == Kind::Refused) else {
        return Ok(());
    };
    let text = format!("cannot see all tasks: {fault}{remedy}");
    Err(Fault::new(Kind::Refused, text))
}
