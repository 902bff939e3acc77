use super::*;

fn numbers(text: &str) -> NumberSet {
    NumberSet::parse(text).unwrap()
}

/// An update from a sender or a collector.
fn run(sent: &str, is_closed: bool, done: &str, failed: &str) -> Run {
    let mut collected = numbers(done);
    collected.merge(&numbers(failed));
    Run {
        is_registered: is_closed,
        is_closed,
        sent: numbers(sent),
        done: numbers(done),
        collected,
    }
}

const RUN: Uuid = Uuid::from_u128(7);

fn said(entry: Run) -> JournalState {
    JournalState {
        runs: BTreeMap::from([(RUN, entry)]),
    }
}

#[test]
fn the_parts_add_up_in_whatever_order() {
    let parts = [
        JournalState::of(RUN, None),
        said(run("1-4", true, "", "")),
        said(run("", false, "1,2", "")),
        said(run("", false, "2", "3")),
    ];
    for first in 0..parts.len() {
        let mut state = JournalState::default();
        assert!(!state.is_complete());
        for step in 0..=parts.len() {
            state.merge(&parts[(first + step) % parts.len()]);
        }
        let progress = state.progress();
        assert_eq!((progress.sent, progress.done, progress.failed), (4, 2, 1));
        assert_eq!((progress.waiting, progress.open), (1, 0));
        assert!(!state.is_complete());
        assert_eq!(state.next().map(|key| key.number), Some(4));
        state.collected(
            ResultKey {
                run: RUN,
                number: 4,
            },
            true,
        );
        assert!(state.is_complete());
    }
}

#[test]
fn while_a_command_still_sends_nothing_is_complete() {
    let mut state = said(run("", false, "1-3", ""));
    state.merge(&JournalState::of(RUN, None));
    assert!(!state.is_complete());
    assert_eq!(state.next().map(|key| key.number), Some(4));
    assert_eq!(state.progress().open, 1);
}

#[test]
fn a_result_of_nobody_keeps_nobody_waiting() {
    let mut state = said(run("1", true, "1", ""));
    let run = Uuid::from_u128(9);
    state.collected(ResultKey { run, number: 1 }, true);
    assert!(state.is_complete());
}

#[test]
fn messages_are_read_back_and_garbage_is_none() {
    let mut state = said(run("1-9", true, "1-3,5", "4"));
    state.merge(&JournalState {
        runs: BTreeMap::from([(Uuid::from_u128(8), Run::default())]),
    });
    assert_eq!(JournalState::parse(&state.to_json()), Some(state));
    for garbage in [
        "",
        "x",
        "{}",
        "[]",
        r#"{"runs":1}"#,
        r#"{"runs":{"x":{}}}"#,
        r#"{"runs":{"00000000-0000-0000-0000-000000000007":{"sent":"2-1"}}}"#,
        r#"{"runs":{"00000000-0000-0000-0000-000000000007":{"sent":5}}}"#,
    ] {
        assert_eq!(JournalState::parse(garbage.as_bytes()), None, "{garbage}");
    }
}

#[test]
fn keys_are_read_back() {
    let key = ResultKey {
        run: RUN,
        number: 5,
    };
    assert_eq!(ResultKey::parse(&key.text()), Some(key));
    for garbage in [
        "",
        "5",
        "x/5",
        "/",
        &format!("{RUN}/0"),
        &format!("{RUN}/{}", u64::MAX),
    ] {
        assert_eq!(ResultKey::parse(garbage), None, "{garbage}");
    }
}

#[test]
fn text_is_read_back() {
    for text in ["", "1", "1-20,22", "3,5-1099511627775"] {
        assert_eq!(numbers(text).text(), text);
    }
    for garbage in ["x", "0", "3-2", "1-", "-", "1--2", "1 2", "1-1099511627776"] {
        assert_eq!(NumberSet::parse(garbage), None, "{garbage}");
    }
}

#[test]
fn what_is_missing_is_found() {
    let sent = numbers("1-10,20");
    assert_eq!(sent.first_without(&numbers("1-4,6")), Some(5));
    assert_eq!(sent.first_without(&numbers("1-10")), Some(20));
    assert_eq!(sent.first_without(&numbers("1-30")), None);
    assert_eq!(sent.len_without(&numbers("1-4,6")), 6);
    assert_eq!(numbers("").first_missing(), 1);
}
