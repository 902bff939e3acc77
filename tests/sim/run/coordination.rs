//! Stands in for the peer check and the rate lock, which have no core of their own.

use super::Run;
use super::plan::Plan;
use crate::actors::{ProcessState, WorkerActor};
use crate::sabotage::Sabotage;
use std::time::Duration;
use work_queue::worker::core::{Action, Input, PeerHealth, is_healthy};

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
                    Action::CheckPeers => {
                        let mut health = self.peer_health(worker);
                        health.any_healthy |=
                            self.world.sabotage == Some(Sabotage::TrustsFailingPeers);
                        self.plan_input(self.world.now + latency, worker, Input::Peers(health));
                    }
                    _ => self.plan_permit(worker, latency),
                }
            }
        }
    }

    /// The peers' health now. It is outdated when it arrives, so two workers can trust each other.
    fn peer_health(&self, requester: usize) -> PeerHealth {
        let is_helpful = |worker: &WorkerActor| {
            worker.state == ProcessState::Running && is_healthy(&worker.status(&self.world))
        };
        let mut workers = self.workers.iter().enumerate();
        PeerHealth {
            any_healthy: workers.any(|(index, worker)| index != requester && is_helpful(worker)),
            is_conclusive: self
                .workers
                .iter()
                .all(|worker| worker.state == ProcessState::Running),
            replies: self.workers.len().try_into().unwrap(),
        }
    }

    /// Grants a permit after one interval. A slow one has expired when it arrives.
    fn plan_permit(&mut self, worker: usize, latency: Duration) {
        let interval = self.scenario.workers[worker].fleet.start_interval.unwrap();
        let expires = self.world.instant() + interval + Duration::from_secs(1);
        self.plan_input(
            self.world.now + interval + latency,
            worker,
            Input::Permit { expires },
        );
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
