//! The table of `worker jobs`: its order, its running tasks, and its layout on a terminal.

use super::User;
use crate::env::{self, Admin, Terminal};
use serde_json::Value;

const HOLD: &str = "touch began$1; until [ -e go ]; do sleep 0.05; done";

fn await_two_commands(user: &User) {
    let have_begun = || {
        ["began1", "began2"]
            .iter()
            .all(|name| user.path(name).exists())
    };
    env::wait_for("two commands", || have_begun().then_some(()));
}

/// Returns the given `columns` of each row, counted from 0.
fn cells(table: &str, columns: &[usize]) -> Vec<String> {
    let pick = |row: &str| {
        let words: Vec<&str> = row.split_whitespace().collect();
        let picked: Vec<&str> = columns.iter().map(|at| words[*at]).collect();
        picked.join(" ")
    };
    table.lines().skip(1).map(pick).collect()
}

#[test]
fn what_needs_attention_comes_first() {
    let user = User::new();
    user.write("hold", HOLD);
    user.bash(
        "worker run --retries 0 false ::: a
         worker run --output {}.out 'echo 1 > {out}; : {}' ::: a
         worker run --output {}.out 'echo 2 > {out}; : {}' ::: a
         worker run -j 1 --max-tasks 1 echo ::: a b",
    )
    .expect(75);
    let running = env::spawn(user.command("run -j 2 sh hold ::: 1 2 3"));
    await_two_commands(&user);
    user.worker("run true ::: a b c").expect(0);

    let table = user.worker("jobs").expect(0).stdout;
    let events = user.jobs();
    user.write("go", "");
    running.ended().expect(0);

    // STATE, DONE, LEFT and RUNNING.
    let expected = [
        "failed 0 0 0",
        "outdated 0 0 0",
        "unfinished 1 1 0",
        "running 0 3 2",
        "done 3 0 0",
        "done 1 0 0",
    ];
    assert_eq!(cells(&table, &[2, 3, 4, 6]), expected, "{table}");

    // The events stay in the order of time.
    let running: Vec<&Value> = events.iter().map(|job| &job["running"]).collect();
    assert_eq!(running, [0, 0, 0, 0, 2, 0]);
}

#[test]
#[ignore = "starts a broker"]
fn a_queue_shows_its_running_tasks_even_in_a_pause() {
    let with_api = env::Broker::with_tls();
    let broker = with_api.plain();
    let mut user = User::new();
    user.url.clone_from(&broker.url);
    user.write("hold", HOLD);

    let admin = Admin::new(&broker, "busy");
    let queue = &admin.queue;
    env::new_task(&broker, queue, &["--each", "1", "2", "3"]).expect(0);
    let worker = env::spawn(user.command(&format!("-q {queue} -j 2 -- sh hold {{}}")));
    await_two_commands(&user);

    let [api, _] = broker.management_urls();
    let counts = || {
        let table = user.worker(&format!("jobs --management {api}")).expect(0);
        let rows = cells(&table.stdout, &[0, 4, 6]);
        let row = rows.iter().find_map(|row| row.strip_prefix(queue.as_str()));
        row.map(|row| row.trim().to_owned())
    };

    // A worker may start its first tasks before it listens for requests.
    let known = env::wait_for("the worker to listen", || {
        counts().filter(|counts| counts != "1+ ?")
    });
    assert_eq!(known, "3 2");

    user.worker(&format!("pause -q {queue}")).expect(0);
    assert_eq!(counts().as_deref(), Some("3 2"));

    user.write("go", "");
    worker.stopped().expect(0);
    assert_eq!(counts().as_deref(), Some("1 0"));
}

#[test]
fn a_small_terminal_shows_the_failed_job_with_its_directory_and_command() {
    let user = User::new();
    let long = "word ".repeat(30);
    user.bash(&format!(
        "mkdir videos; cd videos; worker run --retries 0 false {long} END ::: a
         for n in {{1..10}}; do worker run true ::: a & done; wait"
    ))
    .expect(0);
    let failed = user.jobs()[0]["name"].as_str().unwrap().to_owned();

    let screen = |arguments: &str| {
        let mut command = user.command(arguments);
        command.env("HOME", user.path("").canonicalize().unwrap());
        Terminal::run(&command, 80, 24).ended().1
    };

    let brief = screen("jobs");
    let lines: Vec<&str> = brief.lines().collect();
    assert!(lines[0].ends_with("RUNNING  DIRECTORY"), "{brief}");
    assert!(lines[1].starts_with(&failed), "{brief}");
    assert!(lines[1].ends_with("  ~/videos"), "{brief}");
    assert!(lines[2].starts_with("    false word word"), "{brief}");
    assert_eq!(brief.matches(" done ").count(), 8, "{brief}");
    assert!(brief.contains("2 more rows"), "{brief}");
    assert!(brief.contains(&format!("status --job {failed}")), "{brief}");
    assert!(!brief.contains("END"), "{brief}");

    let whole = screen(&format!("jobs --job {failed}"));
    assert!(whole.replace('\n', "").contains("END"), "{whole}");

    let piped = user.worker("jobs").expect(0).stdout;
    assert_eq!(piped.lines().count(), 12, "{piped}");
    assert!(piped.contains(" END"), "{piped}");
}

#[test]
fn a_refused_call_leaves_its_job_outdated_until_the_line_succeeds() {
    let user = User::new();
    let call = |value: &str, options: &str| {
        let line = format!("RATE={value} worker run --resume {options} 'echo $RATE {{}}' ::: a b");
        user.bash(&line)
    };
    let state = || user.jobs()[0]["state"].clone();
    call("1", "").expect(0);

    call("2", "--dry-run").expect(1);
    assert_eq!(state(), "done");

    call("2", "").expect(1).says("nothing has run");
    assert_eq!(state(), "outdated");

    call("1", "").expect(0);
    assert_eq!(state(), "done");

    call("2", "").expect(1);
    let repeated = call("2", "--changed run -k").expect(0);
    assert_eq!(repeated.stdout, "2 a\n2 b\n");
    assert_eq!(state(), "done");
}

#[test]
fn a_paused_job_is_pointed_out() {
    let user = User::new();
    user.write("hold", HOLD);
    let running = env::spawn(user.command("run -j 2 sh hold ::: 1 2 3"));
    await_two_commands(&user);
    let name = user.latest_name();

    user.worker(&format!("pause --job {name}")).expect(0);
    let paused = user.worker("jobs").expect(0);
    user.worker(&format!("resume --job {name}")).expect(0);
    let resumed = user.worker("jobs").expect(0);
    user.write("go", "");
    running.ended().expect(0);

    paused.says(&format!("job {name} is paused"));
    assert!(!resumed.stderr.contains("paused"), "{}", resumed.stderr);
}

#[test]
fn a_long_name_stands_whole_above_its_row() {
    let user = User::new();
    let name = format!("nightly-import-of-the-orders-{}", std::process::id());
    user.worker(&format!("run -q {name} true ::: a")).expect(0);
    user.worker("run true ::: a b").expect(0);

    let screen = Terminal::run(&user.command("jobs"), 80, 24).ended().1;
    let lines: Vec<&str> = screen.lines().collect();

    assert!(lines[0].ends_with("DIRECTORY"), "{screen}");
    assert!(lines[1].starts_with("true-"), "{screen}");
    assert_eq!(lines[2], name, "{screen}");
    assert_eq!(lines[3].find(" done "), lines[1].find(" done "), "{screen}");
    assert!(lines[3].ends_with("/work"), "{screen}");
}

#[test]
fn the_task_of_a_paused_worker_counts_after_the_run_has_stopped() {
    let user = User::new();
    user.write("hold", HOLD);
    let run = env::spawn(user.command("run -j 1 --grace 1ms sh hold ::: 1 2 3"));
    env::wait_for("a command", || user.path("began1").exists().then_some(()));
    let name = user.latest_name();
    let added = env::spawn(user.command(&format!("--job {name} -j 1")));
    await_two_commands(&user);

    user.worker(&format!("pause --job {name}")).expect(0);
    run.stopped().expect(75);
    let jobs = user.jobs();
    user.write("go", "");
    added.stopped();

    assert_eq!(jobs[0]["running"], 1, "{jobs:?}");
}
