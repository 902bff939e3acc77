//! What the log of a job says if nobody watches it: progress, and losses or changes of its data.

use super::User;
use crate::env::{self, Broker, Ended};
use std::time::Duration;

/// Runs `script`, in which `finish FILE` lets the commands end once FILE has a line of progress.
fn run_for_a_minute(user: &User, script: &str) -> Ended {
    let finish = r#"finish() { until grep -q 'so far' "$1"; do sleep 0.2; done; touch "go-$1"; }"#;
    let script = format!("{finish}; {script}");
    let command = user.wrapped(&["bash", "-c", &script], &user.command(""));
    env::spawn(command).ended_within(Duration::from_secs(150))
}

fn read(user: &User, name: &str) -> String {
    std::fs::read_to_string(user.path(name)).unwrap()
}

#[test]
#[ignore = "slow"]
fn progress_prints_a_plain_line_each_minute() {
    let user = User::new();
    let script = r#"
        hold() { echo "until [ -e go-$1 ]; do sleep 0.2; done; : {}"; }
        "$0" run -j 2 "$(hold still)" ::: 1 2> plain &
        "$0" run -j 2 --will-cite "$(hold still)" ::: 1 2> cite &
        "$0" run -j 2 --bar --quiet "$(hold still)" ::: 1 2> quiet &
        "$0" run -j 2 --bar "$(hold still)" ::: 1 2 3 2> still & finish still &
        "$0" run -j 1 --progress --retries 0 \
            "case {} in bad) exit 1 ;; open) printf 'no newline' ;; *) $(hold shared); echo last ;; esac" \
            ::: bad open slow > shared 2>&1 & finish shared &
        "$0" run -j 2 --eta --rate 1/7s true ::: $(seq 99) 2> rated & rated=$!
        finish rated; kill $rated; wait"#;
    run_for_a_minute(&user, script).expect(0);

    let progress = |name| {
        let log = read(&user, name);
        assert!(
            !log.contains(|c: char| c.is_control() && c != '\n'),
            "{log}"
        );
        let lines: Vec<_> = log.lines().filter(|line| line.contains("so far")).collect();
        lines.join("\n")
    };
    for name in ["plain", "cite", "quiet"] {
        assert_eq!(progress(name), "");
    }
    for (name, text) in [
        ("still", ": 0 done, 0 failed, 2 running, 1 left, 1m"),
        ("still", "; the oldest command has run for "),
        ("shared", ": 1 done, 1 failed, 1 running, 0 left, 1m"),
        ("rated", " to go"),
        ("rated", "; waiting for --rate"),
    ] {
        assert!(progress(name).contains(text), "{}", read(&user, name));
    }
    let shared = read(&user, "shared");
    assert!(shared.contains("no newline\njob "), "{shared}");
}

#[test]
#[ignore = "slow"]
fn progress_comes_while_the_broker_is_down() {
    let broker = Broker::private("", "");
    let mut user = User::new();
    user.url.clone_from(&broker.url);

    std::thread::scope(|scope| {
        let script = r#""$0" run --progress 'touch began; until [ -e go ]; do sleep 0.2; done; : {}' ::: a 2> log"#;
        let run = scope.spawn(|| run_for_a_minute(&user, script));
        env::wait_for("the command", || user.path("began").exists().then_some(()));
        broker.ctl(&["stop_app"]);

        let mut wait = std::process::Command::new("sh");
        wait.args(["-c", "until grep -q 'so far' log; do sleep 0.2; done"]);
        wait.current_dir(user.path(""));
        env::spawn(wait).ended_within(Duration::from_secs(90));
        broker.ctl(&["start_app"]);
        user.write("go", "");
        run.join().unwrap().expect(0);
    });
    let log = read(&user, "log");
    assert!(log.contains("so far; cannot count the inputs: "), "{log}");
}

/// Runs half of a job into a log, applies `between` to that log, and runs the rest with these `variables`.
fn log_of_continued_job(between: &str, variables: &str) -> String {
    let user = User::new();
    let line = format!(
        "run --resume -q {} -j 1 $limit echo result ::: 1 2 3 4 >> log 2>&1",
        env::unique("requeued")
    );
    let script = format!(
        "limit='--max-tasks 2'; worker {line}; {between}; limit=; {variables} worker {line}"
    );
    user.bash(&format!("{script}; echo exit code $? >> log"))
        .expect(0);
    read(&user, "log")
}

#[test]
fn a_requeue_that_has_emptied_the_output_is_reported() {
    let requeued = "SLURM_RESTART_COUNT=1";
    for (between, variables, is_reported) in [
        (": > log", requeued, true),
        ("seq 1000 > log", requeued, true),
        ("seq 1000 >> log", requeued, false),
        // Log rotation.
        (": > log", "", false),
    ] {
        let log = log_of_continued_job(between, variables);
        let advice = "give sbatch --open-mode=append; nothing has run\nexit code 1";
        assert_eq!(log.contains(advice), is_reported, "{between}: {log}");
        assert_eq!(
            log.contains("exit code 0"),
            !is_reported,
            "{between}: {log}"
        );
    }
}

#[test]
fn a_requeued_script_may_have_sorted_its_results() {
    let user = User::new();
    let line = format!("worker run --resume -q {} -k echo", env::unique("sorted"));
    let script = format!(
        "{line} ::: b a >> out; sort -o out out; SLURM_RESTART_COUNT=1 {line} ::: b a c >> out"
    );

    let ended = user.bash(&script).expect(0);
    assert!(!ended.stderr.contains("warning"), "{ended}");
    assert_eq!(read(&user, "out"), "a\nb\nc\n");
}

#[test]
fn a_group_that_loses_carriage_returns_warns_once() {
    let user = User::new();
    for (list, options, warnings) in [
        (r"a\r\nb\r\nc\r\n", "--keep-empty", 1),
        (r"a\nb\nc\n", "--keep-empty", 0),
        (r"a\r\nb\r\nc\r\n", "", 0),
    ] {
        let line = format!("printf '{list}' | worker run -k -n 2 --stdin {options} cat");
        let ended = user.bash(&line).expect(0);
        assert_eq!(ended.stdout, "a\nb\nc\n");
        assert_eq!(ended.stderr.matches("(CR)").count(), warnings, "{ended}");
    }
}

#[test]
fn the_advice_to_continue_says_that_failed_inputs_lose_their_order() {
    let user = User::new();
    for (options, is_said) in [("-k", true), ("-k --quiet", true), ("", false)] {
        let ended = user
            .start(&format!("--retries 0 {options}"), "bad a")
            .ended();
        assert_eq!(ended.stderr.contains("out of order"), is_said, "{ended}");

        let status = user.worker("status --job last");
        assert_eq!(status.stderr.contains("out of order"), is_said, "{status}");
    }
}

#[test]
fn csv_values_keep_their_outer_spaces_only_in_quotes() {
    let user = User::new();
    user.write("rows.csv", "id,text\n1, a \n2,\" b \"\n");
    user.write("rows.tsv", "1\t c \n");

    let rows = user.worker("run -k --csv rows.csv printf [%s] {text}");
    assert_eq!(rows.expect(0).stdout.trim_end(), "[a][ b ]");
    let lines = user.worker(r"run --file rows.tsv --colsep \t printf [%s] {2}");
    assert_eq!(lines.expect(0).stdout.trim_end(), "[ c ]");
}

#[test]
fn json_in_a_command_with_named_fields_arrives_whole() {
    let user = User::new();
    user.write("list", "{\"n\": 1}\n");
    for (json, printed) in [
        (r#"{"a":{"b":"{n}"}}"#, r#"{"a":{"b":"1"}}"#),
        (r#"{"a":{n},"b":{"c":2}}"#, r#"{"a":1,"b":{"c":2}}"#),
        (r#"{{"a":{{"b":{n}}}}}"#, r#"{"a":{"b":1}}"#),
        ("{a:{b:{n}}}", "{a:{b:1}}"),
    ] {
        let ended = user.worker(&format!("run --fields --file list printf %s {json}"));
        assert_eq!(ended.expect(0).stdout.trim_end(), printed);
    }
}

#[test]
#[ignore = "starts a broker"]
fn inputs_that_a_length_limit_has_removed_get_that_cause() {
    let broker = Broker::private("", "");
    let name = env::unique("limited");
    broker.set_policy(&name, &format!("^{name}$"), r#"{"max-length": 2}"#);
    let mut user = User::new();
    user.url.clone_from(&broker.url);

    let ended = user.bash(&format!(
        "seq 500 | worker run -q {name} -j 1 'sleep 0.1; : {{}}'"
    ));
    broker.clear_policy(&name);
    ended
        .expect(1)
        .says("gone without a record")
        .says("the broker may limit the length of its queues");

    let dropped = user.worker("run --retries 0 --on-failure drop false ::: a");
    assert!(!dropped.stderr.contains("length"), "{dropped}");
}
