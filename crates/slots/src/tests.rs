use super::*;
use crate::CannotRun;
use crate::outbox::SlotMessage;
use crate::testing::task;
use crossbeam_channel::Receiver;
use wq_base::output::{Color, LogFormat, Report, Verbosity};
use wq_queue::queues::ReplyPolicy;
use wq_template::Syntax;

/// Only a failing test waits this long.
const DEADLINE: Duration = Duration::from_secs(60);

pub(super) fn command_config(command: &[&str], syntax: Syntax) -> CommandConfig {
    CommandConfig {
        program: command[0].into(),
        arguments: command[1..].iter().map(Into::into).collect(),
        line: None,
        output: None,
        transfer: None,
        has_summary: false,
        is_for_run: false,
        mode: Mode::OneShot {
            syntax,
            force_stdin: false,
            takes_groups: false,
        },
        allows_body_as_code: false,
        ok_exit: Vec::new(),
        limits: TimeLimits {
            timeout: None,
            kill_after: DEADLINE,
        },
        environment: EnvironmentConfig::default(),
    }
}

struct Rig {
    slots: Slots,
    inbox: Receiver<SlotMessage>,
}

impl Rig {
    fn new(count: usize, command: &[&str]) -> Self {
        let config = command_config(command, Syntax::Standard);
        let command = TaskCommand::new(config).unwrap();
        let replies = ReplyPolicy::new(&"q".parse().unwrap(), Vec::new());
        let report = Report::new(LogFormat::Text, Verbosity::Normal, Color::Never, Vec::new());
        let output = OutputPlan::new(None, replies, &report).without_terminal();
        let (outbox, inbox) = Outbox::for_test();
        let mut slots = Slots {
            suspendable: Arc::default(),
            suspension: Suspension::new(drop).into(),
            requests: Vec::new(),
            controls: Vec::new(),
            shared: Arc::new(Shared::new(command, output, outbox)),
            watchdog: None,
            other_files: 0,
        };
        slots.grow(count).unwrap();
        Self { slots, inbox }
    }

    fn start(&self, slot: usize, body: &str) {
        self.slots
            .start(slot, DeliveredTask::new(task(body), false));
    }

    fn offer(&self, bodies: &[&str]) {
        let jobs = bodies
            .iter()
            .map(|body| DeliveredTask::new(task(body), false));
        assert!(self.slots.offer(jobs.collect::<Vec<_>>().iter()));
    }

    fn expect_wake_up(&self) {
        let received = self.inbox.recv_timeout(DEADLINE);
        assert!(matches!(received, Ok(SlotMessage::Continued)));
    }

    /// Waits until a slot becomes idle, and returns its last run.
    fn last_run(&self) -> Result<RunOutput, CannotRun> {
        match self.inbox.recv_timeout(DEADLINE) {
            Ok(SlotMessage::Ended { run, .. }) => run,
            _ => panic!("no run was reported"),
        }
    }

    /// The slots that have taken tasks from the ready queue.
    fn taken(&self) -> Vec<usize> {
        self.slots.reclaim().iter().map(|end| end.0).collect()
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.slots.signal(StopSignal::Kill);
    }
}

#[test]
fn a_free_slot_takes_ready_tasks_and_wakes_the_loop_once() {
    let rig = Rig::new(2, &["sleep", "{}"]);
    rig.offer(&["0"; 3]);
    rig.start(0, "90");
    rig.start(1, "0");
    rig.expect_wake_up();
    rig.last_run().unwrap();
    assert_eq!(rig.taken(), [1; 3]);
}

#[test]
fn a_reclaimed_task_does_not_run() {
    let rig = Rig::new(1, &["sleep", "{}"]);
    rig.offer(&["90"]);
    assert!(rig.taken().is_empty());
    rig.start(0, "0");
    rig.last_run().unwrap();
}

#[test]
fn the_loop_sleeps_until_half_of_the_ready_queue_is_done() {
    for (offered, is_due) in [(3, false), (1, true)] {
        let rig = Rig::new(1, &["sleep", "{}"]);
        rig.offer(&vec!["90"; offered]);
        rig.start(0, "0");
        rig.expect_wake_up();
        assert_eq!(rig.slots.shared.ready.wait(Duration::ZERO), is_due);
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
    assert!(rig.last_run().is_err());
    assert!(rig.taken().is_empty());
}

#[test]
fn output_waits_until_its_task_is_announced() {
    let rig = Rig::new(1, &["sh", "-c", "echo; sleep 0.1"]);
    rig.offer(&["y"]);
    rig.start(0, "x");
    rig.expect_wake_up();
    assert!(!rig.last_run().unwrap().output.is_empty(), "kept");
    rig.slots.mark_announced();
    rig.start(0, "z");
    assert!(rig.last_run().unwrap().output.is_empty(), "passed on");
}

#[test]
fn output_is_buffered_once_a_single_slot_has_grown() {
    let mut rig = Rig::new(1, &["echo"]);
    rig.slots.grow(2).unwrap();
    rig.start(0, "x");
    assert!(!rig.last_run().unwrap().output.is_empty());
}
