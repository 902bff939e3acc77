//! How many tasks a worker takes beyond those that run (`--prefetch auto`). Pure.
//!
//! A worker that holds no more than it runs is fair: whoever is free has the next task. But between
//! two tasks it waits for the way to the broker and back. That is nothing beside a task of a minute,
//! and nearly everything beside one of a millisecond. So the worker measures both: the way as a consumer
//! starts, and how long tasks run, by the 90th percentile of the last times and the mean of those below it.
//!
//! It holds as many more tasks as its slots do in the way and 40 ms (160 ms, if results are sent), by the mean; and
//! none where the way is less than a twentieth of the whole, by the percentile. When a task runs for longer than ten
//! ways, and a second at least, nothing is held behind it. Large bodies are held in smaller numbers.

use super::Worker;
use super::tasks::{BUSY, STARTABLE, Stage};
use crate::task::Task;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The most that is held beyond what runs: beyond it, a second worker is of more use.
const MOST: usize = 300;

/// About how many bytes of bodies are held beyond what runs. RabbitMQ limits a consumer by number alone.
const MOST_BYTES: usize = 32 << 20;

/// How many of the last bodies make up their mean size, about.
const SIZES: usize = 64;

/// How long tasks may wait here in any case. Then acknowledgements and deliveries come several at a time,
/// which saves each short command up to a tenth of its time; nobody notices such a wait.
const SHORT_WAIT: Duration = Duration::from_millis(40);

/// The same where results are sent. They go several at a time, too, after up to 80 ms, and until they are
/// confirmed their tasks take up places.
const SHORT_WAIT_WITH_RESULTS: Duration = Duration::from_millis(160);

/// How many run times count, and how many there must be before anything is concluded.
const RUNS: usize = 64;
const ENOUGH: usize = 8;

/// Work that takes this many times the way hides it: less than a twentieth is lost. It must take twice as many before
/// what is held already is given up: no back and forth.
const HIDES: u32 = 19;

/// How many times the mean the 90th percentile may be, where a machine is busy with equal tasks.
const SPREAD: u128 = 2;

/// A run may take that many ways, but this long in any case, before what waits behind it is given
/// to others.
const LONG_WAYS: u32 = 10;
const LONG: Duration = Duration::from_secs(1);

/// What was measured, and what follows from it.
#[derive(Debug, Default)]
pub(super) struct Ahead {
    /// With `--prefetch auto`. Otherwise nothing is measured.
    pub(super) is_on: bool,
    /// How many are held beyond what runs.
    pub(super) wanted: usize,
    /// When the present consumer was asked for, and when it began.
    pub asked: Option<Instant>,
    since: Option<Instant>,
    way: Duration,
    runs: VecDeque<Duration>,
    /// How many there were since nothing was to be held.
    new_runs: usize,
    /// The mean size of the last bodies.
    size: usize,
    /// A task runs for long: nothing is held behind it.
    pub has_long_run: bool,
    /// When that is to be looked at again.
    pub(super) looks_again: Option<Instant>,
    /// For how long any task may wait here, if results are sent.
    short_wait: Duration,
    /// A task had a priority: one that is in the queue yet may be more urgent than what is held here.
    pub(super) has_priorities: bool,
}

impl Ahead {
    /// A consumer begins, after the answers to two requests. Until now the worker waited for them, and for nothing else.
    pub(super) fn consumes(&mut self, now: Instant) {
        if let Some(asked) = self.asked.take() {
            self.way = now.saturating_duration_since(asked) / 2;
        }
        self.since = Some(now);
    }

    /// A task was delivered.
    pub(super) fn delivered(&mut self, task: &Task) {
        let size = task.body.len();
        self.size = match self.size {
            0 => size,
            mean => mean - mean / SIZES + size / SIZES,
        };
        if task.properties.reply_to().is_some() {
            self.short_wait = SHORT_WAIT_WITH_RESULTS;
        }
        self.has_priorities |= task.properties.priority() > Some(0);
    }

    /// A task that began at this time has ended, and took this long. If the worker waited for a
    /// consumer meanwhile, it does not know when the task ended: that makes no long one of a short one.
    pub(super) fn ran(&mut self, began: Instant, took: Duration, slots: usize) {
        if !self.is_on || (self.since.is_none_or(|since| began < since) && took < LONG) {
            return;
        }
        if self.runs.len() == RUNS {
            self.runs.pop_front();
        }
        self.runs.push_back(took);
        self.new_runs += 1;
        let is_known = self.new_runs >= ENOUGH;
        let wanted = self.of_use(slots);
        // Each change costs another consumer.
        if is_known && (4 * wanted > 5 * self.wanted || 2 * wanted < self.wanted) {
            self.wanted = wanted;
        }
    }

    /// How long a task may run before what waits behind it is given to others.
    pub(super) fn long_run(&self) -> Duration {
        LONG.max(self.way * LONG_WAYS)
    }

    /// Whether it does no harm that a task waits here until a slot is free.
    pub(super) fn runs_are_short(&self) -> bool {
        self.wanted > 0 || (!self.has_long_run && self.run().is_some_and(|(long, _)| long < LONG))
    }

    /// The 90th percentile of the run times, and the mean of those below it.
    fn run(&self) -> Option<(Duration, Duration)> {
        if self.runs.len() < ENOUGH {
            return None;
        }
        let mut runs: Vec<Duration> = self.runs.iter().copied().collect();
        let at = runs.len() * 9 / 10;
        let (below, run, _) = runs.select_nth_unstable(at);
        let mean = below.iter().sum::<Duration>() / below.len().try_into().ok()?;
        Some((*run, mean))
    }

    /// How many are to be held, by what was measured.
    fn of_use(&self, slots: usize) -> usize {
        let hides = if self.wanted > 0 { 2 * HIDES } else { HIDES };
        let Some((long, run)) = self.run().filter(|(long, _)| *long <= self.way * hides) else {
            return 0;
        };
        let time = self.way + self.way / 4 + SHORT_WAIT.max(self.short_wait);
        let time = time.as_nanos().saturating_mul(slots as u128);
        let of = |run: Duration| time.div_ceil(run.as_nanos().max(1));
        // The mean is slow to tell that work gets longer.
        let tasks = usize::try_from(of(run).min(SPREAD * of(long)));
        // In steps: sizes that vary a little change nothing.
        let most = MOST.min(MOST_BYTES / self.size.max(1).next_power_of_two());
        tasks.unwrap_or(MOST).min(most)
    }
}

/// How often it asks for other workers while a task runs for long.
const POLL_FOR_OTHERS: Duration = Duration::from_millis(500);

/// How long others count as there while the next answer is under way.
const HOLDS: Duration = Duration::from_secs(10);

/// How long a worker that is alone keeps a task that has not begun. RabbitMQ up to 4.2 waits 30 minutes for its
/// acknowledgement, in which the task must also run.
const KEEPS: Duration = Duration::from_secs(60);

impl Worker {
    /// Finds out whether a task runs for long and others could do what is held behind it.
    pub(super) fn find_long_run(&mut self) {
        if !self.ahead.is_on {
            return;
        }
        let running = self.tasks.iter(BUSY);
        let first = running
            .map(|held| held.unstarted.unwrap_or(held.since))
            .min();
        let long_at = first.map(|first| first + self.ahead.long_run());
        let is_long = long_at.is_some_and(|at| at <= self.now);
        let may_hold = !(self.ahead.has_priorities || self.tally.cannot_copy)
            && self.settings.ending.max_tasks.is_none();
        let holds = (may_hold && self.ahead.wanted > 0) || self.tasks.has(STARTABLE);
        let is_alone = is_long && holds && !self.has_others();
        let asked = self.idle.others.filter(|_| is_alone && self.may_ask());
        let asks_again = asked.map(|(at, _)| at + POLL_FOR_OTHERS);
        self.ahead.looks_again = if is_long { asks_again } else { long_at };
        self.ahead.has_long_run = is_long && !is_alone;
        if self.ahead.has_long_run || !may_hold {
            // Until enough runs were measured anew.
            (self.ahead.wanted, self.ahead.new_runs) = (0, 0);
        }
    }

    /// Whether other workers could do what is held here, as far as is known, or it was held for too long. Asks now
    /// and then; until an answer comes nothing is given away.
    fn has_others(&mut self) -> bool {
        let (now, others) = (self.now, self.idle.others);
        if self.may_ask() && others.is_none_or(|(at, _)| now >= at + POLL_FOR_OTHERS) {
            self.ask(Vec::new());
        }
        let first = self.tasks.iter(&[Stage::Ready]).next();
        others.is_some_and(|(at, are_there)| are_there && now < at + HOLDS)
            || first.is_some_and(|held| now >= held.came + KEEPS)
    }
}

#[cfg(test)]
mod tests;
