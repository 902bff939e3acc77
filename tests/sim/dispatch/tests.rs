//! Fairness and throughput of dispatch.

use super::*;

/// Round-robin dispatch would send all heavy tasks to the same workers.
#[test]
fn alternating_heavy_and_light_tasks_finish_in_near_ideal_time() {
    for count in [2, 4, 8] {
        let runs: Vec<Duration> = (0..400)
            .map(|n| if n % 2 == 0 { 200 * MS } else { 10 * MS })
            .collect();
        let run = Dispatch::run(Workers::auto(count, 1), MS / 4, runs.clone());
        let ratio = run.took.as_secs_f64() / ideal(count, &runs).as_secs_f64();
        println!("{count} workers: {ratio:.4} of the ideal");
        assert!(ratio <= 1.02, "{ratio}");
    }
}

/// Tasks take 1 ms and the one-way latency is 20 ms.
#[test]
fn auto_prefetch_approaches_the_best_fixed_prefetch_at_high_latency() {
    let runs = vec![MS; 20_000];
    let took = |workers| Dispatch::run(workers, 20 * MS, runs.clone()).took;
    let fixed = [4, 8, 32, 100, 300, 1000].map(|prefetch| took(Workers::fixed(1, 4, prefetch)));
    let best = fixed.iter().min().unwrap().as_secs_f64();
    let auto = took(Workers::auto(1, 4)).as_secs_f64();
    println!(
        "fixed {fixed:?}, auto {auto:.2} s: {:.3} of the best",
        best / auto
    );
    assert!(best / auto >= 0.9, "{fixed:?}, {auto}");
    assert!(fixed[0].as_secs_f64() / auto >= 15.0);
}

/// One task in a hundred takes 10 s instead of 5 ms.
#[test]
fn nothing_waits_behind_a_long_task_while_another_worker_is_idle() {
    for (count, slots) in [(2, 1), (4, 1), (3, 2)] {
        for first in [7, 40, 93, 95, 96, 97, 98, 99] {
            let long = |n: usize| n % 100 == first;
            let runs = (0..2_000).map(|n| if long(n) { 10_000 * MS } else { 5 * MS });
            let run = Dispatch::run(Workers::auto(count, slots), MS, runs.collect());
            let unfair = run.unfair;
            let released = run.released;
            println!(
                "{count} workers, {slots} slots: waited {unfair:?} at most, {released} released"
            );
            assert!(
                run.unfair <= Duration::from_secs(1) + 10 * MS,
                "{:?}",
                run.unfair
            );
        }
    }
}

/// With one-minute tasks, automatic prefetch behaves exactly like a prefetch of one per slot.
#[test]
fn long_tasks_are_not_prefetched() {
    let runs = vec![Duration::from_secs(60); 40];
    let [auto, fixed] = [Workers::auto(3, 1), Workers::fixed(3, 1, 1)]
        .map(|workers| Dispatch::run(workers, MS, runs.clone()).starts);
    assert_eq!(auto, fixed);
}

/// Short tasks are followed by staggered tasks of two seconds or more. Workers release their
/// prefetched tasks once and then stop prefetching.
#[test]
fn tasks_are_not_released_repeatedly_when_they_get_longer() {
    for slots in [4, 16] {
        let runs = (0..3_000).map(|n| match n {
            0..2_000 => 2 * MS,
            n => 2_000 * MS + u32::try_from(n % 37).unwrap() * 40 * MS,
        });
        let run = Dispatch::run(Workers::auto(2, slots), 5 * MS, runs.collect());
        let released = run.released;
        let consumers = run.consumers;
        println!("{slots} slots: {released} released, {consumers} consumers");
        // Each of the two workers prefetches enough for 40 ms plus one round trip.
        assert!(released <= 2 * 27 * slots + 20, "{released}");
        assert!(
            run.unfair <= Duration::from_secs(1) + 20 * MS,
            "{:?}",
            run.unfair
        );
    }
}

/// Tasks get just long enough that the prefetch drops to the number of slots.
#[test]
fn a_worker_that_stops_prefetching_keeps_its_consumer() {
    for slots in [2, 8] {
        let runs = (0..3_000).map(|n| match n {
            0..1_000 => MS,
            n => (40 + n % 37) * MS,
        });
        let run = Dispatch::run(Workers::auto(2, slots), MS / 2, runs.collect());
        let consumers = run.consumers;
        println!("{slots} slots: {consumers} consumers");
        assert!(consumers <= 40, "{consumers}");
    }
}

/// Long tasks do not make a lone worker release, and thus reorder, its prefetched tasks.
#[test]
fn a_lone_worker_preserves_task_order() {
    let long = |n: usize| n % 100 == 50;
    let runs = (0..1_000).map(|n| if long(n) { 10_000 * MS } else { 5 * MS });
    let run = Dispatch::run(Workers::auto(1, 1), MS, runs.collect());
    let order: Vec<usize> = run.starts.iter().map(|starts| starts.task).collect();
    assert!(order.is_sorted(), "{order:?}");
    assert_eq!(run.released, 0);
    let consumers = run.consumers;
    println!("{consumers} consumers");
    assert!(consumers <= 10, "{consumers}");
}

/// The second worker joins while the first runs a long task and holds prefetched ones.
#[test]
fn a_new_worker_gets_tasks_prefetched_behind_a_long_task() {
    let runs = (0..300).map(|n| if n == 200 { 60_000 * MS } else { 5 * MS });
    let mut workers = Workers::auto(2, 1);
    workers.others_delay = 10_000 * MS;
    let run = Dispatch::run(workers, MS, runs.collect());
    let late = run.starts.iter().filter(|starts| starts.worker == 1);
    assert!(late.clone().count() > 0 && run.released > 0);
    println!("{} released, waited {:?}", run.released, run.unfair);
    assert!(run.unfair <= Duration::from_secs(1), "{:?}", run.unfair);
    assert!(run.took < 62_000 * MS, "{:?}", run.took);
}
