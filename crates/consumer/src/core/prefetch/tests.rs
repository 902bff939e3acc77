use super::super::testing::{moment, task};
use super::*;

const MS: Duration = Duration::from_millis(1);

fn enabled() -> Estimator {
    Estimator {
        is_enabled: true,
        ..Estimator::default()
    }
}

/// An estimator that has measured the round-trip time and the run time.
fn measured(slots: usize, round_trip: Duration, run: Duration) -> Estimator {
    let mut estimator = enabled();
    let now = moment().instant;
    estimator.consumer_requested = Some(now);
    estimator.on_consumer_started(now + 2 * round_trip);
    for _ in 0..MIN_SAMPLES {
        estimator.record_run(now + LONG_TASK, run, slots);
    }
    estimator
}

fn record_run(estimator: &mut Estimator, count: usize, run: Duration) {
    for _ in 0..count {
        estimator.record_run(moment().instant + LONG_TASK, run, 1);
    }
}

#[test]
fn the_target_covers_the_round_trip_and_a_short_wait() {
    let target = |slots, round_trip, run| measured(slots, round_trip * MS, run * MS).target;
    assert_eq!(target(1, 40, 1), 90);
    assert_eq!(target(1, 400, 8), 68);
    assert_eq!(target(4, 40, 1), MAX_TASKS);
    assert_eq!(target(1, 1, 20), 0, "it hides the way by itself");
    assert_eq!(target(1, 1, 19), 3);
    let mut off = Estimator::default();
    off.on_consumer_started(moment().instant);
    record_run(&mut off, MAX_SAMPLES, Duration::ZERO);
    assert_eq!(off.target, 0);
}

#[test]
fn the_estimate_needs_enough_samples_and_ignores_runs_during_consumer_startup() {
    let mut estimator = measured(1, MS, MS);
    assert_eq!(estimator.target, 42);
    estimator = enabled();
    let started = moment().instant;
    estimator.consumer_requested = Some(started);
    estimator.on_consumer_started(started + 2 * MS);
    for _ in 0..MAX_SAMPLES {
        estimator.record_run(started, MS, 1);
    }
    record_run(&mut estimator, MIN_SAMPLES - 1, MS);
    assert_eq!(estimator.target, 0);
    record_run(&mut estimator, 1, MS);
    assert_eq!(estimator.target, 42);
    for _ in 0..MAX_SAMPLES {
        estimator.record_run(started, 2 * LONG_TASK, 1);
    }
    assert!(
        !estimator.tasks_are_short(),
        "a long one is long in any case"
    );
}

#[test]
fn the_target_drops_quickly_when_tasks_get_longer() {
    let mut estimator = measured(1, 40 * MS, MS);
    record_run(&mut estimator, MAX_SAMPLES, MS);
    // The estimate uses the 90th percentile, so a tenth of the runs may be long.
    record_run(&mut estimator, 6, 100 * MS);
    assert_eq!(estimator.target, 90);
    record_run(&mut estimator, 4, 100 * MS);
    assert_eq!(estimator.target, 2);
    record_run(&mut estimator, MAX_SAMPLES, 60 * LONG_TASK);
    assert_eq!(estimator.target, 0);
}

#[test]
fn the_long_task_threshold_grows_with_the_round_trip_time() {
    assert_eq!(enabled().long_task_threshold(), LONG_TASK);
    assert_eq!(
        measured(1, 200 * MS, MS).long_task_threshold(),
        2 * LONG_TASK
    );
}

#[test]
fn large_bodies_reduce_the_target() {
    let target = |size, count| {
        let mut estimator = measured(4, 40 * MS, MS);
        for _ in 0..count {
            estimator.record_delivery(&task(&"x".repeat(size)));
            estimator.record_run(moment().instant + LONG_TASK, MS, 4);
        }
        estimator.target
    };
    assert_eq!(target(5 << 20, 1), 4);
    assert_eq!(target(40 << 20, 1), 0);
    assert_eq!(target(1000, 99), MAX_TASKS);
}

#[test]
fn a_task_from_a_named_exchange_rules_out_only_the_default_prefetch() {
    let origin = wq_amqp::origin::Origin {
        exchange: "amq.topic".to_owned(),
        routing_key: "order.created".to_owned(),
    };
    let direct = crate::core::testing::task("x");
    let routed = direct.with(origin.record_in(direct.properties.clone()));

    for (mode, task, is_ruled_out) in [
        (PrefetchMode::AutoUnlessOrdered, &direct, false),
        (PrefetchMode::AutoUnlessOrdered, &routed, true),
        (PrefetchMode::Auto, &routed, false),
    ] {
        let mut estimator = Estimator::new(mode);
        estimator.record_delivery(task);
        assert_eq!(estimator.is_ruled_out(), is_ruled_out, "{mode:?}");
    }
}
