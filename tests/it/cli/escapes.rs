//! Terminal escape sequences in bodies, headers, names and arguments are neutralised in text
//! output, in JSON and next to progress bars.

#[cfg(target_os = "linux")]
use crate::env::fake::{Step, fake_broker, short};
use crate::env::{self, Admin, Ended, command, spawn};
use serde_json::Value;
#[cfg(target_os = "linux")]
use std::{io::Read as _, process::Command};

/// Clears the screen, sets the window title, rings the bell, selects red with a C1 control, and
/// switches to right-to-left text.
const ESCAPES: &str = "\x1b[2J\x1b]0;owned\x07\u{9b}31m\u{202e}gpj.\r";
/// The escaped form of the start of [`ESCAPES`].
const ESCAPED: &str = r"\x1b[2J\x1b]0;owned\x07\u{9b}31m\u{202e}gpj";

#[track_caller]
fn assert_harmless(ended: &Ended) {
    for text in [&ended.stdout, &ended.stderr] {
        let harmful = |c: char| (c.is_control() && c != '\n') || c == '\u{202e}';
        assert!(!text.contains(harmful), "{ended}\n{text:?}");
    }
}

#[test]
fn bodies_headers_and_names_are_escaped() {
    let broker = env::shared();
    let admin = Admin::new(broker, "escapes");
    let header = format!("name={ESCAPES}");
    for format in ["text", "json"] {
        let arguments = [
            "--log-format",
            format,
            "--id",
            ESCAPES,
            "-H",
            &header,
            ESCAPES,
        ];
        let sent = env::new_task(broker, &admin.queue, &arguments).expect(0);
        assert_harmless(&sent);
        if format == "text" {
            assert!(sent.stdout.contains(ESCAPED), "{sent}");
        } else {
            // JSON escaping preserves the exact value.
            let events = sent.events("sent");
            assert_eq!(events[0]["body"], ESCAPES);
            assert_eq!(events[0]["id"], ESCAPES);
        }
    }
    admin.publish(&[ESCAPES]);
    for format in ["text", "json"] {
        let mut worker = env::on("worker", &broker.url, &admin.queue);
        worker.args(["--log-format", format]);
        worker.args(["-vv", "--max-tasks", "1", "--on-failure", "dead-letter"]);
        worker.args(["--", "sh", "-c", "printf '\\033[2J' >&2; exit 1"]);
        let ended = spawn(worker).ended().expect(1);
        // A command's own output is passed through unchanged.
        let ours = ended.stderr.replacen("\x1b[2J", "", 1);
        assert!(!ours.contains('\x1b'), "{ended}");
        assert!(
            !ended
                .stdout
                .contains(['\x1b', '\u{9b}', '\u{202e}', '\x07']),
            "{ended}"
        );
    }
    for format in ["text", "json"] {
        let mut list = env::on("worker", &broker.url, &admin.queue);
        list.args(["dead", "list", "--log-format", format]);
        let listed = spawn(list).ended().expect(0);
        assert_harmless(&listed);
        if format == "json" {
            let stderrs: Vec<Value> = listed.events("dead_letter").into_iter().collect();
            assert!(
                stderrs
                    .iter()
                    .any(|letter| letter["task_stderr"] == "\x1b[2J")
            );
        }
    }
}

#[test]
#[ignore = "needs jq"]
fn the_error_text_of_a_persistent_command_is_escaped() {
    let broker = env::shared();
    let admin = Admin::new(broker, "escapes");
    admin.declare();
    admin.publish(&[&format!("{ESCAPES}\n [x] Done")]);
    let mut worker = env::on("worker", &broker.url, &admin.queue);
    worker.args(["--max-tasks=1", "--retries=0", "--json-lines", "--"]);
    worker.args(["jq", "-c", "--unbuffered", "{id, error: .body}"]);
    let mut summary = env::on("worker", &broker.url, &admin.queue);
    summary.arg("dead");
    for (command, code) in [(worker, 1), (summary, 0)] {
        let ended = spawn(command).ended().expect(code);
        assert_harmless(&ended);
        assert!(ended.stdout.contains("refused it"), "{ended}");
        assert!(!ended.stdout.contains("\n [x] Done"), "{ended}");
    }
}

#[test]
fn invalid_arguments_are_escaped() {
    let broker = env::shared();
    let url = format!("amqp://{ESCAPES}@localhost:1/{ESCAPES}");
    for (arguments, code) in [
        (&["-q", "x", "--no-declare", "--queue-type", ESCAPES][..], 2),
        (&["--heartbeat", ESCAPES], 2),
        (&[&format!("--{ESCAPES}")], 2),
        (&["-u", ESCAPES], 78),
        (&["-u", &url, "--retry-for", "0s"], 69),
        (&["--password-file", ESCAPES], 78),
        (&["-u", &broker.url, "-q", ESCAPES, "--no-declare"], -1),
    ] {
        for name in ["new_task", "worker"] {
            let mut command = command(name);
            command.args(arguments);
            let ended = spawn(command).ended();
            assert_harmless(&ended);
            if code >= 0 {
                ended.expect(code);
            }
        }
    }
    let mut file = command("new_task");
    file.args(["--body-file", ESCAPES]);
    assert_harmless(&spawn(file).ended().expect(74));
    let mut program = command("worker");
    program.args(["--", ESCAPES]);
    assert_harmless(&spawn(program).ended().expect(78));
}

/// Runs a command in a pseudo-terminal and returns its exit code and output.
#[cfg(target_os = "linux")]
fn on_a_terminal(command: &Command) -> (u32, String) {
    let (terminal, mut child) = env::in_terminal(command, 120, 24);
    let mut written = Vec::new();
    // On Linux, reading a closed pseudo-terminal returns an error instead of EOF.
    let _ = { terminal.try_clone_reader().unwrap() }.read_to_end(&mut written);
    let code = child.wait().unwrap().exit_code();
    (code, String::from_utf8_lossy(&written).into_owned())
}

/// Checks only for the injected sequences, because the progress bar emits escapes of its own.
#[track_caller]
#[cfg(target_os = "linux")]
fn assert_no_escapes(written: &str) {
    assert!(written.matches(&ESCAPED[..20]).count() >= 2, "{written:?}");
    for harmful in ["\x1b[2J\x1b]", "\x1b]0", "\x07", "\u{9b}", "\u{202e}"] {
        assert!(!written.contains(harmful), "{harmful:?}\n{written:?}");
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "real time"]
fn text_beside_the_worker_progress_bar_is_escaped() {
    let broker = env::shared();
    let admin = Admin::new(broker, "escapes");
    admin.declare();
    let mut worker = env::on("worker", &broker.url, &admin.queue);
    worker.args(["-j", "2", "--dot", "700ms", "--max-tasks", "1"]);
    // A worker that stalls for the length of the task draws no bar.
    let written = env::with_set_up("a run that draws a bar", || {
        admin.publish(&[ESCAPES]);
        let (code, written) = on_a_terminal(&worker);
        assert_eq!(code, 0, "{written}");
        written.contains("==>").then_some(written)
    });
    assert_no_escapes(&written);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "real time"]
fn text_beside_the_sender_progress_bar_is_escaped() {
    // The bar shows the broker's reason for blocking the connection.
    let url = fake_broker(Step::Confirm, |peer| {
        peer.reply(0, [10, 60], &short(ESCAPES.as_bytes()))?;
        peer.silence()
    });
    let file = env::Scratch::file("records", "1\n2\n3\n");
    let mut new_task = command("new_task");
    new_task.args(["-u", &url, "--file", file.as_str()]);
    new_task.args(["--confirm-timeout", "1s", "--retry-for", "0s"]);
    let (code, written) = on_a_terminal(&new_task);
    assert_eq!(code, 75, "{written}");
    assert!(written.contains("sent 3"), "no bar was drawn\n{written}");
    assert_no_escapes(&written);
}
