use super::*;
use crate::output::{Color, LogFormat, Report, Verbosity};
use crate::queues::{QueueName, ReplyPolicy};
use crate::worker::core::Ending;
use crate::worker::process::TaskPassing;
use std::ffi::OsString;
use std::iter;

/// Longer than any of this takes.
const DEADLINE: Duration = Duration::from_secs(60);

struct Slots {
    pool: Pool,
    messages: Receiver<Incoming>,
}

impl Slots {
    fn new(count: usize, command: &[&str]) -> Self {
        let words: Vec<OsString> = command.iter().map(OsString::from).collect();
        let command = TaskCommand::find(&words, &TaskPassing::default(), "q", None)
            .unwrap()
            .unwrap();
        let (sender, messages) = unbounded();
        let limits = TimeLimits {
            timeout: None,
            kill_after: DEADLINE,
        };
        let replies = ReplyPolicy::new(&"q".parse::<QueueName>().unwrap(), Vec::new());
        let report = Report::new(LogFormat::Text, Verbosity::Normal, Color::Never, Vec::new());
        let mut output = OutputPlan::new(1, false, replies, &report);
        // Wherever the test runs.
        (output.inherits, output.is_shared) = (false, false);
        let pool = Pool::start(count, command, limits, output, sender).unwrap();
        Self { pool, messages }
    }

    fn begin(&self, body: &str, slot: usize, told: Option<Receiver<Infallible>>) {
        let start = Start {
            slot,
            task: delivery(body).task,
            redelivered: false,
            is_first: true,
        };
        self.pool.slots[slot].0.send(Job { start, told }).unwrap();
    }

    /// The slot that waits, and whether its command could be run.
    fn hear(&self) -> (usize, bool) {
        match self.messages.recv_timeout(DEADLINE) {
            Ok(Incoming::Ran { slot, ran }) => {
                let ran = ran.map(|ran| assert_eq!(ran.outcome.ending, Ending::Exit(0)));
                (slot, ran.is_ok())
            }
            _ => panic!("nothing was told"),
        }
    }

    fn is_woken(&self) {
        let woken = self.messages.recv_timeout(DEADLINE);
        assert!(matches!(woken, Ok(Incoming::TookNext)), "not woken");
    }

    fn offer<'a>(&mut self, bodies: impl IntoIterator<Item = &'a str>, enough: usize) {
        let next: Vec<TaskEvent> = bodies.into_iter().map(delivery).collect();
        self.pool.offer(next.iter(), enough);
    }

    /// The slots that have begun what was offered.
    fn taken(&mut self) -> Vec<usize> {
        let ended = self.pool.take_back();
        assert!(ended.is_sorted_by_key(|ended| ended.at.instant));
        ended.iter().map(|ended| ended.slot).collect()
    }
}

fn delivery(body: &str) -> TaskEvent {
    TaskEvent {
        task: Arc::new(crate::worker::core::testing::task(body)),
        redelivered: false,
        slot: None,
    }
}

#[test]
fn the_slot_that_is_done_takes_what_is_offered() {
    let mut slots = Slots::new(2, &["sleep", "{}"]);
    slots.begin("30", 0, None);
    slots.begin("0.2", 1, None);
    slots.offer(["0"], 1);
    slots.is_woken();
    assert_eq!(slots.taken(), [1]);
    assert_eq!(slots.hear(), (1, true));
    slots.pool.signal(Urgency::Kill);
}

#[test]
fn what_is_taken_back_is_not_run() {
    let mut slots = Slots::new(1, &["sleep", "{}"]);
    slots.begin("0.2", 0, None);
    slots.offer(["30"], 1);
    assert!(slots.taken().is_empty());
    assert_eq!(slots.hear(), (0, true));
}

#[test]
fn its_owner_is_woken_once_for_the_ends_of_several_short_commands() {
    let mut slots = Slots::new(1, &["true"]);
    slots.offer(iter::repeat_n("x", 1000), 1000);
    slots.begin("x", 0, None);
    slots.is_woken();
    thread::sleep(Duration::from_millis(50));
    assert!(slots.messages.is_empty(), "woken again");
    assert!(slots.taken().len() > 1);
    assert_eq!(slots.hear(), (0, true));
}

#[test]
fn its_owner_is_woken_when_the_next_command_takes_longer() {
    let mut slots = Slots::new(1, &["sleep", "{}"]);
    slots.begin("0.1", 0, None);
    slots.offer(["30", "30"], 1000);
    slots.is_woken();
    assert_eq!(slots.taken(), [0]);
    slots.pool.signal(Urgency::Kill);
}

#[test]
fn its_owner_is_woken_when_nothing_is_left_to_take_and_when_there_are_enough_ends() {
    for (offered, enough) in [(3, 1000), (1000, 3)] {
        let mut slots = Slots::new(1, &["true"]);
        slots.offer(iter::repeat_n("x", offered), enough);
        slots.begin("x", 0, None);
        slots.is_woken();
        slots.taken();
        assert_eq!(slots.hear(), (0, true));
    }
}

#[test]
fn a_slot_whose_command_cannot_be_run_takes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("script");
    std::fs::copy("/bin/true", &script).unwrap();
    let mut slots = Slots::new(1, &[script.to_str().unwrap()]);
    std::fs::remove_file(&script).unwrap();
    slots.offer(["y"], 1);
    slots.begin("x", 0, None);
    assert_eq!(slots.hear(), (0, false));
    assert!(slots.taken().is_empty());
}

#[test]
fn output_waits_until_it_has_been_told_that_the_task_begins() {
    let slots = Slots::new(1, &["sh", "-c", "echo {}; sleep 0.2"]);
    let (telling, told) = bounded(0);
    slots.begin("x", 0, Some(told));
    let early = slots.messages.recv_timeout(Duration::from_millis(500));
    assert!(early.is_err(), "it has been passed on");
    drop(telling);
    assert_eq!(slots.hear(), (0, true));
}

#[test]
fn what_a_command_wrote_last_waits_for_its_owner() {
    // On a busy machine a command may take so long that its output is looked at before its end.
    let mut attempts = (0..60).filter_map(|_| {
        let slots = Slots::new(1, &["echo", "{}"]);
        // Never told, so the slot must not wait for that.
        let (_telling, told) = bounded(0);
        slots.begin("x", 0, Some(told));
        slots.messages.recv_timeout(Duration::from_secs(1)).ok()
    });
    match attempts.next() {
        Some(Incoming::Ran { ran: Ok(ran), .. }) => assert!(!ran.output.is_empty()),
        _ => panic!("nothing was told"),
    }
}
