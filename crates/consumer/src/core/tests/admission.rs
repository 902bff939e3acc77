//! Rate permits, holds and changes of the concurrency.

use super::super::testing::task;
use super::*;

fn rate_limited() -> Script {
    Script::new(Settings {
        start_interval: Some(Duration::from_secs(1)),
        ..slots(2)
    })
}

fn permit(script: &Script) -> Input {
    Input::Permit {
        expires: script.now.instant,
    }
}

fn concurrency(slots: u16) -> Input {
    Input::Concurrency(slots.try_into().unwrap())
}

#[test]
fn each_start_needs_a_fresh_permit() {
    let mut script = rate_limited();
    assert_eq!(script.deliver(&task("a")), ["request permit"]);
    assert_eq!(script.deliver(&task("b")), [""; 0]);
    assert_eq!(
        script.on(permit(&script)),
        ["start a in 0", "request permit"]
    );
    let stale = permit(&script);
    script.advance_clock(0.2);
    assert_eq!(script.on(stale), ["request permit"]);
    assert_eq!(script.on(permit(&script)), ["start b in 1"]);
    script.deliver(&task("c"));
    assert!(script.worker.next_tasks().next().is_none());
}

#[test]
fn a_persistent_command_gets_a_turn_only_when_it_is_ready() {
    let mut script = Script::new(Settings {
        start_interval: Some(Duration::from_secs(1)),
        is_persistent: true,
        ..slots(2)
    });
    assert_eq!(script.deliver(&task("a")), ["prepare 0"]);
    assert_eq!(script.deliver(&task("b")), ["prepare 1"]);
    assert_eq!(script.on(Input::Prepared(1)), ["request permit"]);
    assert_eq!(script.on(permit(&script)), ["start a in 1"]);
    assert_eq!(script.finish(1, 0), ["done a", "ack 1"]);
    assert_eq!(script.deliver(&task("c")), ["prepare 1"]);
}

#[test]
fn a_task_whose_output_is_up_to_date_needs_no_turn() {
    let mut script = Script::new(Settings {
        start_interval: Some(Duration::from_secs(1)),
        has_outputs: true,
        ..slots(2)
    });
    let mut checked = |name: &str, needs_process| {
        let delivery = script.delivery(&task(name), false);
        let Input::Delivery(job, _) = &delivery else {
            unreachable!()
        };
        let reply = Input::OutputChecked {
            task: job.task.clone(),
            needs_process,
        };
        [script.on(delivery), script.on(reply)].concat()
    };
    assert_eq!(checked("a", false), ["check a in 0", "start a in 0"]);
    assert_eq!(checked("b", true), ["check b in 1", "request permit"]);
    assert_eq!(script.on(permit(&script)), ["start b in 1"]);
}

#[test]
fn an_unused_permit_is_not_saved() {
    let mut script = rate_limited();
    let cancelled = task("a");
    script.deliver(&cancelled);
    assert_eq!(
        script.on(cancelling::cancelled(&[&cancelled])),
        ["cancelled a", "ack 1"]
    );
    script.on(permit(&script));
    assert_eq!(script.deliver(&task("b")), ["request permit"]);
}

#[test]
fn a_task_does_not_wait_for_a_permit_until_the_broker_revokes_it() {
    let mut script = rate_limited();
    script.deliver(&task("a"));
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited, Duration::from_secs(600));
    assert_eq!(actions, ["publish 1 a to work"]);
}

#[test]
fn the_worker_resumes_only_when_every_hold_is_released() {
    let mut script = Script::new(settings());
    script.on(Input::Hold(HoldCause::Paused, "paused".to_owned()));
    script.on(Input::Hold(HoldCause::HostBusy, "busy".to_owned()));
    script.on(Input::ConsumerStopped);
    assert_eq!(script.on(Input::EndHold(HoldCause::HostBusy)), [""; 0]);
    assert_eq!(
        script.on(Input::EndHold(HoldCause::Paused)),
        ["resumed", "consume"]
    );
}

#[test]
fn shrinking_kills_nothing_and_growing_starts_waiting_tasks() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(4),
        ..slots(2)
    });
    for body in ["a", "b", "c", "d"] {
        script.deliver(&task(body));
    }
    assert_eq!(script.on(concurrency(1)), ["1 slots", "cancel"]);
    script.on(Input::ConsumerStopped);
    assert_eq!(script.worker.prefetch(), prefetch(3));
    script.on(Input::Consuming);
    assert_eq!(script.finish(0, 0), ["done a", "ack 1"]);
    assert!(
        script.worker.next_tasks().next().is_none(),
        "slot 1 must not continue"
    );
    assert_eq!(script.finish(1, 0), ["done b", "start c in 0", "ack 2"]);
    assert_eq!(
        script.on(concurrency(3)),
        ["3 slots", "start d in 1", "cancel"]
    );
}

#[test]
fn repeated_stop_requests_do_not_terminate_commands() {
    let mut script = Script::new(settings());
    script.deliver(&task("a"));
    assert_eq!(script.on(Input::Drain), ["draining 1", "cancel"]);
    assert_eq!(script.on(Input::Drain), [""; 0]);
    assert_eq!(script.on(Input::Signal), [""; 0]);
}

#[test]
fn a_series_of_cancelled_tasks_raises_the_prefetch() {
    let mut script = Script::new(Settings {
        prefetch_mode: PrefetchMode::Auto,
        ..settings()
    });
    for _ in 0..8 {
        let task = task("x");
        script.on(cancelling::cancelled(&[&task]));
        script.deliver(&task);
    }
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    assert_eq!(script.worker.prefetch(), prefetch(301));
}

#[test]
fn slots_are_taken_into_use_as_the_memory_allows() {
    let mut script = Script::new(slots(5));
    script.on(Input::MemoryRoom(2));
    let started = ["a", "b", "c", "d", "e"].map(|name| script.deliver(&task(name)));
    assert_eq!(started.concat(), ["start a in 0", "start b in 1"]);
    // This check has not seen the two commands.
    assert_eq!(script.on(Input::MemoryRoom(2)), [""; 0]);
    assert_eq!(script.finish(0, 0), ["done a", "start c in 0", "ack 1"]);
    script.wait(1.0);
    assert_eq!(script.on(Input::MemoryRoom(1)), ["start d in 2"]);
}

#[test]
fn a_limit_far_below_the_available_memory_delays_no_start() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..slots(2)
    });
    script.on(Input::MemoryRoom(2));
    let started = ["a", "b", "c"].map(|name| script.deliver(&task(name)));
    assert_eq!(started.concat(), ["start a in 0", "start b in 1"]);
    assert_eq!(script.worker.next_tasks().count(), 1);
}
