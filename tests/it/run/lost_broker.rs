use super::{User, outputs};
use crate::env::{self, Admin, Ended, Proxy};
use crossbeam_channel::bounded;
use std::sync::Once;
use std::time::Duration;

#[test]
fn a_line_with_nothing_left_needs_no_broker() {
    let user = User::new();
    user.again("", "a bad").expect(1);
    for (inputs, text) in [
        ("a", "0 done, 1 done earlier, 1 no longer listed"),
        ("", "no input"),
    ] {
        let mut command = user.script("--resume", &format!("::: {inputs}"));
        command.env_remove("AMQP_URL");
        env::spawn(command).ended().expect(0).says(text);
    }
    let empty = user.bash("unset AMQP_URL; : | worker run --resume -- true");
    empty.expect(0).says("the list is empty");
    assert!(!user.path("../state/work-queue/broker").exists());
    let job = &user.jobs()[0];
    assert_eq!((&job["state"], &job["dead"]), (&"done".into(), &0.into()));
    user.worker("jobs --delete-older-than 0 --yes").expect(0);
}

/// Starts a job whose connection is cut when the broker has created the job's queue, but has not replied yet.
fn cut_while_declaring(user: &mut User, name: &str, options: &str) -> Ended {
    const DECLARE_OK: &[u8] = b"\0\x32\0\x0b";
    let reply = [
        DECLARE_OK,
        &[name.len().try_into().unwrap()],
        name.as_bytes(),
    ]
    .concat();
    let (step, steps) = bounded(0);
    let once = Once::new();
    let relay = env::relay(&user.url, move |method| {
        if method.starts_with(&reply) {
            once.call_once(|| {
                step.send(()).unwrap();
                step.send(()).unwrap();
            });
        }
        method
    });
    let proxy = Proxy::start(&relay);
    user.url.clone_from(&proxy.url);

    let run = user.start(&format!("--resume -q {name} {options}"), "a");
    env::wait_for("the declaration", || steps.try_recv().ok());
    proxy.cut();
    steps.recv().unwrap();
    run.ended()
}

#[test]
#[ignore = "slow"]
fn a_queue_whose_declaration_was_cut_keeps_its_record() {
    let mut user = User::new();
    let retried = cut_while_declaring(&mut user, &env::unique("retried"), "");
    assert_eq!(retried.expect(0).stdout, outputs("a"));

    let mut user = User::new();
    let name = env::unique("abandoned");
    cut_while_declaring(&mut user, &name, "--retry-for 0").expect(69);
    let resumed = user.again(&format!("-q {name}"), "a");
    assert_eq!(resumed.expect(0).stdout, outputs("a"));
}

#[test]
#[ignore = "slow"]
fn a_job_outlives_its_queue() {
    let user = User::new();
    let mut run = user.start("-k -j 2 -p 2", "slow a");
    env::wait_for("the held output", || {
        (user.jobs().first()?["done"] == 1).then_some(())
    });
    run.kill();
    let name = user.latest_name();
    Admin::new(env::shared(), "counter").wait_for_ready_in(&name, 1);
    // This call does not know the job.
    let lose = || {
        User::new()
            .worker(&format!("delete --yes -q {name}"))
            .expect(0)
    };
    lose();
    assert_eq!(user.jobs()[0]["state"], "unfinished");
    let short = user.worker("run --resume").expect(73);
    assert_eq!(short.stdout, outputs("a"));
    short.says(&format!("worker run --resume -q {name} --keep-order"));
    user.write("go", "");
    assert_eq!(user.again("", "slow a").expect(0).stdout, outputs("slow"));

    lose();
    assert_eq!(user.jobs()[0]["state"], "done");
    user.worker(&format!("run -q {name} true ::: a"))
        .expect(73)
        .says("is in use");
    user.worker("delete --job last").expect(1).says("add --yes");
    user.worker("delete --yes --job last").expect(0);
    assert!(user.jobs().is_empty());
}

#[test]
#[ignore = "slow"]
fn inputs_that_are_gone_from_the_queue_are_sent_again() {
    let user = User::new();
    user.start("-j 1 --max-tasks 1", "a b").ended().expect(75);
    Admin::new(env::shared(), "counter").wait_for_ready_in(&user.latest_name(), 1);
    user.worker("purge --yes --job last").expect(0);
    user.worker("run --resume --max-tasks 9")
        .expect(1)
        .says("::: <INPUTS>");
    assert_eq!(user.again("", "a b").expect(0).stdout, outputs("b"));
}

#[test]
#[ignore = "slow"]
fn pruning_keeps_the_ledger_of_a_line() {
    let user = User::new();
    user.again("", "a c").expect(0);
    let name = user.latest_name();
    user.start("", "by-hand").ended().expect(0);
    user.bash("for _ in 1 2 3 4; do for _ in 1 2 3 4 5; do worker run true ::: a & done; wait; done; worker run true ::: a").expect(0);
    user.worker(&format!("history -q {name}")).expect(73);
    assert_eq!(user.again("", "a by-hand b").expect(0).stdout, outputs("b"));
}

/// Each call has a name, a machine ID and processes of its own, so its broker is killed when it ends.
#[test]
#[ignore = "needs namespaces"]
fn a_job_follows_its_user_to_the_next_node() {
    const NAMESPACES: [&str; 6] = [
        "--map-root-user",
        "--pid",
        "--fork",
        "--uts",
        "--mount",
        "--mount-proc",
    ];
    const NODE: &str = r#"hostname "$0"; echo "$0" > id; [ ! -e /etc/machine-id ] || mount --bind id /etc/machine-id
unset AMQP_URL; "$@"; exit"#;
    env::require_rabbitmq();
    if !env::may_unshare(&NAMESPACES) {
        return;
    }
    let user = User::new();
    let on = |node: &str, command| {
        let wrapper = [&["unshare"], &NAMESPACES[..], &["sh", "-c", NODE, node]].concat();
        env::spawn(user.wrapped(&wrapper, &command)).ended_within(Duration::from_secs(180))
    };
    let line = |options: &str, inputs: &str| {
        user.script(
            &format!("-j 1 {options} --resume"),
            &format!("::: {inputs}"),
        )
    };
    on("node1", line("--max-tasks 1", "a b c")).expect(75);
    let short = on("node2", user.command("run --resume")).expect(73);
    short
        .says("in the private broker of node1")
        .says("--resume -q sh-");
    on("node2", line("--max-tasks 1", "a b c")).expect(75);
    // The first broker still has its tasks, and may have lost the history with the kill.
    let back = on("node1", line("", "a b c")).expect(0);
    assert!(!back.stderr.contains("history is incomplete"), "{back}");
    assert_eq!(user.ran(), "a b c");
    on("node2", user.command("delete --yes --job last"))
        .expect(0)
        .says("stay in the private broker of node1");
}
