use super::*;
use crate::output::{Color, LogFormat, Report, Verbosity};
use crate::queues::ReplyPolicy;
use crate::worker::WorkerArgs;
use crate::worker::core::testing::task;
use clap::Parser as _;

/// Longer than any of this takes.
const DEADLINE: Duration = Duration::from_secs(60);

struct Rig {
    slots: Slots,
    inbox: Receiver<Incoming>,
}

impl Rig {
    fn new(count: usize, command: &[&str]) -> Self {
        let args = WorkerArgs::parse_from([&["worker", "--"], command].concat());
        let command = args.command.find(&args.common).unwrap().unwrap();
        let replies = ReplyPolicy::new(&"q".parse().unwrap(), Vec::new());
        let report = Report::new(LogFormat::Text, Verbosity::Normal, Color::Never, Vec::new());
        let mut output = OutputPlan::new(1, false, replies, &report);
        // Wherever the test runs.
        (output.inherits, output.is_shared) = (false, false);
        let (outbox, inbox) = Outbox::new();
        let slots = Slots::start(count, command, output, outbox).unwrap();
        Self { slots, inbox }
    }

    fn start(&self, slot: usize, body: &str) {
        self.slots
            .order(slot, SlotRequest::Start(Job::new(task(body), false)));
    }

    fn offer(&self, bodies: &[&str]) {
        let jobs = bodies.iter().map(|body| Job::new(task(body), false));
        assert!(self.slots.offer(jobs.collect::<Vec<_>>().iter()));
    }

    fn hears_of_belt(&self) {
        let heard = self.inbox.recv_timeout(DEADLINE);
        assert!(matches!(heard, Ok(Incoming::Input(Input::Time))));
    }

    /// What came of the last task of a slot that waits now.
    fn hears_of_end(&self) -> Result<RunOutput, CannotRun> {
        match self.inbox.recv_timeout(DEADLINE) {
            Ok(Incoming::Ended(_, _, ran)) => ran,
            _ => panic!("no end was told"),
        }
    }

    /// The slots that have taken tasks from the belt.
    fn taken(&self) -> Vec<usize> {
        self.slots.take_back().iter().map(|end| end.0).collect()
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.slots.signal(StopSignal::Kill);
    }
}

#[test]
fn the_slot_that_is_done_takes_from_the_belt_and_the_loop_hears_of_it_once() {
    let rig = Rig::new(2, &["sleep", "{}"]);
    rig.offer(&["0"; 3]);
    rig.start(0, "90");
    rig.start(1, "0");
    rig.hears_of_belt();
    rig.hears_of_end().unwrap();
    assert_eq!(rig.taken(), [1; 3]);
}

#[test]
fn what_is_taken_back_is_not_run() {
    let rig = Rig::new(1, &["sleep", "{}"]);
    rig.offer(&["90"]);
    assert!(rig.taken().is_empty());
    rig.start(0, "0");
    rig.hears_of_end().unwrap();
}

#[test]
fn the_loop_rests_until_half_of_the_belt_is_done() {
    for (offered, is_due) in [(3, false), (1, true)] {
        let rig = Rig::new(1, &["sleep", "{}"]);
        rig.offer(&vec!["90"; offered]);
        rig.start(0, "0");
        rig.hears_of_belt();
        assert_eq!(lock(&rig.slots.shared.belt).is_due, is_due);
    }
}

#[test]
fn a_slot_whose_command_cannot_be_run_takes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("script");
    std::fs::copy("/bin/sh", &script).unwrap();
    let rig = Rig::new(1, &[script.to_str().unwrap()]);
    std::fs::remove_file(&script).unwrap();
    rig.offer(&["y"]);
    rig.start(0, "x");
    assert!(rig.hears_of_end().is_err());
    assert!(rig.taken().is_empty());
}

#[test]
fn output_waits_until_it_is_told_that_its_task_has_begun() {
    let rig = Rig::new(1, &["sh", "-c", "echo; sleep 0.1"]);
    rig.offer(&["y"]);
    rig.start(0, "x");
    rig.hears_of_belt();
    assert!(!rig.hears_of_end().unwrap().output.is_empty(), "kept");
    rig.slots.told();
    rig.start(0, "z");
    assert!(rig.hears_of_end().unwrap().output.is_empty(), "passed on");
}
