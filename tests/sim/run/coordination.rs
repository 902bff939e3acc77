//! Stands in for the peer check and the rate lock, which have no core of their own.

use super::Run;
use super::plan::Plan;
use crate::actors::{ProcessState, WorkerActor};
use crate::sabotage::Sabotage;
use std::time::Duration;
use wq_consumer::core::{Input, PeerSurvey, WorkerAction};
use wq_observer::requests::WorkerStatus;

impl Run {
    /// Schedules the replies to all pending peer checks and permit requests.
    pub(super) fn serve_requests(&mut self) {
        for worker in 0..self.workers.len() {
            for request in self.workers[worker].take_requests() {
                let latency = self
                    .world
                    .random
                    .between(Duration::from_millis(1), Duration::from_secs(2));
                match request {
                    WorkerAction::CheckPeers => {
                        let input = Input::Peers(self.survey(worker));
                        self.plan_input(self.world.now + latency, worker, input);
                    }
                    WorkerAction::Prepare(slot) => self.plan_prepared(worker, slot),
                    _ => self.plan_permit(worker, latency),
                }
            }
        }
    }

    /// The peers' status now. It is outdated when it arrives, so two workers can trust each other.
    fn survey(&self, requester: usize) -> PeerSurvey {
        let is_running = |worker: &WorkerActor| worker.state == ProcessState::Running;
        let mut peers: Vec<WorkerStatus> = (self.workers.iter().enumerate())
            .filter(|(index, worker)| *index != requester && is_running(worker))
            .map(|(_, worker)| worker.status(&self.world))
            .collect();
        match self.world.sabotage {
            Some(Sabotage::TrustsFailingPeers) => peers.push(WorkerStatus::default()),
            // Peers stay healthy for the circuit breaker, but none looks better than the requester.
            Some(Sabotage::RunsLastAttemptAnywhere) => {
                let own_id = self.workers[requester].status(&self.world).id;
                for (index, peer) in peers.iter_mut().enumerate() {
                    peer.id = format!("{index}-{own_id}");
                    peer.done = 0;
                    peer.failed += 1;
                    peer.failures_in_a_row = peer.failures_in_a_row.max(1);
                }
            }
            _ => {}
        }
        PeerSurvey {
            peers,
            is_conclusive: self.workers.iter().all(is_running),
        }
    }

    fn plan_prepared(&mut self, worker: usize, slot: usize) {
        let mut at = self.workers[worker].load(slot, self.world.now);
        if self.world.sabotage == Some(Sabotage::TakesTurnWhileLoading) {
            at = self.world.now;
        }
        self.plan_input(at, worker, Input::Prepared(slot));
    }

    /// Grants the permits of all workers an interval apart. A slow one has expired when it arrives.
    fn plan_permit(&mut self, worker: usize, latency: Duration) {
        let interval = self.scenario.workers[worker].fleet.start_interval.unwrap();
        let granted = self.next_turn.max(self.world.now);
        let expires = self.world.instant_of(granted) + Duration::from_secs(1);
        self.next_turn = granted + latency + interval;
        self.plan_input(granted + latency, worker, Input::Permit { expires });
    }

    pub(super) fn plan_input(&mut self, at: Duration, worker: usize, input: Input) {
        let generation = self.workers[worker].generation();
        self.plan(
            at,
            Plan::Input {
                worker,
                generation,
                input,
            },
        );
    }
}
