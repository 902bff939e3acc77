//! Single sentences of the reference that no test of their feature holds.

use super::guide::transcript;
use crate::env::{self, Admin, Broker, Scratch, Tls};
use crate::run::User;
use crate::ssh::hosts::{Hosts, PLAIN, Setup};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

/// watching.md
#[test]
fn another_machine_finds_a_job_only_by_its_queue() {
    let (owner, elsewhere) = (User::new(), User::new());
    let name = env::unique("far");
    let run = format!("run -q {name} --retries 0 false ::: a");
    owner.worker(&run).expect(1);

    let by_job = elsewhere.worker(&format!("dead list --bodies --job {name}"));
    let by_queue = elsewhere.worker(&format!("dead list --bodies -q {name}"));

    by_job.expect(73).says("there is no job");
    assert_eq!(by_queue.expect(0).stdout, "a\n");
}

/// Whether a task still runs under `--max-redeliveries 1`, after a worker that got this many `signals` has returned it.
fn runs_after_a_stop(options: &[&str], signals: u8) -> bool {
    // A quorum queue of RabbitMQ 4.3 counts no task that a worker has returned.
    let admin = Admin::with_queue(env::shared(), "returned", env::Kind::Plain);
    env::new_task(env::shared(), &admin.queue, &["task"]).expect(0);
    let options = [options, &["--", "sleep", "3600"]].concat();
    let mut first = env::worker(env::shared(), &admin.queue, &options);
    first.event("received");

    first.signal(Signal::INT);
    if signals == 2 {
        first.message("SIGINT again");
        first.signal(Signal::INT);
    }
    first.ended().expect(130);
    admin.wait_for_ready(1);

    let options = ["--max-redeliveries=1", "--exit-when-empty", "--", "true"];
    let second = env::worker(env::shared(), &admin.queue, &options).ended();
    second.expect_by_dead_letters().bodies("done") == ["task"]
}

/// retries.md
#[test]
fn a_second_signal_counts_as_a_redelivery_and_the_grace_period_does_not() {
    assert!(runs_after_a_stop(&["--grace", "50ms"], 1));
    assert!(!runs_after_a_stop(&[], 2));
}

/// jobs.md
#[test]
fn resuming_on_this_machine_discards_the_workdir() {
    let user = User::new();
    fs::create_dir(user.path("sub")).unwrap();
    let directory_of = |arguments| {
        let stdout = user
            .bash(&format!("worker run {arguments}"))
            .expect(1)
            .stdout;
        stdout.trim_end().rsplit('/').next().unwrap().to_owned()
    };

    let first = "--retries 0 --workdir sub 'pwd; false {}' ::: a";
    assert_eq!(directory_of(first), "sub");
    assert_eq!(directory_of("--resume"), "sub");

    assert_eq!(directory_of("--resume -S :"), "work");
    assert_eq!(directory_of("--resume"), "work");
}

/// sending.md
#[test]
fn a_resumed_list_needs_keep_empty_again() {
    let admin = Admin::new(env::shared(), "keep-empty");
    let _worker = env::worker(env::shared(), &admin.queue, &["--", "true"]);
    let (list, log) = (Scratch::file("list", "a\n\nb\n"), Scratch::path("log"));
    let send = |options: &[&str]| {
        let line = ["--wait", "-f", list.as_str(), "--joblog", log.as_str()];
        env::new_task(env::shared(), &admin.queue, &[&line, options].concat())
    };
    send(&["--keep-empty"]).expect(0);

    send(&["--resume"]).expect(78).says("another list");
    send(&["--resume", "--keep-empty"]).expect(0);
}

/// sending.md
#[test]
#[ignore = "starts a broker"]
fn a_group_must_fit_the_brokers_limit() {
    let broker = Broker::private("max_message_size = 100000\n", "");
    let admin = Admin::new(&broker, "large-group");
    let line = "x".repeat(40_000) + "\n";
    let list = Scratch::file("list", line.repeat(3));
    let send = |size| env::new_task(&broker, &admin.queue, &["-n", size, "-f", list.as_str()]);

    send("3").expect(75).says("larger than the broker accepts");
    send("2").expect(0);

    admin.wait_for_ready(2);
}

/// brokers.md. A job whose queue is gone is in the same state as after the broker was replaced.
#[test]
fn a_finished_job_outlives_its_queue_only_if_its_line_had_resume() {
    let user = User::new();
    let [plain, resumed] = ["plain", "resumed"].map(env::unique);
    for options in [format!("-q {plain}"), format!("--resume -q {resumed}")] {
        user.worker(&format!("run {options} true ::: a")).expect(0);
    }
    assert_eq!(user.jobs().len(), 2);

    let admin = Admin::new(env::shared(), "replaced");
    for name in [&plain, &resumed] {
        admin.delete_queue(name);
        admin.delete_queue(&format!("{name}.history"));
    }

    let jobs = user.jobs();
    let names: Vec<_> = jobs.iter().map(|job| job["name"].as_str()).collect();
    assert_eq!(names, [Some(resumed.as_str())]);
}

/// brokers.md
#[test]
#[ignore = "starts a broker"]
fn the_urls_of_a_cluster_may_mix_schemes() {
    let tls = Tls::shared();
    let plain = tls.0.plain();
    let admin = Admin::new(&plain, "mixed");

    for urls in [[&tls.0.url, &plain.url], [&plain.url, &tls.0.url]] {
        let list = urls.map(String::as_str).join(",");
        let mut command = env::on("new_task", &list, &admin.queue);
        command.args(["--cacert", &tls.path("ca.pem"), "task"]);
        env::spawn(command).ended().expect(0);
    }

    admin.wait_for_ready(2);
}

/// jobs.md
#[test]
fn the_example_of_tag_prints_what_the_page_shows() {
    let page = include_str!("../../../docs/reference/jobs.md");
    let (_, section) = page.split_once("\n## Output\n").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let (typed, shown) = transcript(section);
    let (_summary, output) = shown.split_last().unwrap();

    let ended = User::new().bash(typed[0]).expect(0).says(": 2 done");

    assert_eq!(ended.stdout.lines().collect::<Vec<_>>(), output);
}

/// jobs.md
#[test]
fn an_empty_word_is_an_input_and_an_empty_line_is_not() {
    let user = User::new();
    user.write("list", "a\n\n \nb\n");
    let stdout_of = |arguments| {
        let line = format!("worker run -k {arguments}");
        user.bash(&line).expect(0).stdout
    };

    let all = "=a\n=\n= \n=b\n";
    assert_eq!(stdout_of("echo ={} ::: a '' ' ' b"), all);
    assert_eq!(stdout_of("echo ={} < list"), "=a\n=b\n");
    assert_eq!(stdout_of("--keep-empty echo ={} < list"), all);
}

/// from-parallel.md
#[test]
fn column_zero_is_text_and_a_tag_keeps_its_separators() {
    let user = User::new();

    let ended = user.worker("run --tag --colsep , echo {0} {2} ::: a,b");

    assert_eq!(ended.expect(0).stdout, "a,b\t{0} b\n");
}

/// The variables that `command` prints with `env`, except those that differ between two logins.
fn printed_environment(command: Command) -> BTreeMap<String, String> {
    let stdout = env::spawn(command).ended().expect(0).stdout;
    let variables = stdout.lines().filter_map(|line| line.split_once('='));
    variables
        .filter(|(name, _)| !name.starts_with("SSH_") && !["_", "SHLVL"].contains(name))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// hosts.md
#[test]
#[ignore = "needs sshd"]
fn a_hosts_environment_differs_from_a_login_only_as_listed() {
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    let sshd = "-o 'SetEnv=TASK_OF_HOST=1 AMQP_URL=amqp://host.invalid OF_HOST=1'";
    hosts.add("a", Setup { sshd, ..PLAIN });

    let mut ssh = Command::new(hosts.path("bin/ssh"));
    ssh.args(["a", "env"]);
    let login = printed_environment(ssh);
    assert_eq!(login["OF_HOST"], "1");

    // Returns the names of the variables that are added, removed or changed.
    let changes_with = |options: &str| {
        hosts.send(&["task"]);
        let mut worker = hosts.command(&format!("-S a --quiet --until-done {options} -- env"));
        worker.envs([("TASK_OF_USER", "1"), ("NAMED", "1"), ("UNNAMED", "1")]);
        let task = printed_environment(worker);

        let mut names: Vec<_> = login.keys().chain(task.keys()).cloned().collect();
        names.retain(|name| login.get(name) != task.get(name));
        names.sort();
        names.dedup();
        names.join(" ")
    };

    let always = "PWD TASK_ATTEMPT TASK_ID TASK_NUMBER TASK_OF_HOST TASK_OF_USER TASK_QUEUE \
        TASK_REDELIVERED TASK_TIMESTAMP WORKER_SLOT";
    let named = changes_with("--env NAMED");
    assert_eq!(named, format!("AMQP_URL NAMED {always}"));
    let sending = changes_with("--pass-url");
    assert_eq!(sending, format!("AMQP_URL PATH {always}"));
}

/// failures.md
#[test]
fn the_guide_shows_the_table_of_jobs() {
    let page = include_str!("../../../docs/guide/failures.md");
    let (_, block) = page.split_once("```text\n").unwrap();
    let (shown, _) = block.split_once("```").unwrap();
    let user = User::new();
    user.bash("touch 1 2 3 4; worker run wc -l {} ::: 1 2 3 4 missing")
        .expect(1);

    let printed = user.worker("jobs").expect(0).stdout;

    // The name, the age and the directory differ.
    let constant_words = |table: &str| {
        let mut lines = table.lines().map(str::split_whitespace);
        let header: Vec<_> = lines.next().unwrap().collect();
        let row: Vec<_> = lines.next().unwrap().collect();
        [&header[..], &row[2..7], &row[8..]].concat().join(" ")
    };
    assert_eq!(constant_words(&printed), constant_words(shown));
}
