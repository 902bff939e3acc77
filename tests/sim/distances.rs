//! Draws how far each process is from the broker.

use crate::scenario::Scenario;
use crate::world::ActorId;
use std::collections::BTreeMap;
use std::time::Duration;
use wq_broker_model::random::Random;

const MAX_ROUND_TRIP_MS: u64 = 300;

/// The round trip of each actor's connections. A watcher is as far away as its worker.
pub fn draw(scenario: &Scenario, seed: u64) -> BTreeMap<ActorId, Duration> {
    let random = &mut Random::new(seed.rotate_left(40));
    let far_percent = *random.pick(&[0, 50, 100]);
    if is_older_regression(seed) {
        return BTreeMap::new();
    }
    let mut round_trips = BTreeMap::new();
    let first_worker = scenario.senders.len();
    for actor in 0..=scenario.waiter() {
        let is_far = random.chance(far_percent);
        let round_trip = Duration::from_millis(random.below(MAX_ROUND_TRIP_MS + 1));
        if is_far {
            round_trips.insert(actor, round_trip);
            if (first_worker..scenario.waiter()).contains(&actor) {
                round_trips.insert(scenario.watcher(actor - first_worker), round_trip);
            }
        }
    }
    round_trips
}

/// Whether the seed has exposed its bug with all processes near the broker, and must stay so.
pub fn is_older_regression(seed: u64) -> bool {
    let lines = include_str!("seeds").lines();
    let mut near = lines.take_while(|line| !line.starts_with("# With distances"));
    near.any(|line| line.parse() == Ok(seed))
}
