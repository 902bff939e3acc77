//! Policies that also match the auxiliary queues.

use crate::env::{self, Admin, shared};

#[test]
fn the_rate_limit_works_if_a_policy_refuses_surplus_tokens() {
    let broker = shared();
    let admin = Admin::new(broker, "policy");
    let queue = admin.queue.as_str();
    // The lower limit makes one worker's tokens overflow, as those of two workers do otherwise.
    let policy = r#"{"overflow": "reject-publish", "max-length": 2}"#;
    broker.set_policy(queue, &format!("^{queue}.rate$"), policy);
    env::new_task(broker, queue, &["--each", "a", "b"]).expect(0);
    let options = ["--rate", "100/s", "--exit-when-empty", "--", "true"];
    let ended = env::worker(broker, queue, &options).ended().expect(0);
    assert_eq!(ended.bodies("done"), ["a", "b"]);
    broker.clear_policy(queue);
    admin.delete_queue(&format!("{queue}.rate"));
}
