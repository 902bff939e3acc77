//! Schedules with broken hosts, outages, circuit breakers, rate limits and concurrency changes.

use crate::scenario::{Scenario, ScheduleKind};
use std::num::NonZeroU16;
use std::ops::Range;
use std::time::Duration;
use wq_broker_model::random::Random;
use wq_consumer::core::BreakerMode;

/// How one worker is steered, and when its host is broken.
#[derive(Clone, Debug)]
pub struct FleetPlan {
    pub breaker: BreakerMode,
    pub host: &'static str,
    /// A worker without room returns every delivery.
    pub has_room: bool,
    /// The commands that start in this period fail.
    pub broken: Range<Duration>,
    /// How long such a command runs.
    pub fails_after: Duration,
    /// Only the tasks whose key is a multiple of this number fail.
    pub fails_every: usize,
    pub start_interval: Option<Duration>,
    pub until_done: bool,
    /// Under a rate limit, the command is persistent and takes this long to load.
    pub load_time: Option<Duration>,
    /// When the number of slots changes, and to what.
    pub resizes: Vec<(Duration, NonZeroU16)>,
}

impl Default for FleetPlan {
    fn default() -> Self {
        Self {
            breaker: BreakerMode::Off,
            host: "host",
            has_room: true,
            broken: Duration::ZERO..Duration::ZERO,
            fails_after: Duration::from_millis(1),
            fails_every: 1,
            start_interval: None,
            until_done: false,
            load_time: None,
            resizes: Vec::new(),
        }
    }
}

/// Adds a fleet plan for some seeds, chosen so that older regression seeds keep their schedules.
pub fn extend(scenario: &mut Scenario, seed: u64) {
    if ![0, 5, 6, 7, 15, 20, 22].contains(&(seed % 23))
        || scenario.schedule_kind != ScheduleKind::Any
    {
        return;
    }
    let random = &mut Random::new(!seed);
    let breaker = if random.chance(50) {
        BreakerMode::Peers
    } else {
        BreakerMode::Outage(seconds(random, 300))
    };
    let outage = random.chance(40).then(|| period(random));
    let start_interval = random.chance(20).then(|| seconds(random, 3));
    // Clones the generator to leave other draws unchanged.
    let loading = &mut random.clone();
    let load_time = (start_interval.is_some() && loading.chance(50)).then(|| seconds(loading, 10));
    for worker in &mut scenario.workers {
        let own_fault = random.chance(50).then(|| period(random));
        worker.fleet = FleetPlan {
            breaker,
            broken: outage.clone().or(own_fault).unwrap_or_default(),
            start_interval,
            until_done: false,
            load_time,
            resizes: (0..random.below(4)).map(|_| resize(random)).collect(),
            ..FleetPlan::default()
        };
    }
}

fn seconds(random: &mut Random, max: u64) -> Duration {
    random.between(Duration::from_millis(10), Duration::from_secs(max))
}

/// A period of failures, which may never end.
fn period(random: &mut Random) -> Range<Duration> {
    let start = seconds(random, 20);
    if random.chance(50) {
        start..Duration::MAX
    } else {
        start..start + 10 * seconds(random, 20)
    }
}

fn resize(random: &mut Random) -> (Duration, NonZeroU16) {
    let slots = *random.pick(&[1, 2, 3, 5]);
    (seconds(random, 60), NonZeroU16::new(slots).unwrap())
}
