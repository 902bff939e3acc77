use super::User;
use crate::env::{self, Admin, Terminal};
use crate::private_broker::owner::stop_afterwards;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

#[test]
fn jobs_are_listed_until_they_are_deleted() {
    let user = User::new();
    user.worker("jobs").expect(0).says("there are no jobs");
    user.worker("run --retries 0 test {} = a ::: a b").expect(1);
    let name = user.latest_name();
    let listed = user.worker("jobs").expect(0);
    let listed = listed.says("other work queues cannot be listed");
    let directory = user.jobs()[0]["directory"].as_str().unwrap().to_owned();
    let row: Vec<_> = listed
        .stdout
        .lines()
        .nth(1)
        .unwrap()
        .split_whitespace()
        .collect();
    assert_eq!(
        (row[0], row[2..].join(" ")),
        (&*name, format!("failed 1 0 1 0 {directory} test {{}} = a"))
    );

    // A queue that reuses the name is not the job.
    user.worker(&format!("delete --yes -q {name}")).expect(0);
    env::new_task(env::shared(), &name, &["x"]).expect(0);
    user.worker(&format!("run --resume {name}")).expect(73);
    assert!(user.jobs().is_empty());
    user.worker(&format!("delete --yes -q {name}")).expect(0);
}

#[test]
#[ignore = "slow"]
fn jobs_are_deleted_by_age_after_a_confirmation() {
    let user = User::new();
    user.start("--retries 0", "bad").ended().expect(1);
    let failed = user.latest_name();
    user.start("", "a").ended().expect(0);
    let running = user.start("", "slow");
    user.wait_until_ran("a bad slow");
    let young = user.worker("jobs --delete-older-than 1h --yes");
    young.expect(0).says("no job is that old");
    let asked = user.worker("jobs --delete-older-than 0").expect(1);
    assert!(asked.stdout.contains(&failed), "{asked}");
    asked.says("2 jobs").says("--yes");
    assert_eq!(user.jobs().len(), 3);

    let deleted = user.worker("jobs --delete-older-than 0 --yes --log-format json");
    assert_eq!(deleted.expect(0).events("deleted").len(), 2);
    assert_eq!(user.jobs().len(), 1);
    user.worker(&format!("history -q {failed}")).expect(73);
    user.write("go", "");
    running.ended().expect(0);
}

#[test]
#[ignore = "slow"]
fn deleting_by_age_spares_what_was_not_meant() {
    let user = User::new();
    let names = ["kept", "used", "old"].map(env::unique);
    for name in &names {
        user.worker(&format!("run -q {name} true ::: a")).expect(0);
    }
    let delete = |rest: &str| user.worker(&format!("jobs --yes --delete-older-than {rest}"));
    delete("30").expect(2).says("needs a unit");
    delete(&format!("0 -q {}", names[2])).expect(0);
    assert_eq!(user.jobs().len(), 2);
    env::new_task(env::shared(), &names[1], &["fresh"]).expect(0);
    delete("0").expect(1).says("added later");
    assert_eq!(user.jobs().len(), 1);
}

#[test]
fn a_job_that_is_deleted_during_the_listing_is_left_out() {
    let user = User::new();
    let name = env::unique("old");
    user.worker(&format!("run -q {name} true ::: a")).expect(0);
    let only_entry = |path: PathBuf| fs::read_dir(path).unwrap().next().unwrap().unwrap().path();
    let directory = only_entry(only_entry(user.path("../state/work-queue/jobs")));
    // A named pipe holds `worker jobs` at the moment when it reads the record.
    let path = directory.join("record.json");
    let record = fs::read(&path).unwrap();
    fs::remove_file(&path).unwrap();
    assert!(
        Command::new("mkfifo")
            .arg(&path)
            .status()
            .unwrap()
            .success()
    );
    let listing = env::spawn(user.command("jobs"));
    let mut pipe = fs::File::options().write(true).open(&path).unwrap();
    fs::remove_dir_all(directory).unwrap();
    user.worker(&format!("delete --yes -q {name}")).expect(0);
    pipe.write_all(&record).unwrap();
    drop(pipe);
    listing.ended().expect(0).says("there are no jobs");
}

#[test]
#[ignore = "slow"]
fn only_old_jobs_with_nothing_left_are_deleted() {
    let user = User::new();
    let names = ["failed", "refilled", "done", "kept"].map(|what| {
        let name = env::unique(what);
        let program = if what == "failed" { "false" } else { "true" };
        user.worker(&format!("run --retries 0 -q {name} {program} ::: a"));
        name
    });
    env::new_task(env::shared(), &names[1], &["late"]).expect(0);
    let resumed = user.worker(&format!("run --resume {}", names[1]));
    resumed.expect(0).says("1 task added later");
    for _ in 0..3 {
        let runs: Vec<_> = (0..6)
            .map(|_| env::spawn(user.command("run true ::: a")))
            .collect();
        for run in runs {
            run.ended().expect(0);
        }
    }
    user.worker("run true ::: a").expect(0);
    let jobs = user.jobs();
    let oldest: Vec<_> = jobs[..3]
        .iter()
        .map(|job| job["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        (jobs.len(), oldest),
        (22, vec![&*names[0], &names[1], &names[3]])
    );
    user.worker(&format!("history -q {}", names[2])).expect(73);
}

#[test]
#[ignore = "slow"]
fn an_old_ledger_goes_when_newer_jobs_of_its_line_have_its_inputs() {
    let user = User::new();
    let night = |options: &str, inputs: &str| {
        user.start(options, inputs).ended().expect(0);
        let name = user.latest_name();
        user.again(options, inputs).expect(0);
        name
    };
    let named = night(&format!("-q {}", env::unique("named")), "a");
    let only_one_with_x = night("", "a x");
    let only_one_with_log = night("--joblog log", "a");
    let superseded = night("", "a b");
    let latest = night("", "a b c");

    // Copies of a newer job's record make these jobs old.
    let copied = env::unique("copied");
    user.worker(&format!("run -q {copied} true ::: a"))
        .expect(0);
    let copy = format!(
        "cd ../state/work-queue/jobs/*; record=$(grep -l {copied} */record.json); \
         for n in {{1..19}}; do mkdir copy$n; cp $record copy$n; done"
    );
    user.bash(&copy).expect(0);
    let records = || {
        user.bash("cat ../state/work-queue/jobs/*/*/record.json")
            .expect(0)
            .stdout
    };

    user.worker("run true ::: a").expect(0);
    let left = records();
    for kept in [&named, &only_one_with_x, &only_one_with_log, &latest] {
        assert!(left.contains(kept), "{kept}: {left}");
    }
    assert!(!left.contains(&superseded), "{left}");

    // A job that has already lost its queues goes when its line runs again.
    user.start("", "a b c d").ended().expect(0);
    user.again("", "a b c d").expect(0);
    user.start("", "e").ended().expect(0);
    assert!(!records().contains(&latest));

    user.bash("rm -r ../state/work-queue/jobs/*/copy*")
        .expect(0);
    let ran = user.ran();
    user.again("--joblog log", "a b c d x").expect(0);
    assert_eq!(user.ran(), ran);
}

#[test]
#[ignore = "slow"]
fn many_leftover_jobs_are_mentioned_on_a_terminal_once_a_day() {
    let user = User::new();
    user.worker("run --retries 0 false ::: a").expect(1);
    let only_entry = |path: PathBuf| fs::read_dir(path).unwrap().next().unwrap().unwrap().path();
    let store = only_entry(user.path("../state/work-queue/jobs"));
    let record = only_entry(store.clone()).join("record.json");
    let copy = |number: u32| store.join(format!("copy{number}"));
    let add = |number| {
        fs::create_dir(copy(number)).unwrap();
        fs::copy(&record, copy(number).join("record.json")).unwrap();
    };
    let is_mentioned = || {
        let (_, screen) = Terminal::run(&user.command("run true ::: a"), 200, 24).ended();
        screen.contains("unfinished or failed jobs") && screen.contains("--delete-older-than")
    };
    (2..50).for_each(add);
    assert!(!is_mentioned());
    add(50);
    let piped = user.worker("run true ::: a").expect(0);
    assert!(!piped.stderr.contains("failed jobs"), "{piped}");
    assert!(is_mentioned());
    assert!(!is_mentioned());
    let yesterday = SystemTime::now() - Duration::from_hours(25);
    let reminder = fs::File::open(store.join("reminded")).unwrap();
    reminder.set_modified(yesterday).unwrap();
    assert!(is_mentioned());
    (2..=50).for_each(|number| fs::remove_dir_all(copy(number)).unwrap());
}

#[test]
#[ignore = "slow"]
fn inputs_that_wait_for_a_retry_are_mentioned() {
    let user = User::new();
    let line = "run --verbose --backoff 1h -j 1 test {} = a ::: b c a";
    let mut run = env::spawn(user.command(line));
    run.message("input `c` failed");
    let causes = "2 inputs that are left have failed, and wait for a retry:\n2 inputs: exit code 1\n    b\n    c\n";
    let hint = format!("worker history list --failed --job {}", user.latest_name());
    run.stopped().expect(75).says(causes).says(&hint);

    // A later call has not seen the failures itself.
    let line = format!("run --verbose --resume {}", user.latest_name());
    let mut resumed = env::spawn(user.command(&line));
    resumed.message("connected");
    resumed.stopped().expect(75).says(causes);

    let log = user.worker("logs --job last b").expect(1);
    assert!(!log.stderr.contains("went to"), "{log}");

    for subcommand in [
        "jobs",
        "status --job last",
        "dead --job last",
        "dead list --job last",
        "dead list --bodies --job last",
    ] {
        let ended = user.worker(subcommand).expect(0);
        ended
            .says("2 inputs have failed and wait for a retry")
            .says(&hint);
    }
    let errors = user.bash(&hint).expect(0);
    assert_eq!(errors.stdout.matches("exit code 1").count(), 2, "{errors}");
}

#[test]
fn the_record_is_private_and_has_no_password() {
    let (broker, mut user, name) = (env::shared(), User::new(), env::unique("record"));
    broker.add_users([(&*name, "t0p-secret", [".*"; 3])]);
    user.url = broker.url_with(&format!("{name}:t0p-secret"), "");
    let ended = user
        .worker(&format!(
            "run -k --url {} --retries 0 false ::: a",
            user.url
        ))
        .expect(1);
    assert!(!ended.stderr.contains("t0p-secret"), "{ended}");
    let mut search = Command::new("sh");
    let script = "grep -rl t0p-secret .; find . -perm /077; grep -rlc false . | wc -l";
    search
        .args(["-c", script])
        .current_dir(user.path("../state"));
    assert_eq!(env::spawn(search).ended().stdout, "1\n");
    user.url.clone_from(&broker.url);
    broker.delete_users([&*name]);
}

#[test]
#[ignore = "starts a broker"]
fn the_management_api_lists_the_other_queues() {
    let with_api = env::Broker::with_tls();
    let broker = with_api.plain();
    let mut user = User::new();
    user.url.clone_from(&broker.url);
    let other = Admin::new(&broker, "other");
    env::new_task(&broker, &other.queue, &["--history", "--delay", "1h", "x"]).expect(0);
    let [api, _] = broker.management_urls();
    let listed = user
        .worker(&format!("jobs --log-format json --management {api}"))
        .expect(0);
    let queues = listed.events("queue");
    assert_eq!(queues.len(), 1, "{listed}");
    assert_eq!(
        (&queues[0]["name"], &queues[0]["left"]),
        (&other.queue.as_str().into(), &1.into())
    );
}

#[test]
#[ignore = "starts a broker"]
fn without_a_url_a_job_uses_the_private_broker_and_survives_its_stop() {
    env::require_rabbitmq();
    let _turn = env::HeavyTest::begin();
    let user = User::new();
    let _stop = stop_afterwards(&user.path("../state"));
    let private = |mut command: Command| {
        command.env_remove("AMQP_URL");
        env::spawn(command).ended_within(Duration::from_secs(180))
    };
    private(user.command("jobs"))
        .expect(0)
        .says("there are no jobs");
    assert!(!user.path("../state").exists());
    let failed = private(user.script("--retries 1", "::: a bad")).expect(1);
    failed
        .says("starting RabbitMQ")
        .says("details: worker dead list --job sh-");
    // The job's broker replaces that of `AMQP_URL`, but not that of `--url`.
    let dead = user.worker("dead --job last").expect(0);
    assert!(dead.stdout.contains("cannot read bad"), "{dead}");
    let with_url = user.worker(&format!("dead --job last --url {}", user.url));
    with_url.expect(78).says("leave out --url");
    let url = user.worker("broker").expect(0).stdout;
    let mut send = env::on("new_task", url.trim_end(), "fotos.ü");
    send.args(["--history", "x"]);
    env::spawn(send).ended().expect(0);

    user.worker("broker stop").expect(0);
    user.write("fixed", "");
    private(user.command("run --resume"))
        .expect(0)
        .says("may hold back retries")
        .says("1 done, 1 done earlier");
    assert_eq!(user.ran(), "a bad bad bad");
    private(user.command("wait --job last")).expect(0);
    let mut with_url = user.command("jobs --log-format json");
    with_url.env("AMQP_URL", url.trim_end());
    let listed = env::spawn(with_url).ended().expect(0);
    assert_eq!(listed.events("job")[0]["state"], "done");
    let queues: Vec<_> = listed
        .events("queue")
        .iter()
        .map(|it| it["name"].clone())
        .collect();
    assert_eq!(queues, ["fotos.ü"]);
}
