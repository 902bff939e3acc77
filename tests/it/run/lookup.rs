use super::User;
use crate::env;
use std::fs;
use std::net::TcpListener;

#[test]
#[ignore = "slow"]
fn subcommands_find_a_job_by_its_name_or_as_the_last_one() {
    let user = User::new();
    user.start("--retries 0", "older").ended().expect(0);
    let older = user.latest_name();
    let run = user.start("--retries 0", "a bad").ended().expect(1);
    let name = user.latest_name();
    run.says(&format!("details: worker dead list --job {name}\n"));
    fs::create_dir(user.path("other")).unwrap();
    let elsewhere = |arguments: &str| {
        let mut command = user.command(arguments);
        command.current_dir(user.path("other"));
        command.env("TASK_QUEUE", "ignored");
        env::spawn(command).ended()
    };
    elsewhere("status --job last")
        .expect(73)
        .says("this directory");
    elsewhere("run true ::: a").expect(0);

    let listed = user.worker("dead list --bodies --job last").expect(0);
    assert_eq!(listed.says(&name).stdout, "bad\n");
    let history = elsewhere(&format!("--job {older} history")).expect(0);
    assert!(history.stdout.contains("sent 1, done 1"), "{history}");
    let hint = format!("`worker dead --job {name}`");
    user.worker("wait --job last").expect(1).says(&hint);
    let jobs = user.worker("jobs --job last --log-format json").expect(0);
    assert_eq!(jobs.events("job").len(), 1);
    user.write("fixed", "");
    let resumed = elsewhere(&format!("run --resume --job {name}"));
    resumed.expect(0).says("1 done, 1 done earlier");
    user.worker("delete --yes --job last").expect(0);
    let deleted = user.worker(&format!("status --job {name}"));
    deleted.expect(73).says("there is no job");
}

#[test]
fn a_subcommand_that_finds_nothing_points_to_the_jobs() {
    let user = User::new();
    let no_queue = format!("status -q {}", env::unique("missing"));
    let without_jobs = user.worker(&no_queue).expect(73);
    assert!(!without_jobs.stderr.contains("--job"), "{without_jobs}");
    user.worker("run true ::: a").expect(0);
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    let closed = format!("--url amqp://{}", address.unwrap());
    let no_broker = format!("dead --retry-for 0 {closed}");
    for (line, code) in [(no_queue, 73), (no_broker, 69)] {
        let ended = user.worker(&line).expect(code);
        ended.says("`worker jobs`").says("`--job last`");
    }

    let other_broker = user.worker(&format!("status --job last {closed}"));
    other_broker.expect(78).says("give its URL");
    let mut without_url = user.command("status --job last");
    without_url.env_remove("AMQP_URL");
    env::spawn(without_url)
        .ended()
        .expect(78)
        .says("give its URL");
}

#[test]
fn a_job_option_without_meaning_is_refused() {
    let user = User::new();
    for (line, expected) in [
        ("status --job a -q b", "--queue"),
        ("-q b dead list --job a", "--queue"),
        ("--job a -- true", "takes no COMMAND"),
        ("run --job 4 true ::: a", "-j N"),
        ("run --job a --resume=b", "takes --job only as in"),
        ("broker status --job a", "`broker`"),
    ] {
        user.worker(line).expect(2).says(expected);
    }
}
