//! The interface that scripts rely on: stdout, exit codes, JSON events, metrics, and the arguments, stdin and environment
//! of commands. A line of these transcripts changes only together with the manual and the changelog.

use crate::env::{Shell, replay};

/// `await COMMAND…` polls until COMMAND succeeds.
const AWAIT: &str = r#"await() { until "$@" >/dev/null 2>&1; do sleep 0.05; done; }"#;

fn check(transcript: &str) {
    let mut shell = Shell::new();
    shell.run(AWAIT);
    replay(&mut shell, transcript);
}

#[test]
fn stdout_lines() {
    check(include_str!("stdout.txt"));
}

#[test]
fn json_events() {
    check(include_str!("events.txt"));
}

#[test]
fn results() {
    check(include_str!("results.txt"));
}

#[test]
fn metric_series() {
    check(include_str!("metrics.txt"));
}

#[test]
fn command_environment() {
    check(include_str!("commands.txt"));
}

#[test]
fn jobs_and_output_files() {
    let mut shell = Shell::new();
    shell.run(AWAIT);
    replay(&mut shell, include_str!("jobs.txt"));
    shell.delete_jobs();
}
