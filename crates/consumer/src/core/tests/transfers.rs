//! The stages of `--transfer`. The files of the tasks are numbered in the order of their requests.

use super::super::testing::task;
use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use wq_queue::task::headers::{DEFERRALS, REDELIVERIES};
use wq_slots::FetchEnd;

/// A worker with one slot and a fixed prefetch count, which runs `a`, and is fetching `b` and `c`.
fn running() -> Script {
    let mut script = Script::new(Settings {
        transfers: true,
        prefetch: prefetch(9),
        ..settings()
    });
    assert_eq!(script.deliver(&task("a")), ["fetch a as 1"]);
    for body in ["b", "c", "d", "e"] {
        assert!(script.deliver(&task(body)).is_empty());
    }

    script.advance_clock(0.5);
    let actions = arrive(&mut script, 1);
    assert!(
        has(&actions, "start a in 0") && has(&actions, "fetch c as 3"),
        "{actions:?}"
    );
    assert!(!has(&actions, "fetch d"), "{actions:?}");
    script
}

fn arrive(script: &mut Script, files: u64) -> Vec<String> {
    script.on(Input::Fetched(files, FetchEnd::Arrived))
}

/// Lets the command in the slot succeed after a second.
fn end_command(script: &mut Script) -> Vec<String> {
    script.advance_clock(1.0);
    script.on(Input::Returning(0))
}

fn commit(script: &mut Script, files: u64) -> Vec<String> {
    script.on(Input::Returned(files, Ok(ExitStatus::Exit(0).into())))
}

fn has(actions: &[String], start: &str) -> bool {
    actions.iter().any(|action| action.starts_with(start))
}

#[test]
fn the_next_task_starts_while_the_last_output_returns() {
    let mut script = running();
    assert!(!has(&arrive(&mut script, 2), "start"));

    let actions = end_command(&mut script);
    assert!(
        has(&actions, "start b in 0") && !has(&actions, "ack"),
        "{actions:?}"
    );

    let status = script.worker.status(script.now.instant);
    assert_eq!(
        [status.running, status.fetching, status.returning],
        [1, 2, 1]
    );
    assert!(has(&commit(&mut script, 1), "ack 1"));
}

#[test]
fn a_task_overtakes_one_whose_files_are_late_unless_there_is_one_slot() {
    for slots in [1, 2] {
        let mut script = running();
        script.worker.settings.slots = slots;

        let mut actions = arrive(&mut script, 3);
        actions.extend(end_command(&mut script));
        assert_eq!(has(&actions, "start c"), slots > 1, "{actions:?}");
    }
}

#[test]
fn no_command_starts_while_returns_pile_up() {
    let mut script = running();
    for files in 2..=3 {
        arrive(&mut script, files);
        assert!(has(&end_command(&mut script), "start"));
    }

    arrive(&mut script, 4);
    assert!(!has(&end_command(&mut script), "start"));
    assert!(has(&commit(&mut script, 1), "start d"));
}

#[test]
fn a_stopping_worker_starts_no_task_that_has_arrived_and_awaits_its_returns() {
    let mut script = running();
    arrive(&mut script, 2);

    let actions = script.on(Input::Signal);
    assert!(
        has(&actions, "discard 2") && has(&actions, "discard 3"),
        "{actions:?}"
    );
    script.on(Input::ConsumerStopped);
    for number in 1..=4 {
        script.confirmed(number);
    }

    let actions = end_command(&mut script);
    assert!(
        !has(&actions, "start") && !has(&actions, "end"),
        "{actions:?}"
    );
    assert!(has(&commit(&mut script, 1), "end signal"));
}

#[test]
fn a_pause_requeues_a_task_that_has_arrived() {
    let mut script = running();
    arrive(&mut script, 2);

    script.on(Input::Hold(HoldCause::Paused, String::new()));
    assert!(!has(&end_command(&mut script), "start"));

    let actions = script.on(Input::ConsumerStopped);
    assert!(
        has(&actions, "publish 1 b to work") && has(&actions, "discard 2"),
        "{actions:?}"
    );
}

#[test]
fn only_a_task_that_has_not_started_is_given_up_and_the_worker_then_takes_none_for_a_while() {
    let mut script = running();
    assert!(script.on(Input::GiveUp(1)).is_empty());

    let actions = script.on(Input::GiveUp(3));
    assert!(
        has(&actions, "cancel") && has(&actions, "publish 1 c to work"),
        "{actions:?}"
    );
    assert!(!has(&script.on(Input::ConsumerStopped), "consume"));

    script.advance_clock(1.1);
    assert!(has(&script.on(Input::Time), "consume"));
}

#[test]
fn the_files_of_a_waiting_task_outlast_a_lost_connection() {
    let mut script = Script::new(Settings {
        transfers: true,
        max_redeliveries: 0,
        ..settings()
    });
    let large = task("large");
    script.deliver(&large);

    let lost = Input::ConnectionLost(Fault::new(Kind::Lost, "lost"));
    assert!(!has(&script.on(lost), "discard"));
    script.channel += 1;
    script.connect();

    assert!(!has(&script.redeliver(&large), "fetch"));
    assert!(has(&arrive(&mut script, 1), "start large"));
}

#[test]
fn beside_other_hosts_an_output_holds_its_slot_until_the_link_has_proved_fast() {
    for (seconds, is_fast) in [(0.5, true), (10.0, false)] {
        let mut script = running();
        script.worker.settings.has_peers = true;
        arrive(&mut script, 2);
        arrive(&mut script, 3);
        assert!(!has(&end_command(&mut script), "start"));

        script.advance_clock(seconds);
        assert!(has(&commit(&mut script, 1), "start b"));
        assert_eq!(has(&end_command(&mut script), "start c"), is_fast);
    }
}

#[test]
fn a_fetched_task_waits_behind_a_long_command_until_another_worker_finds_the_queue_empty() {
    let mut script = Script::new(Settings {
        transfers: true,
        prefetch_mode: PrefetchMode::Auto,
        ..settings()
    });
    script.deliver(&task("a"));
    script.advance_clock(0.5);
    arrive(&mut script, 1);
    script.deliver(&task("b"));
    arrive(&mut script, 2);

    script.wait(3600.0);
    script.on(Input::ConsumerStopped);
    for (ready, consumers, is_released) in [(0, 0, false), (5, 1, false), (0, 1, true)] {
        script.wait(1.0);
        let actions = script.on(Input::Counts(Counts {
            ready,
            delayed: 0,
            consumers,
            includes_cancelled: false,
        }));
        assert_eq!(has(&actions, "publish 1 b"), is_released, "{actions:?}");
    }
}

#[test]
fn a_task_that_another_worker_has_left_to_this_one_is_not_offered_for_a_move() {
    for (deferrals, offered) in [("0", 1), ("1", 0)] {
        let mut script = Script::new(Settings {
            transfers: true,
            ..settings()
        });
        let mut last = task("a");
        last.properties = last.properties.with_header(DEFERRALS, deferrals.to_owned());

        assert_eq!(script.deliver(&last), ["fetch a as 1"]);
        assert_eq!(script.worker.load().unwrap().waiting.len(), offered);
    }
}

#[test]
fn an_output_that_is_committed_during_a_forced_stop_counts() {
    let mut script = running();
    end_command(&mut script);
    script.on(Input::Signal);
    script.on(Input::Signal);

    let mut actions = commit(&mut script, 1);
    actions.extend(script.on(Input::ConsumerStopped));
    assert!(has(&actions, "ack 1"), "{actions:?}");
}

/// The copy of a task whose worker has died once. Such a task starts before the others.
fn redelivered_copy(body: &str) -> Task {
    let mut copy = task(body);
    copy.properties = copy.properties.with_header(REDELIVERIES, "1".to_owned());
    copy
}

#[test]
fn a_redelivered_task_is_fetched_beyond_the_lookahead_only_if_a_slot_is_free() {
    let mut script = running();
    assert!(script.deliver(&redelivered_copy("again")).is_empty());

    let mut script = running();
    end_command(&mut script);
    commit(&mut script, 1);

    let mut actions = script.deliver(&redelivered_copy("again"));
    actions.extend(arrive(&mut script, 2));
    assert!(
        has(&actions, "fetch again") && has(&actions, "start b"),
        "{actions:?}"
    );
}

/// Applies `input`, and adds to `pending` the inputs that will end the work that it has started.
fn apply(script: &mut Script, input: Input, pending: &mut Vec<Input>) {
    script.worker.handle(script.now, input);

    while let Some(action) = script.worker.poll() {
        match action {
            WorkerAction::Fetch(files, _) => pending.push(Input::Fetched(files, FetchEnd::Arrived)),
            WorkerAction::Start(slot, _) => {
                pending.push(Input::Finished(slot, ExitStatus::Exit(0).into()));
            }
            _ => {}
        }
    }
}

#[test]
fn fuzz_no_task_waits_once_all_fetches_and_commands_have_ended() {
    let are_redelivered = vec(any::<bool>(), 1..12);
    let choices = vec((any::<usize>(), select(vec![0.0, 0.01, 1.0])), 36);

    wq_fuzz::check(
        &(1..4_usize, are_redelivered, choices),
        |(slots, are_redelivered, choices)| {
            let mut script = Script::new(Settings {
                transfers: true,
                slots,
                prefetch: prefetch(12),
                ..settings()
            });

            let mut pending = Vec::new();
            for (number, is_redelivered) in are_redelivered.into_iter().enumerate() {
                let make = if is_redelivered {
                    redelivered_copy
                } else {
                    task
                };
                pending.push(script.delivery(&make(&number.to_string()), false));
            }

            // Each task has three inputs: its delivery, the end of its fetch, and the end of its command.
            for (choice, seconds) in choices {
                let Some(index) = choice.checked_rem(pending.len()) else {
                    break;
                };
                script.advance_clock(seconds);
                apply(&mut script, pending.remove(index), &mut pending);
            }

            prop_assert!(pending.is_empty());
            prop_assert_eq!(script.worker.prefetched(), 0);
            Ok(())
        },
    );
}
