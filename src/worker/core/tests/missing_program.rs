//! Commands end as if this host lacked a program.

use super::super::testing::{by_another_program, task};
use super::*;

const LACKS: i32 = 127;

/// Its copy cannot be told from an equal task: it must not end one worker after the other.
#[test]
fn a_task_of_another_program_fails_when_it_comes_again() {
    let mut script = Script::new(settings());
    let task = by_another_program("x");
    script.fresh(&task);
    assert_eq!(script.ends(0, LACKS), ["publish 1 x to work"]);
    script.confirmed(1);
    script.fresh(&task);
    let failed = script.ends(0, LACKS);
    assert_eq!(failed, ["failed x", "publish 2 x to delay 1s"]);
    script.confirmed(2);
    script.fresh(&messages::with_failed_attempt(&task));
    assert_eq!(script.ends(0, LACKS).pop().unwrap(), "publish 3 x to dead");
}

/// The worker may be started again and again.
#[test]
fn what_was_taken_ahead_does_not_count_as_returned() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(5),
        ..settings()
    });
    for name in ["a", "b", "c", "d", "e"] {
        script.fresh(&task(name));
    }
    script.ends(0, LACKS);
    script.ends(0, LACKS);
    let follows = script.ends(0, LACKS);
    assert_eq!(follows, ["draining 0", "cancel", "publish 3 c to work"]);
    let stopped = script.on(Input::ConsumerStopped);
    assert_eq!(stopped, ["publish 4 d to work", "publish 5 e to work"]);
}
