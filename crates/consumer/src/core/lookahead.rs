//! Estimates how many tasks a worker must hold beyond its slots under `--transfer`, so that no slot waits for files.
//!
//! By Little's law, that is the rate at which the slots finish tasks, times the time that a task spends outside a slot:
//! on its way from the broker, while its files arrive, and while its output returns.

use std::time::Duration;

/// The transfers are not worth overlapping if a command takes more than this many times as long.
const NEGLIGIBLE_RATIO: u32 = 20;

/// Until a command has ended, the transfers are overlapped if they take this long.
const NOTICEABLE_TIME: Duration = Duration::from_millis(100);

/// How many round trips a task spends outside its slot, apart from the time for its bytes.
const ROUND_TRIPS: u32 = 4;

/// The most tasks that are held only to hide those round trips.
const MAX_FOR_ROUND_TRIPS: usize = 100;

/// Fetching the waiting tasks again costs little once the commands have run this many times as long as a fetch.
const LONG_RUN_RATIO: u32 = 8;

/// Sending a task's output back counts as slow if it takes longer than the sum of [`SLOW_RETURN`], [`ROUND_TRIPS`] round
/// trips, and [`SLOW_RETURN_RATIO`] times the run time of a command.
const SLOW_RETURN: Duration = Duration::from_secs(1);

/// If other hosts share the work, a task keeps its slot while its output is sent back slowly. The network link is then
/// idle while the next command runs. This ratio of transfer time to run time limits the idle time to a sixth.
const SLOW_RETURN_RATIO: u32 = 5;

/// The moving average of some durations.
#[derive(Clone, Copy, Debug, Default)]
struct Average(Option<Duration>);

impl Average {
    fn add(&mut self, sample: Duration) {
        self.0 = Some(self.0.map_or(sample, |mean| (mean * 7 + sample) / 8));
    }

    fn get(self) -> Duration {
        self.0.unwrap_or_default()
    }
}

#[derive(Debug, Default)]
pub(super) struct Lookahead {
    fetches: Average,
    runs: Average,
    returns: Average,
    /// The shortest round trip to the broker. The others have waited behind files.
    round_trip: Option<Duration>,
    target: usize,
}

impl Lookahead {
    pub(super) fn on_fetch(&mut self, elapsed: Duration) {
        self.fetches.add(elapsed);
    }

    pub(super) fn on_run(&mut self, elapsed: Duration) {
        self.runs.add(elapsed);
    }

    pub(super) fn on_return(&mut self, elapsed: Duration) {
        self.returns.add(elapsed);
    }

    /// Returns how long a command usually takes, or zero if none has ended.
    pub(super) fn run_time(&self) -> Duration {
        self.runs.get()
    }

    /// Returns the age at which a command is overdue, and not worth waiting for.
    pub(super) fn long_run_time(&self) -> Duration {
        (self.fetches.get() * LONG_RUN_RATIO).max(self.runs.get() * 2)
    }

    /// Whether outputs return much more slowly than commands make them, or no output has returned yet.
    pub(super) fn may_return_slowly(&self) -> bool {
        let round_trips = self.round_trip.unwrap_or_default() * ROUND_TRIPS;
        let limit = self.runs.get() * SLOW_RETURN_RATIO + round_trips + SLOW_RETURN;
        self.returns.0.is_none_or(|time| time > limit)
    }

    /// Returns how many tasks to hold beyond the slots.
    pub(super) fn target(&self) -> usize {
        self.target
    }

    /// Renews the target for this many `slots`. The oldest running command has the age `oldest`.
    pub(super) fn update(&mut self, slots: usize, round_trip: Duration, oldest: Duration) {
        if !round_trip.is_zero() {
            self.round_trip = Some(
                self.round_trip
                    .map_or(round_trip, |known| known.min(round_trip)),
            );
        }
        let estimate = self.estimate(slots, self.round_trip.unwrap_or_default(), oldest);

        // Small changes are ignored, because each change replaces the consumer.
        if 4 * estimate > 5 * self.target || 2 * estimate < self.target {
            self.target = estimate;
        }
    }

    fn estimate(&self, slots: usize, round_trip: Duration, oldest: Duration) -> usize {
        let (Some(fetch), returning) = (self.fetches.0, self.returns.get()) else {
            return 0;
        };
        let outside = fetch + returning + round_trip * 2;

        // One task is fetched for each slot, and one returns.
        let two_per_slot = 2 * slots;
        let Some(run_time) = self.runs.0 else {
            let is_worth_it = outside >= NOTICEABLE_TIME && oldest < outside * NEGLIGIBLE_RATIO;
            return if is_worth_it { two_per_slot } else { 0 };
        };
        if run_time > outside * NEGLIGIBLE_RATIO {
            return 0;
        }

        let tasks_in = |period: Duration| {
            let slot_time = period.as_nanos().saturating_mul(slots as u128);
            usize::try_from(slot_time / run_time.as_nanos().max(1)).unwrap_or(usize::MAX)
        };

        // On a link that is the bottleneck, more tasks would only make each fetch take longer.
        let limit = two_per_slot + tasks_in(round_trip * ROUND_TRIPS).min(MAX_FOR_ROUND_TRIPS);
        tasks_in(outside + outside / 4).saturating_add(1).min(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_target_covers_the_time_outside_a_slot_and_no_more() {
        // The times of a fetch, a command, a return and a round trip, in milliseconds.
        for (times, expected) in [
            ([500, 1000, 500, 0], 6),
            ([100, 1000, 0, 0], 1),
            ([300, 1000, 300, 300], 7),
            ([60_000, 1000, 0, 0], 8),
            ([500, 60_000, 500, 0], 0),
            ([300, 1, 300, 300], 108),
        ] {
            let [fetch, run, returning, round_trip] = times.map(Duration::from_millis);
            let mut lookahead = Lookahead::default();
            lookahead.on_fetch(fetch);
            lookahead.on_run(run);
            lookahead.on_return(returning);

            lookahead.update(4, round_trip, Duration::ZERO);
            assert_eq!(lookahead.target(), expected, "{times:?}");
        }
    }
}
