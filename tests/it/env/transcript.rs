//! Replays a recorded shell session and compares the output.
//!
//! | line | meaning |
//! | --- | --- |
//! | `$ COMMAND` | a command to run |
//! | `[exit N]` | its exit code, if not 0 |
//! | empty, or `## TEXT` | ignored |
//! | any other | a line that must appear on stdout, in this order; `…` matches any text |
//!
//! A JSON object matches one that has at least its fields; the value `"<number>"` matches any number.
//! Additional lines are allowed. The queue is written as `task_queue`.

use super::Shell;
use serde_json::Value;

/// Runs every command of `transcript` in `shell`, and fails the test at the first difference.
pub fn replay(shell: &mut Shell, transcript: &str) {
    let transcript = format!("\n{transcript}");
    assert!(transcript.contains("\n$ "), "no command in {transcript}");
    for step in transcript.split("\n$ ").skip(1) {
        let mut lines = step.lines();
        let command = lines.next().unwrap();
        let output = shell.run(command);
        let stdout = output.stdout.replace(&shell.admin().queue, "task_queue");
        let context = format!("$ {command}\n{stdout}--- stderr\n{}", output.stderr);
        let mut printed = stdout.lines();
        let mut code = 0;
        for expected in lines.filter(|line| !line.is_empty() && !line.starts_with("## ")) {
            if let Some(number) = expected.strip_prefix("[exit ") {
                code = number.trim_end_matches(']').parse().unwrap();
            } else {
                let is_found = printed.any(|line| line_matches(expected, line));
                assert!(is_found, "missing or changed:\n{expected}\n{context}");
            }
        }
        assert_eq!(output.code, code, "exit code of\n{context}");
    }
}

fn line_matches(expected: &str, actual: &str) -> bool {
    match (serde_json::from_str(expected), serde_json::from_str(actual)) {
        (Ok(expected @ Value::Object(_)), Ok(actual)) => json_matches(&expected, &actual),
        _ => text_matches(expected, actual),
    }
}

fn json_matches(expected: &Value, actual: &Value) -> bool {
    match (expected, actual) {
        (Value::Object(expected), Value::Object(actual)) => expected.iter().all(|(name, value)| {
            let field = actual.get(name);
            field.is_some_and(|field| json_matches(value, field))
        }),
        (Value::String(expected), Value::Number(_)) => expected == "<number>",
        (Value::String(expected), Value::String(actual)) => text_matches(expected, actual),
        _ => expected == actual,
    }
}

fn text_matches(pattern: &str, text: &str) -> bool {
    let Some((prefix, pattern)) = pattern.split_once('…') else {
        return pattern == text;
    };
    let Some(text) = text.strip_prefix(prefix) else {
        return false;
    };
    let mut suffixes = (0..=text.len()).filter_map(|start| text.get(start..));
    suffixes.any(|suffix| text_matches(pattern, suffix))
}

#[test]
fn additions_match_but_removals_and_changes_do_not() {
    let expected = r#"{"event":"done","ms":"<number>"}"#;
    assert!(line_matches(expected, r#"{"event":"done","ms":1,"x":2}"#));
    assert!(!line_matches(expected, r#"{"event":"done"}"#));
    assert!(!line_matches(expected, r#"{"event":"done","ms":"1"}"#));
    assert!(!line_matches(expected, r#"{"event":"over","ms":1}"#));
    assert!(line_matches("on …, after …s", "on vm, after 2s"));
    assert!(!line_matches("on …, after …s", "on vm, after 2s!"));
}
