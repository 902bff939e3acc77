//! Schedules in which an operator pauses, resumes, cancels and stops, and waits for the job.

use crate::fault::Fault;
use crate::scenario::{Scenario, ScheduleKind};
use crate::world::ActorId;
use std::time::Duration;
use wq_broker_model::random::Random;

/// A command of an operator, or a fault of the control plane.
#[derive(Clone, Debug)]
pub enum Steering {
    Pause,
    Resume,
    /// Cancel this percentage of the tasks.
    Cancel(u64),
    Stop(ActorId),
    /// The stream cannot be read for this time.
    StreamOutage(Duration),
}

/// Adds steering for some seeds, chosen so that older regression seeds keep their schedules.
pub fn extend(scenario: &mut Scenario, seed: u64) {
    let residues = [1, 5, 6, 8, 10, 13, 15, 18, 20, 27, 28, 33, 34, 36];
    if !residues.contains(&(seed % 40)) || scenario.schedule_kind != ScheduleKind::Any {
        return;
    }
    let random = &mut Random::new(seed.rotate_left(32));
    scenario.lost_reply_percent = Some(*random.pick(&[0, 5, 30]));
    let waiter = scenario.waiter();
    let faults = &mut scenario.faults;
    for _ in 0..=random.below(4) {
        let at = time(random, 20);
        let worker = scenario.senders.len() + random.index(scenario.workers.len());
        let notice = time(random, 30);
        let fault = match random.below(8) {
            0..=3 => {
                let length = 10 * time(random, 6);
                faults.push((at + length, Fault::Steer(Steering::Resume)));
                let interruption = match random.below(3) {
                    0 => Fault::KillWorker(worker, time(random, 2)),
                    1 => Fault::Cut(worker, Duration::from_millis(1), notice),
                    _ => Fault::Steer(Steering::Stop(worker)),
                };
                faults.push((at + length / 2, interruption));
                Fault::Steer(Steering::Pause)
            }
            4 => Fault::Steer(Steering::Cancel(1 + random.below(100))),
            5 => Fault::Steer(Steering::Stop(worker)),
            6 => Fault::Steer(Steering::StreamOutage(10 * time(random, 9))),
            _ => Fault::Cut(waiter, Duration::from_millis(1), notice),
        };
        faults.push((at, fault));
    }
    if random.chance(50) {
        for worker in &mut scenario.workers {
            worker.fleet.until_done = !worker.exit_when_empty && random.chance(80);
        }
    }
}

fn time(random: &mut Random, max_seconds: u64) -> Duration {
    random.between(Duration::from_millis(10), Duration::from_secs(max_seconds))
}
