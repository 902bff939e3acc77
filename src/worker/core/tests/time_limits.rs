//! What follows when a task's time in its stage is up.

use super::super::testing::task;
use super::*;

#[test]
fn copies_are_withdrawn_again_and_again_and_still_get_their_verdicts() {
    let mut script = Script::new(Settings {
        prefetch: Prefetch::Unlimited,
        ..settings()
    });
    assert_eq!(script.again(&task("a")), ["publish 1 a to work"]);
    script.passes(1.0);
    script.again(&task("b"));
    for withdrawn in ["withdraw 1", "withdraw 2", "withdraw 1, withdraw 2"] {
        let (waited, follows) = script.waits_until_due();
        assert_eq!(
            (waited.as_millis(), &*follows.join(", ")),
            (1000, withdrawn)
        );
    }
    assert_eq!(script.confirmed(2), ["ack 2"]);
    assert_eq!(script.confirmed(2), [""; 0]);
    assert_eq!(script.confirmed(1), ["ack 1"]);
    assert_eq!(script.worker.wakes_at(), None);
}

#[test]
fn a_missing_program_is_looked_for_during_five_seconds() {
    let mut script = Script::new(settings());
    script.fresh(&task("a"));
    let missing = || Input::NotStarted(0, CannotRun::Missing(Fault::new(Kind::SetUp, "gone")));
    for attempt in 0..50 {
        assert_eq!(
            script.on(missing()).len(),
            usize::from(attempt == 0),
            "one warning"
        );
        assert_eq!(script.waits_until_due().1, ["start a in 0"]);
    }
    assert_eq!(
        script.on(missing()),
        ["draining 1", "cancel", "publish 1 a to work"]
    );
}
