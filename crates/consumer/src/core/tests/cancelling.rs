//! Task cancellation.

use super::super::testing::task;
use super::*;
use wq_queue::queues::{Cancellation, Cancelled};

pub(super) fn cancelled(tasks: &[&Task]) -> Input {
    let ids = tasks.iter().map(|task| task.id().to_owned());
    Input::Cancelled(Cancellation {
        at: 1,
        tasks: Cancelled::Ids(ids.collect()),
    })
}

#[test]
fn cancelling_acks_waiting_tasks_and_terminates_running_ones() {
    let mut settings = slots(2);
    settings.prefetch = Prefetch::Unlimited;
    settings.exit.kill_after = Some(Duration::from_secs(5));
    let mut script = Script::new(settings);
    let [a, b, c, d] = ["a", "b", "c", "d"].map(task);
    for task in [&a, &b, &c, &d] {
        script.deliver(task);
    }
    assert_eq!(script.on(cancelled(&[&a, &c])), ["end 0", "terminated a"]);
    // A cancelled task is next in line, so no slot may continue by itself.
    assert!(script.worker.next_tasks().next().is_none());
    assert_eq!(script.on(cancelled(&[&a])), [""; 0]);
    let ended = Input::Finished(0, Outcome::from(ExitStatus::Signal(9)));
    let actions = script.on(ended);
    assert_eq!(actions, ["cancelled a", "cancelled c", "start d in 0"]);
    assert_eq!(script.finish(0, 0), ["done d"]);
    assert_eq!(script.finish(1, 0).last().unwrap(), "ack 1 3 4 2");
}

#[test]
fn a_task_is_cancelled_even_if_its_command_exits_with_0_or_cannot_start() {
    let mut script = Script::new(settings());
    let [a, b] = ["a", "b"].map(task);
    script.deliver(&a);
    script.on(cancelled(&[&a, &b]));
    assert_eq!(script.finish(0, 0), ["cancelled a", "ack 1"]);
    assert_eq!(script.deliver(&b), ["cancelled b", "ack 2"]);
    let c = task("c");
    script.deliver(&c);
    script.on(Input::NotStarted(
        0,
        CannotRun::ForNow("too many open files".to_owned()),
    ));
    script.on(cancelled(&[&c]));
    let (_, actions) = script.wait_for_timer();
    assert_eq!(actions, ["cancelled c", "ack 3"]);
}
