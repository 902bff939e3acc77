//! Publishing results to reply addresses and result queues.

use super::super::testing::task_with_reply_to;
use super::*;

fn finish_with_result(script: &mut Script) -> Vec<String> {
    let mut outcome = Outcome::from(ExitStatus::Exit(0));
    outcome.result = b"out".to_vec();
    script.on(Input::Finished(0, outcome))
}

#[test]
fn a_result_is_delivered_before_the_task_is_acknowledged() {
    let mut script = Script::new(settings());
    script.deliver(&task_with_reply_to("x"));
    assert_eq!(
        finish_with_result(&mut script),
        ["done x", "publish 1 out to reply"]
    );
    assert_eq!(script.confirmed(1), ["ack 1"]);
}

#[test]
fn an_undeliverable_result_does_not_block_the_task() {
    let mut script = Script::new(settings());
    script.deliver(&task_with_reply_to("x"));
    finish_with_result(&mut script);
    // The result may be too large, so the worker retries without the body.
    assert_eq!(
        script.refused(1, body_too_large()),
        ["warning: no", "publish 2  to reply"]
    );
    let warning = "warning: a result could not be delivered";
    assert_eq!(script.refused(2, body_too_large()), [warning, "ack 1"]);
    script.deliver(&task_with_reply_to("y"));
    finish_with_result(&mut script);
    assert_eq!(script.refused(3, no_permission()), ["ack 2"], "said once");
    script.deliver(&task_with_reply_to("z"));
    finish_with_result(&mut script);
    let fault = Fault::new(Kind::Lost, "cut");
    let undecided = script.publish_outcome(4, PublishOutcome::Undecided(fault));
    assert_eq!(undecided, ["ack 3"]);
}

#[test]
fn the_result_of_a_failed_task_follows_its_dead_letter() {
    let mut settings = settings();
    settings.policy.on_failure = OnFailure::DeadLetter;
    let mut script = Script::new(settings);
    script.deliver(&task_with_reply_to("x"));
    assert_eq!(script.finish(0, 1), ["failed x", "publish 1 x to dead"]);
    assert_eq!(script.confirmed(1), ["publish 2  to reply"]);
    assert_eq!(script.confirmed(2), ["dead x", "ack 1"]);
}

/// A task whose result is published to `queue`.
fn task_replying_to(queue: &str, body: &str) -> Task {
    let mut task = task_with_reply_to(body);
    task.properties = task.properties.with_reply_to(queue.to_owned());
    task
}

#[test]
fn a_result_for_a_result_queue_is_never_lost() {
    let mut script = Script::new(settings());
    script.deliver(&task_replying_to("q.results.r", "x"));
    assert_eq!(
        finish_with_result(&mut script),
        ["done x", "publish 1 out to q.results.r"]
    );
    // The result may not have arrived, so the task must run again.
    let fault = Fault::new(Kind::Lost, "cut");
    let undecided = script.publish_outcome(1, PublishOutcome::Undecided(fault));
    assert!(undecided.contains(&"return 1".to_owned()), "{undecided:?}");
}

#[test]
fn a_forbidden_reply_address_is_reported_once() {
    let mut script = Script::new(settings());
    script.deliver(&task_replying_to("elsewhere", "x"));
    let actions = finish_with_result(&mut script);
    assert!(actions[1].starts_with("warning: a task requests its result in queue `elsewhere`"));
    assert_eq!(actions.last().map(String::as_str), Some("ack 1"));
    script.deliver(&task_replying_to("elsewhere", "y"));
    assert_eq!(finish_with_result(&mut script), ["done y", "ack 2"]);
}

/// Neither the task's output nor its result has reached anyone.
#[test]
fn a_task_is_requeued_if_stdout_closes_before_its_result_is_sent() {
    let mut script = Script::new(settings());
    script.deliver(&task_with_reply_to("x"));
    finish_with_result(&mut script);
    let gone = Fault::new(Kind::StdoutClosed, "gone");
    script.on(Input::OutputLost(gone.clone()));
    assert_eq!(
        script.publish_outcome(1, PublishOutcome::Undecided(gone)),
        ["warning: gone", "returned x", "return 1"]
    );
}
