//! `--json-lines`.

use super::run_quietly;
use crate::env::{self, Admin, Scratch, send_and_wait, words, worker_with};

/// Runs the manual's example in `language`, with the command line that precedes it.
fn check_example(language: &str) {
    let page = std::fs::read_to_string(env::root().join("docs/reference/commands.md")).unwrap();
    let (before, after) = page.split_once(&format!("`\n\n```{language}\n")).unwrap();
    let source = Scratch::file("example", after.split("```").next().unwrap());
    let (_, command) = before.rsplit_once("`worker --json-lines -- ").unwrap();
    let mut command: Vec<&str> = command.split(' ').collect();
    env::require_program(command[0]);
    *command.last_mut().unwrap() = source.as_str();
    let broker = env::shared();
    let admin = Admin::new(broker, "json-example");
    let options = ["--json-lines", "--retries", "0"];
    let worker = worker_with(broker, &admin.queue, &options, &words(&command));
    let list = Scratch::file("list", b"a \"b\"\0\xff\0c\nd\xe2\x80\xa8e\0");
    let ended = send_and_wait(broker, &admin.queue, &["-k", "-0f", list.as_str()]).ended();
    assert_eq!(
        ended.expect(1).says("COMMAND refused it").stdout,
        "A \"B\"\nC\nD\u{2028}E\n"
    );
    worker.stopped().expect(0);
}

#[test]
fn a_shell_loop_replies_with_an_output_or_an_error() {
    let script = r#"while read -r request; do
        id=$(echo "$request" | grep -o '"id":[^,}]*')
        case $request in
        *'"body":"bad"'*) echo "{$id, \"error\": \"no such film\"}" ;;
        *) echo "{$id, \"output\": \"fine;\"}" ;;
        esac
    done"#;

    let (ended, dead) = run_quietly(&["a", "bad", "c"], &["--json-lines"], &["sh", "-c", script]);
    assert_eq!(ended.expect(1).stdout.matches("fine;").count(), 2);
    assert_eq!(dead, [["bad", "COMMAND refused it: no such film"]]);
}

#[test]
fn an_output_that_is_no_string_gets_a_line_of_its_own() {
    let mut shell = env::Shell::new();
    env::replay(
        &mut shell,
        r#"
$ reply='while read -r request; do echo "$request" | sed -E "s/\"body\":\"([^\"]*)\"/\"output\":\1/"; done'
$ worker run -k --json-lines sh -c "$reply" ::: 1 2 null '[3]' true | tr '\n' /; echo
1/2/[3]/true/
"#,
    );
    shell.delete_jobs();
}

#[test]
#[ignore = "needs Python"]
fn the_python_example_works() {
    check_example("python");
}

#[test]
#[ignore = "needs Node.js"]
fn the_node_example_works() {
    check_example("js");
}

#[test]
#[ignore = "needs jq"]
fn the_jq_example_works() {
    check_example("jq");
}

#[test]
#[ignore = "needs Python"]
fn the_recipe_for_a_leaking_program_restarts_it_and_fails_no_task() {
    let page = std::fs::read_to_string(env::root().join("docs/reference/commands.md")).unwrap();
    let (_, after) = page.split_once("leaky.py 100`\n\n```python\n").unwrap();
    let source = Scratch::file("leaky", after.split("```").next().unwrap());
    let script = "echo loading >&2; exec python3 \"$0\" 2";
    let (ended, _) = run_quietly(
        &["a", "b", "c", "d", "e"],
        &["--json-lines", "--fail"],
        &["sh", "-c", script, source.as_str()],
    );
    assert_eq!(ended.stderr, "loading\n".repeat(3));
    assert_eq!(ended.expect(0).stdout, "A\nB\nC\nD\nE\n");
}

#[test]
#[ignore = "needs Python"]
fn other_lines_are_log_output_and_complete_nothing() {
    let program = "import json, sys
print('model loaded')
reply = ''
for line in sys.stdin:
    task = json.loads(line)
    print(line + reply)
    if task['body'] == 'bad': print('Fatal'); sys.exit(1)
    reply = json.dumps({'id': task['id'], 'output': task['body'] + '\\n'})
    print(reply)
print('goodbye')";
    let (ended, dead) = run_quietly(
        &["1", "2", "bad", "3"],
        &["--json-lines"],
        &["python3", "-uc", program],
    );
    assert_eq!(dead, [["bad", "exit code 1"]]);
    let ended = ended.expect(1).says("model loaded").says("goodbye");
    assert_eq!(ended.stdout, "1\n2\n3\n");
}

#[test]
#[ignore = "needs Python"]
fn a_request_has_headers_binary_bodies_and_a_new_id_per_attempt() {
    let broker = env::shared();
    let admin = Admin::new(broker, "json-request");
    let program = "import json, sys
ids = set()
for line in sys.stdin:
    task = json.loads(line)
    id = task.pop('id'); ids.add(id)
    print(json.dumps({'id': id, 'output': [len(ids), task], 'error': 'again' if task['attempt'] == 1 else None}))";
    let options = ["--json-lines", "--backoff", "1ms"];
    let _worker = worker_with(
        broker,
        &admin.queue,
        &options,
        &words(&["python3", "-uc", program]),
    );
    let body = Scratch::file("body", b"\xff");
    let ended = send_and_wait(
        broker,
        &admin.queue,
        &["-H", "kind=x", "--body-file", body.as_str()],
    )
    .ended();
    let expected = r#"[2, {"body_base64": "/w==", "attempt": 2, "headers": {"kind": "x"}}]"#;
    assert_eq!(ended.expect(0).stdout.trim_end(), expected);
}

#[test]
#[ignore = "slow"]
fn a_stalled_program_shows_its_stderr_once_with_several_slots() {
    let (broker, gate) = (env::shared(), env::Gate::new());
    let admin = Admin::new(broker, "json-stalled");
    let script = "read -r request; echo 'no such field' >&2; exec \"$@\"";
    let command = [
        &words(&["sh", "-c", script, "sh"])[..],
        &gate.before("exit 1"),
    ]
    .concat();
    let options = ["--json-lines", "-j", "2", "--retries", "0"];
    let mut worker = worker_with(broker, &admin.queue, &options, &command);
    admin.publish(&["a"]);
    worker.message("no such field");
    gate.open();
    worker.event("dead_lettered");
    let ended = worker.stopped().expect(0);
    let shown = ended.stderr.lines().filter(|line| *line == "no such field");
    assert_eq!(shown.count(), 1, "{ended}");
}
