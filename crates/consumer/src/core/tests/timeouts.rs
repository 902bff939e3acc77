//! Timeouts of a task's stages.

use super::super::testing::task;
use super::*;

#[test]
fn repeatedly_withdrawn_copies_can_still_be_confirmed() {
    let mut script = Script::new(Settings {
        prefetch: Prefetch::Unlimited,
        ..settings()
    });
    assert_eq!(script.redeliver(&task("a")), ["publish 1 a to work"]);
    script.advance_clock(1.0);
    script.redeliver(&task("b"));
    for withdrawn in ["withdraw 1", "withdraw 2", "withdraw 1, withdraw 2"] {
        let (waited, actions) = script.wait_for_timer();
        assert_eq!(
            (waited.as_millis(), &*actions.join(", ")),
            (1000, withdrawn)
        );
    }
    assert_eq!(script.confirmed(2), ["ack 2"]);
    assert_eq!(script.confirmed(2), [""; 0]);
    assert_eq!(script.confirmed(1), ["ack 1"]);
    assert_eq!(script.worker.wakes_at(), None);
}

#[test]
fn a_missing_program_is_retried_for_five_seconds() {
    let mut script = Script::new(settings());
    script.deliver(&task("a"));
    let missing = || Input::NotStarted(0, CannotRun::Missing(Fault::new(Kind::Config, "gone")));
    for attempt in 0..50 {
        assert_eq!(
            script.on(missing()).len(),
            usize::from(attempt == 0),
            "one warning"
        );
        assert_eq!(script.wait_for_timer().1, ["start a in 0"]);
    }
    assert_eq!(
        script.on(missing()),
        ["draining 1", "cancel", "publish 1 a to work"]
    );
}
