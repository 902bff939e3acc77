//! A worker that does not know yet whether its queue is paused.

use super::super::testing::task;
use super::*;

const READ: Input = Input::EndHold(HoldCause::Stream);
const RESUME: Input = Input::EndHold(HoldCause::Paused);

fn pause() -> Input {
    Input::Hold(HoldCause::Paused, "p".to_owned())
}

/// Opens a channel while the stream is being read.
fn connect(script: &mut Script) {
    assert_eq!(script.on(Input::Connected), ["consume on new"]);
    script.on(Input::Hold(HoldCause::Stream, String::new()));
    assert!(!script.worker.may_consume());
    assert_eq!(script.on(Input::ConsumerWithheld), [""; 0]);
}

fn reading(settings: Settings) -> Script {
    let mut script = Script::disconnected(settings);
    connect(&mut script);
    script
}

fn exiting_when_empty() -> Script {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    reading(settings)
}

#[test]
fn the_consumer_starts_once_the_queue_is_known_not_to_be_paused() {
    let mut script = reading(settings());
    assert_eq!(script.on(READ), ["consume"]);
    assert!(script.worker.may_consume());
    assert_eq!(script.on(Input::Consuming), ["consuming"]);
}

#[test]
fn a_worker_that_finds_a_pause_is_ready_but_consumes_only_after_the_resume() {
    for ack in [Ack::After, Ack::Auto, Ack::Never] {
        let mut script = reading(Settings { ack, ..settings() });
        assert_eq!(script.on(pause()), ["consuming", "paused: p"]);
        assert_eq!(script.on(READ), [""; 0]);
        assert_eq!(script.worker.wakes_at(), None);
        assert_eq!(script.on(RESUME), ["resumed", "consume"]);
        assert_eq!(script.on(Input::Consuming), [""; 0]);
    }
}

#[test]
fn a_pause_or_a_signal_overtakes_a_requested_consumer() {
    for input in [pause(), Input::Signal] {
        let mut script = reading(settings());
        assert_eq!(script.on(READ), ["consume"]);
        script.on(input);
        assert!(!script.worker.may_consume());
    }
}

/// The redelivery of the running task restores its acknowledgement token.
#[test]
fn a_full_worker_consumes_again_after_a_reconnect() {
    let mut script = Script::new(Settings {
        prefetch_mode: PrefetchMode::Auto,
        ..settings()
    });
    script.deliver(&task("x"));
    script.disconnect();
    connect(&mut script);
    assert_eq!(script.on(READ), ["consume"]);
}

#[test]
fn exit_when_empty_leaves_only_an_empty_paused_queue() {
    for (tasks, expected) in [(0, &["end empty"][..]), (1, &[])] {
        let mut script = exiting_when_empty();
        assert_eq!(script.on(pause()), ["consuming", "paused: p", "count"]);
        script.on(READ);
        assert_eq!(script.on(ready(0)), ["count"]);
        assert_eq!(script.on(ready(tasks)), expected);
    }
}

#[test]
fn an_unreadable_stream_delays_neither_readiness_nor_the_exit_from_an_empty_queue() {
    let mut script = exiting_when_empty();
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited, Duration::from_secs(2));
    assert_eq!(actions, ["consuming", "count"]);
    assert_eq!(script.on(ready(0)), ["count"]);
    assert_eq!(script.on(ready(0)), ["end empty"]);
}

#[test]
fn at_a_broker_limit_the_tasks_are_not_counted_before_the_consumer_has_started() {
    let mut script = exiting_when_empty();
    script.on(Input::LimitReached);
    script.disconnect();
    connect(&mut script);
    assert_eq!(script.wait(2.0), ["consuming"]);
    assert_eq!(script.on(READ), ["consume"]);
    assert_eq!(script.on(Input::Consuming), ["count"]);
}

#[test]
fn the_idle_timeout_starts_with_the_consumer() {
    let mut settings = settings();
    settings.exit.idle_timeout = Some(Duration::from_secs(5));
    let mut script = reading(settings);
    assert_eq!(script.wait(2.0), ["consuming"]);
    assert_eq!(script.wait(30.0), [""; 0]);
    assert_eq!(script.on(READ), ["consume"]);
    assert_eq!(script.on(Input::Consuming), [""; 0]);
    assert_eq!(script.wait_for_timer().0, Duration::from_secs(5));
}

#[test]
fn a_stall_restarts_the_idle_timeout() {
    let mut settings = settings();
    settings.exit.idle_timeout = Some(Duration::from_secs(5));
    let mut script = Script::new(settings);
    assert_eq!(script.wait(4.0), [""; 0]);
    assert_eq!(script.on(Input::Stalled), [""; 0]);
    assert_eq!(script.wait_for_timer().0, Duration::from_secs(5));
}

#[test]
fn a_finished_task_is_still_recognised_after_a_long_pause() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.deliver(&task);
    script.disconnect();
    script.finish(0, 0);
    connect(&mut script);
    script.on(pause());
    script.on(READ);
    script.wait(3600.0);
    assert_eq!(script.on(RESUME), ["resumed", "consume"]);
    script.on(Input::Consuming);
    assert_eq!(script.redeliver(&task), ["skipped x", "ack 1"]);
}
