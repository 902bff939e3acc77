use super::User;
use crate::env::{self, Running};
use rustix::process::Signal;

const NAMESPACES: [&str; 2] = ["--map-root-user", "--uts"];

/// Starts the line on the machine `node`.
fn start_on(user: &User, node: &str, inputs: &str) -> Running {
    let rename = ["sh", "-c", r#"hostname "$0"; exec "$@""#, node];
    let wrapper = [&["unshare"], &NAMESPACES[..], &rename].concat();
    env::spawn(user.wrapped(&wrapper, &user.script("--resume", &format!("::: {inputs}"))))
}

/// Without its file, a lock is as good as local to its node.
fn forget_lock(user: &User) {
    user.bash("rm ../state/work-queue/jobs/*/*/lock").expect(0);
}

#[test]
#[ignore = "needs namespaces"]
fn a_free_lock_does_not_let_a_second_node_take_a_running_job() {
    if !env::may_unshare(&NAMESPACES) {
        return;
    }
    let user = User::new();
    let run = start_on(&user, "node1", "slow");
    user.wait_until_ran("slow");
    let locked = start_on(&user, "node2", "slow")
        .ended()
        .expect(75)
        .says("is running on node1");
    let way_out = locked.stderr.lines().last().unwrap();
    user.bash(way_out).expect(0);
    start_on(&user, "node2", "slow")
        .ended()
        .expect(75)
        .says("is running on node1");
    assert_eq!(user.jobs()[0]["state"], "running");
    user.write("go", "");
    run.ended().expect(0);
    let after = start_on(&user, "node2", "slow a").ended().expect(0);
    assert!(!after.stderr.contains("waiting"), "{after}");
    assert_eq!(user.ran(), "a slow");
}

#[test]
#[ignore = "needs namespaces"]
fn a_silent_node_loses_its_job_and_stops_when_it_wakes() {
    if !env::may_unshare(&NAMESPACES) {
        return;
    }
    let user = User::new();
    let run = start_on(&user, "node1", "a slow");
    env::wait_for("the first input", || {
        (user.jobs().first()?["done"] == 1).then_some(())
    });
    run.signal(Signal::STOP);
    forget_lock(&user);
    // This list has nothing left, so the call need not wait for the frozen worker.
    let mut command = user.script("--resume", "::: a");
    command.env_remove("AMQP_URL");
    env::spawn(command)
        .ended()
        .expect(0)
        .says("whether node1 is still running");
    run.signal(Signal::CONT);
    run.ended().expect(75).says("has taken over the job");
}
