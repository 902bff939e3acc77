use super::*;
use crate::observe::history_reader::gap::Gap;
use proptest::prelude::*;
use wq_queue::history::{Batch, Buffer, VERSION, push_line};

const BATCH: &str = "29fb9ab6ea20";
const MINUTE: u64 = 60_000;

fn buffer(writer: &str) -> Buffer {
    Buffer::new(Header {
        version: VERSION,
        writer: writer.to_owned(),
        host: writer.to_owned(),
        ..Header::default()
    })
}

fn attempt(task: u32, outcome: Outcome, replays: u64) -> Attempt<'static> {
    Attempt {
        id: format!("{task:08x}-3c1e-7000-8000-{BATCH}").into(),
        outcome,
        replays,
        ..Attempt::default()
    }
}

fn sender(published: u64, confirmed: u64) -> Vec<Vec<u8>> {
    let mut buffer = buffer("sender");
    buffer.set_batch(Batch {
        id: BATCH.to_owned(),
        published,
        confirmed,
        ..Batch::default()
    });
    buffer.finish();
    buffer.take().into()
}

/// The messages of a worker that has exited.
fn worker(name: &str, attempts: &[Attempt<'_>]) -> Vec<Vec<u8>> {
    let mut buffer = buffer(name);
    for attempt in attempts {
        buffer.push(attempt);
    }
    buffer.finish();
    buffer.take().into()
}

/// The totals, the gaps and the number of attempts.
fn read(messages: &[Vec<u8>]) -> (Totals, Vec<Gap>, u64) {
    let mut accounts = Accounts::default();
    let mut attempts = 0;
    for message in messages {
        let _ = accounts.add(message, |_, _| {
            attempts += 1;
            ControlFlow::Continue(())
        });
    }
    let (totals, gaps) = accounts.account(&[]);
    (totals, gaps, attempts)
}

#[test]
fn a_task_counts_once_in_whatever_order_its_records_arrive() {
    use Outcome::{Dead, Done, Failed};
    let first = [(1, Done, 0), (2, Dead, 0), (3, Dead, 0), (4, Failed, 0)];
    let second = [(1, Done, 0), (2, Done, 1), (3, Failed, 1), (4, Dead, 0)];
    let of = |name, all: [(u32, Outcome, u64); 4]| {
        worker(
            name,
            &all.map(|(task, outcome, replays)| attempt(task, outcome, replays)),
        )
    };
    let mut messages = [sender(5, 5), of("a", first), of("b", second)].concat();
    for _ in 0..2 {
        let (totals, gaps, _) = read(&messages);
        assert_eq!((totals.sent, totals.done, totals.dead), (5, 2, 1));
        assert_eq!((totals.unfinished(), totals.retried), (2, 2));
        assert!(totals.knows_all_sent && gaps.is_empty(), "{gaps:?}");
        messages.reverse();
    }
}

#[test]
fn a_full_buffer_drops_records_and_readers_learn_how_many() {
    let large = |task| Attempt {
        stderr: Some("x".repeat(20_000)),
        ..attempt(task, Outcome::Done, 0)
    };
    let mut messages = worker("a", &(0..600).map(large).collect::<Vec<_>>());
    assert!(messages.iter().map(Vec::len).sum::<usize>() < 9 << 20);
    // A message without a confirm is sent again.
    messages.insert(1, messages[0].clone());
    messages.push(messages[0].clone());
    let (totals, gaps, attempts) = read(&[sender(600, 600), messages].concat());
    assert_eq!(attempts, totals.done);
    assert!((300..600).contains(&attempts), "{attempts}");
    assert_eq!(gaps, [Gap::Lost("a:0".to_owned(), 600 - attempts)]);
}

#[test]
fn the_number_of_sent_tasks_is_known_only_from_their_senders() {
    let done = worker("a", &[attempt(1, Outcome::Done, 0)]);
    let (totals, gaps, _) = read(&done);
    assert_eq!(
        (totals.knows_all_sent, gaps),
        (false, vec![Gap::NoSender(1)])
    );
    let (totals, gaps, _) = read(&[sender(3, 1), done].concat());
    assert_eq!((totals.sent, totals.knows_all_sent), (1, false));
    assert_eq!(gaps, [Gap::Unconfirmed(2)]);
}

#[test]
fn equal_tasks_without_a_unique_id_are_a_gap() {
    let foreign = Attempt {
        key: Some("0123".to_owned()),
        ..attempt(1, Outcome::Done, 0)
    };
    let (totals, gaps, _) = read(&worker("a", &[foreign.clone(), foreign]));
    assert_eq!(totals.done, 1);
    assert_eq!(gaps, [Gap::NoSender(1), Gap::Ambiguous(1)]);
}

/// A trimmed history that begins at minute 10. Then `BATCH` is sent in the given minutes, and one of
/// its two tasks is done in the last of them.
fn trimmed(minutes: [u64; 2], scope: Scope) -> (Totals, Vec<Gap>) {
    let mut accounts = Accounts::new(scope);
    accounts.mark_trimmed();
    let mut add = |writer: &str, minute: u64, last, batch, attempts: &[Attempt<'_>]| {
        let header = Header {
            version: VERSION,
            writer: writer.to_owned(),
            time_ms: minute * MINUTE,
            last,
            batch,
            ..Header::default()
        };
        let mut message = Vec::new();
        push_line(&mut message, &header);
        for attempt in attempts {
            push_line(&mut message, attempt);
        }
        let _ = accounts.add(&message, |_, _| ControlFlow::Continue(()));
    };
    add("killed", 10, false, None, &[]);
    for (confirmed, minute) in (1..).zip(minutes) {
        let batch = Batch {
            id: BATCH.to_owned(),
            published: confirmed,
            confirmed,
            ..Batch::default()
        };
        add("sender", minute, confirmed == 2, Some(batch), &[]);
    }
    let done = Attempt {
        start_ms: minutes[1] * MINUTE,
        ..attempt(1, Outcome::Done, 0)
    };
    add("worker", minutes[1], true, None, &[done]);
    accounts.account(&[])
}

#[test]
fn a_scope_is_exact_only_where_it_holds_whole_batches_and_nothing_was_trimmed() {
    let batch = || Scope {
        batches: vec![BATCH.to_owned()],
        since_ms: None,
    };
    let since = |minute| Scope {
        batches: Vec::new(),
        since_ms: Some(minute * MINUTE),
    };
    for (minutes, scope, sent, is_exact, is_trimmed) in [
        ([20, 30], Scope::default(), 2, false, true),
        ([20, 30], batch(), 2, true, false),
        ([10, 30], batch(), 2, false, true),
        ([20, 30], since(15), 2, true, false),
        ([20, 30], since(25), 1, false, false),
        // The sender may have begun before minute 5.
        ([10, 30], since(5), 1, false, true),
    ] {
        let (totals, gaps) = trimmed(minutes, scope.clone());
        let found = (
            totals.sent,
            totals.knows_all_sent,
            gaps.contains(&Gap::Trimmed),
        );
        assert_eq!(found, (sent, is_exact, is_trimmed), "{scope:?} {gaps:?}");
        assert_eq!(gaps.is_empty(), is_exact, "{scope:?} {gaps:?}");
    }
}

#[test]
fn fuzz_no_message_breaks_the_accounts() {
    let number = || prop_oneof![0..3_u64, Just(1 << 44), Just(u64::MAX)];
    let message = (0..3_u8, number(), number(), any::<bool>(), "[{}\n\"a]{0,4}");
    wq_fuzz::check(&proptest::collection::vec(message, 0..8), |messages| {
        let text = |(writer, first, count, is_sender, rest): &(u8, u64, u64, bool, String)| {
            let batch = format!(r#"{{"id":"{BATCH}","published":{first},"confirmed":{count}}}"#);
            let batch = if *is_sender { &batch } else { "null" };
            format!(
                r#"{{"version":1,"writer":"{writer}","host":"h","pid":1,"time_ms":0,"first":{first},"batch":{batch}}}
                {{"id":"{count}","body":"","attempt":1,"outcome":"done","start_ms":{first},"duration_us":{count}}}
                {rest}"#
            )
            .into_bytes()
        };
        let (totals, ..) = read(&messages.iter().map(text).collect::<Vec<_>>());
        prop_assert!(totals.unfinished() <= totals.sent);
        Ok(())
    });
}
