use super::*;
use crate::status::seen_workers::SeenWorkers;
use proptest::prelude::*;
use std::time::Instant;
use wq_observer::observe::Snapshot;
use wq_observer::requests::{FailedAttempt, RunningTask, WorkerState, WorkerStatus};

const ID: &str = "019b5507-3c1e-7000-8000-29fb9ab6ea20";

fn fleet(size: u32) -> Snapshot {
    let worker = |number| WorkerStatus {
        id: format!("{number}"),
        host: format!("render-farm-node-{number:03}"),
        pid: 1000 + number,
        state: WorkerState::Active,
        slots: 1,
        running: 1,
        done: 10,
        recent_done: 1,
        recent_ms: 10_000,
        tasks: vec![RunningTask {
            id: ID.to_owned(),
            body: format!("/mnt/archive/2026/films/clip-{number}.mov"),
            age_ms: u64::from(number) * 1000,
            ..RunningTask::default()
        }],
        ..WorkerStatus::default()
    };
    Snapshot {
        work: wq_amqp::Declared {
            ready: 2700,
            consumers: 0,
        },
        workers: (0..size).map(worker).collect(),
        ..Snapshot::default()
    }
}

/// The live view after these snapshots, checked to fit its screen.
fn live(snapshots: &[Snapshot], width: usize, height: usize) -> String {
    let mut seen = SeenWorkers::default();
    for snapshot in snapshots {
        seen.update(snapshot, Instant::now());
    }
    let view = View {
        queue: &"q".parse().unwrap(),
        snapshot: snapshots.last().unwrap(),
        seen: &seen,
    };
    let lines = render(&view, Layout::Live { width, height }, Style::new());
    assert!(lines.len() <= height);
    for line in &lines {
        assert!(console::measure_text_width(line) <= width, "{line}");
        assert!(!line.contains(char::is_control), "{line}");
    }
    lines.join("\n")
}

#[test]
fn a_job_is_not_shown_as_complete_while_tasks_may_be_hidden() {
    let finished = |may_hold_delays| {
        let mut snapshot = fleet(1);
        snapshot.work.ready = 0;
        snapshot.workers[0].running = 0;
        snapshot.delays.found = [Default::default()].into();
        snapshot.may_hold_delays = may_hold_delays;
        live(&[snapshot], 79, 23)
    };
    assert!(finished(false).contains("100%"));
    assert!(!finished(true).contains("100%"));
}

#[test]
fn of_300_workers_the_faulty_one_and_the_oldest_task_are_shown() {
    let mut snapshot = fleet(300);
    snapshot.workers[200].state = WorkerState::BackingOff;
    let screen = live(&[snapshot], 79, 23);
    for text in [
        " 50%",
        "done 3000, throughput 30.0/s, time left 1m40s",
        "node-200:1200",
        "backing off",
        "… and 292 more: 292 working",
        "4m59s",
        "/mnt/archive/2026/films/clip-299.mov",
    ] {
        assert!(screen.contains(text), "{text}\n{screen}");
    }
}

#[test]
fn an_id_is_shown_only_where_the_whole_task_fits_beside_it() {
    assert!(!live(&[fleet(2)], 79, 23).contains(&ID[..8]));
    assert!(live(&[fleet(2)], 119, 23).contains(ID));
}

#[test]
fn of_40_workers_the_slow_one_and_a_whole_error_are_shown() {
    let error =
        "exit code 1: ffmpeg: error while loading shared libraries: libx264.so.164: no such file";
    let mut snapshot = fleet(40);
    for worker in &mut snapshot.workers {
        worker.recent_done = 20;
    }
    snapshot.workers[25].recent_done = 10;
    snapshot.workers[30].state = WorkerState::BackingOff;
    snapshot.workers[30].reason = error.to_owned();
    let screen = live(&[snapshot], 79, 23);
    let slow = screen
        .lines()
        .find(|line| line.contains("slow: 50% of the median speed"));
    assert!(
        slow.is_some_and(|line| line.contains("025:1025")),
        "{screen}"
    );
    assert!(screen.replace('\n', "").contains(error), "{screen}");
}

#[test]
fn a_worker_that_exits_beside_a_foreign_consumer_is_not_unresponsive() {
    let with_silent = |size, silent| Snapshot {
        silent,
        ..fleet(size)
    };
    let exited = live(&[with_silent(3, 1), with_silent(2, 1)], 79, 23);
    assert!(!exited.contains(":1002"), "{exited}");
    assert!(exited.contains("done 30+"), "{exited}");
    let frozen = live(&[with_silent(3, 1), with_silent(2, 2)], 79, 23);
    assert!(frozen.contains(":1002"), "{frozen}");
}

#[test]
fn fuzz_any_reply_fits_any_screen() {
    let numbers = prop_oneof![Just(0), Just(u64::MAX), any::<u64>()];
    let inputs = (
        "[a世é\u{301}\x1b\n\\[ ]{0,60}",
        numbers,
        1..100_usize,
        0..30_usize,
    );
    wq_fuzz::check(&inputs, |(text, number, width, height)| {
        let mut snapshot = fleet(3);
        for worker in &mut snapshot.workers {
            worker.failed = number;
            worker.failures = vec![FailedAttempt {
                body: text.clone(),
                host: text.clone(),
                error: text.clone(),
                age_ms: number,
                ..FailedAttempt::default()
            }];
            let task = &mut worker.tasks[0];
            for field in [
                &mut worker.host,
                &mut worker.reason,
                &mut task.id,
                &mut task.body,
            ] {
                field.clone_from(&text);
            }
            for field in [
                &mut worker.running,
                &mut worker.prefetched,
                &mut worker.done,
                &mut worker.recent_ms,
                &mut task.age_ms,
            ] {
                *field = number;
            }
        }
        live(&[snapshot], width, height);
        Ok(())
    });
}
