use super::super::testing::{moment, task};
use super::*;

const MS: Duration = Duration::from_millis(1);

fn on() -> Ahead {
    Ahead {
        is_on: true,
        ..Ahead::default()
    }
}

/// One whose way and work are known.
fn measured(slots: usize, way: Duration, run: Duration) -> Ahead {
    let mut ahead = on();
    let now = moment().instant;
    ahead.asked = Some(now);
    ahead.consumes(now + 2 * way);
    for _ in 0..ENOUGH {
        ahead.ran(now + LONG, run, slots);
    }
    ahead
}

fn ran(ahead: &mut Ahead, count: usize, run: Duration) {
    for _ in 0..count {
        ahead.ran(moment().instant + LONG, run, 1);
    }
}

#[test]
fn as_many_are_held_as_run_in_the_way_and_a_short_wait() {
    let held = |slots, way, run| measured(slots, way * MS, run * MS).wanted;
    assert_eq!(held(1, 40, 1), 90);
    assert_eq!(held(1, 400, 8), 68);
    assert_eq!(held(4, 40, 1), MOST);
    assert_eq!(held(1, 1, 20), 0, "it hides the way by itself");
    assert_eq!(held(1, 1, 19), 3);
    let mut off = Ahead::default();
    off.consumes(moment().instant);
    ran(&mut off, RUNS, Duration::ZERO);
    assert_eq!(off.wanted, 0);
}

#[test]
fn nothing_follows_from_a_few_runs_or_from_those_that_a_consumer_was_waited_for() {
    let mut ahead = measured(1, MS, MS);
    assert_eq!(ahead.wanted, 42);
    ahead = on();
    let began = moment().instant;
    ahead.asked = Some(began);
    ahead.consumes(began + 2 * MS);
    for _ in 0..RUNS {
        ahead.ran(began, MS, 1);
    }
    ran(&mut ahead, ENOUGH - 1, MS);
    assert_eq!(ahead.wanted, 0);
    ran(&mut ahead, 1, MS);
    assert_eq!(ahead.wanted, 42);
    for _ in 0..RUNS {
        ahead.ran(began, 2 * LONG, 1);
    }
    assert!(!ahead.runs_are_short(), "a long one is long in any case");
}

#[test]
fn work_that_gets_longer_is_followed_at_once() {
    let mut ahead = measured(1, 40 * MS, MS);
    ran(&mut ahead, RUNS, MS);
    // The 90th percentile: a tenth may be long.
    ran(&mut ahead, 6, 100 * MS);
    assert_eq!(ahead.wanted, 90);
    ran(&mut ahead, 4, 100 * MS);
    assert_eq!(ahead.wanted, 2);
    ran(&mut ahead, RUNS, 60 * LONG);
    assert_eq!(ahead.wanted, 0);
}

#[test]
fn what_is_long_follows_from_the_way() {
    assert_eq!(on().long_run(), LONG);
    assert_eq!(measured(1, 200 * MS, MS).long_run(), 2 * LONG);
}

#[test]
fn large_bodies_are_held_in_small_numbers() {
    let held = |size, count| {
        let mut ahead = measured(4, 40 * MS, MS);
        for _ in 0..count {
            ahead.delivered(&task(&"x".repeat(size)));
            ahead.ran(moment().instant + LONG, MS, 4);
        }
        ahead.wanted
    };
    assert_eq!(held(5 << 20, 1), 4);
    assert_eq!(held(40 << 20, 1), 0);
    assert_eq!(held(1000, 99), MOST);
}
