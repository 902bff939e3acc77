use super::{User, outputs};
use crate::env::{self, Terminal};
use rustix::process::Signal;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;
use std::thread;

/// Runs `test` for a worker in the run's process, and for one under `-S`.
pub fn here_and_on_a_host(test: impl Fn(&User, &str) + Sync) {
    thread::scope(|scope| {
        for options in ["", "-S :"] {
            let test = &test;
            scope.spawn(move || test(&User::new(), options));
        }
    });
}

fn start(user: &User, options: &str, script: &str, inputs: &[&str]) -> env::Running {
    let mut command = user.command(&format!("run --backoff 1ms {options} sh -c"));
    // A run stops only in a group that a shell could continue.
    command.args([script, ":::"]).args(inputs).process_group(0);
    env::spawn(command)
}

#[test]
fn whole_lines_are_printed_while_the_task_runs() {
    here_and_on_a_host(|user, options| {
        let script =
            "printf 'one\\ntw'; echo note >&2; until [ -e go ]; do sleep 0.02; done; echo o # $0";
        let mut run = start(user, &format!("--lb {options}"), script, &["a"]);
        assert_eq!(run.line(), "one");
        run.message("note");
        user.write("go", "");
        assert_eq!(run.ended().expect(0).stdout, "one\ntwo\n");
    });
}

#[test]
#[ignore = "slow"]
fn live_output_includes_failed_attempts() {
    here_and_on_a_host(|user, options| {
        let script = "printf \"try $TASK_ATTEMPT\"; [ $TASK_ATTEMPT = 2 ] && echo";
        let ended = start(user, &format!("--ungroup {options}"), script, &["a"]).ended();
        let ended = ended.expect(0).says("1 input succeeded only after a retry");
        assert_eq!(ended.stdout, "try 1\ntry 2\n");
    });
}

#[test]
fn under_keep_order_the_oldest_task_is_live() {
    here_and_on_a_host(|user, options| {
        let script =
            "echo begin $0; echo $0 >> ran; until [ -e $0 ]; do sleep 0.02; done; echo end $0";
        let mut run = start(
            user,
            &format!("-k -j 3 --line-buffer {options}"),
            script,
            &["a", "b", "c"],
        );
        user.wait_until_ran("a b c");
        user.write("c", "");
        assert_eq!(run.line(), "begin a");
        user.write("a", "");
        assert_eq!([run.line(), run.line()], ["end a", "begin b"]);
        user.write("b", "");
        assert_eq!(run.ended().expect(0).stdout, outputs("a b c"));
    });
}

#[test]
fn one_slot_on_a_terminal_is_live() {
    here_and_on_a_host(|user, options| {
        let terminal = Terminal::run(&user.script(&format!("-j 1 {options}"), "::: slow"), 80, 24);
        terminal.shows("begin slow");
        user.write("go", "");
        let (code, screen) = terminal.ended();
        assert!(code == 0 && screen.contains(&outputs("slow")), "{screen}");
    });
}

#[test]
#[ignore = "slow"]
fn an_endless_line_needs_little_memory() {
    let user = User::new();
    let mut inner = user.command("run --lb --tag sh -c");
    inner.args(["head -c 200000000 /dev/zero # $0", ":::", "a"]);
    let command = user.wrapped(&["sh", "-c", r#"exec "$@" > /dev/null"#, "sh"], &inner);
    let (ended, peak_kib) = env::spawn(command).ended_with_peak();
    ended.expect(0);
    assert!(peak_kib < 80_000, "{peak_kib} KiB");
}

#[test]
#[ignore = "slow"]
fn a_tag_precedes_each_line_and_stays_text() {
    here_and_on_a_host(|user, options| {
        let script = "printf 'x\\ny'; echo z >&2 # $0";
        let run = start(
            user,
            &format!("-k --tag {options}"),
            script,
            &["a", "b\x1b[2J\n"],
        );
        let ended = run.ended().expect(0).says("a\tz\n");
        let hostile = r"b\x1b[2J\n";
        assert_eq!(
            ended.stdout,
            format!("a\tx\na\ty\n{hostile}\tx\n{hostile}\ty\n")
        );
        let line =
            format!("run -k --tagstring {{#}}:{{1/.}}-{{2}} {options} echo ::: d/a.txt ::: x y");
        let expected = "1:a-x\td/a.txt x\n2:a-y\td/a.txt y\n";
        assert_eq!(user.worker(&line).expect(0).stdout, expected);
        let tagged = user.worker(&format!("run --tag {options} echo ::: it's ::: x"));
        assert_eq!(tagged.expect(0).stdout, "it's x\tit's x\n");
    });
}

#[test]
fn only_the_open_line_of_a_failed_task_is_completed() {
    here_and_on_a_host(|user, options| {
        let script = "printf $0; [ $0 != bad ]";
        let run = start(
            user,
            &format!("-k --retries 0 {options}"),
            script,
            &["bad", "a", "b\\n"],
        );
        assert_eq!(run.ended().expect(1).stdout, "bad\nab\n");
    });
}

#[test]
#[ignore = "slow"]
fn a_reader_that_has_seen_enough_gets_one_line() {
    here_and_on_a_host(|user, options| {
        let mut command = user.command(&format!("run {options} sh -c"));
        command.args([
            "until [ -e go ]; do sleep 0.02; done; echo $0",
            ":::",
            "a",
            "b",
        ]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut run = env::launch(&mut command);
        drop(run.stdout.take());
        env::wait_for("the list", || user.jobs().pop()?["sent"].as_u64());
        user.write("go", "");
        let ended = run.wait_with_output().unwrap();
        let line = format!(
            "note: stdout was closed; to continue: worker run --resume {}\n",
            user.latest_name()
        );
        assert_eq!(
            (ended.status.code(), String::from_utf8_lossy(&ended.stderr)),
            (Some(74), line.into())
        );
    });
}

#[test]
#[ignore = "real time"]
fn ctrl_z_suspends_the_commands_and_their_timeout() {
    here_and_on_a_host(|user, options| {
        // Without the subshell, dash uses vfork, and never shows as stopped if its child stops before exec.
        let script = "echo $$ >> ran; until [ -e go ]; do (sleep 0.02); done # $0";
        let options = format!("--timeout 4s --retries 0 --heartbeat 1s {options}");
        let run = start(user, &options, script, &["a"]);
        let pid = env::wait_for("the task", || user.ran().parse::<u32>().ok());
        let is_stopped = |pid: u32| {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
            status.contains("T (stopped)").then_some(())
        };
        run.signal(Signal::TSTP);
        env::wait_for("the run", || is_stopped(run.id()));
        env::wait_for("the command", || is_stopped(pid));
        // This outlasts the timeout, and the heartbeats that the broker waits for.
        thread::sleep(std::time::Duration::from_secs(5));
        user.write("go", "");
        run.signal(Signal::CONT);
        run.ended().expect(0);
        assert_eq!(user.ran(), pid.to_string());
    });
}

#[test]
#[ignore = "real time"]
fn waiting_for_a_slow_reader_does_not_count_toward_the_timeout() {
    let user = User::new();
    let inner = user.command("run --lb --retries 0 --timeout 3s seq ::: 200000");
    let reader = ["sh", "-c", r#""$@" | (read -r _; sleep 4; wc -l)"#, "sh"];
    let ended = env::spawn(user.wrapped(&reader, &inner)).ended();
    assert_eq!(ended.says("1 done").stdout, "199999\n");
}
