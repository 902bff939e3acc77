//! The guide's pages for one machine, run as they are printed.

use crate::env::{Shell, ShellOutput};

const FIRST_JOB: &str = include_str!("../../../docs/guide/first-job.md");
const FAILURES: &str = include_str!("../../../docs/guide/failures.md");
const MORNING_AFTER: &str = include_str!("../../../docs/guide/morning-after.md");
const FROM_PARALLEL: &str = include_str!("../../../docs/guide/from-parallel.md");

/// The test's shell has its own broker and queue.
const NOT_RUN: &str = "export AMQP_URL=";

/// The one command that the guide shows failing.
const FAILING: &str = "worker run --retries 1 wc -l ::: a.txt b.txt";

/// The commands of a page: its `sh` blocks, and the lines of its `console` blocks that have a prompt.
fn commands(page: &str) -> Vec<&str> {
    let mut all = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        match block.split_once('\n').unwrap() {
            ("sh", lines) => all.extend(lines.lines()),
            (_, lines) => all.extend(lines.lines().filter_map(|line| line.strip_prefix("$ "))),
        }
    }
    all.retain(|line| !line.starts_with(NOT_RUN));
    all
}

/// Runs the commands of `page`, all of which but [`FAILING`] must succeed.
fn run(shell: &mut Shell, page: &str) -> ShellOutput {
    let script = commands(page).join("\n");
    let script = script.replace(FAILING, &format!("{FAILING} && exit 9 || [ $? = 1 ]"));
    let output = shell.run(&format!("(set -euo pipefail\n{script}\nwait) 2>&1"));
    shell.delete_jobs();
    assert_eq!(output.code, 0, "{output:#?}");
    output
}

/// Asserts that the page shows each text, and that its commands have printed it.
fn assert_printed(page: &str, output: &ShellOutput, texts: &[&str]) {
    for text in texts {
        assert!(page.contains(text), "the page lacks {text}");
        assert!(output.stdout.contains(text), "{text}: {output:#?}");
    }
}

#[test]
fn the_first_job_compresses_and_counts() {
    let mut shell = Shell::new();
    let output = run(&mut shell, FIRST_JOB);
    let texts = [
        "sent 3, confirmed 3, failed 0\n",
        ": 3 done, after ",
        "\nffmpeg -y -i films/a.mov films/a.mp4\n",
        " [x] Received data/part-1.csv\n [x] Done\n",
        "stopped: 3 done\n",
        "1000 data/part-1.csv\n2000 data/part-2.csv\n3000 data/part-3.csv\n",
    ];
    assert_printed(FIRST_JOB, &output, &texts);
    assert_eq!(shell.read("data/part-2.csv.top"), "2000\n1999\n1998\n");
    assert_eq!(shell.run("gzip -t data/part-{1,2,3}.csv.gz").code, 0);
}

#[test]
fn a_failed_task_is_resumed() {
    let output = run(&mut Shell::new(), FAILURES);
    let texts = [
        "warning: input `b.txt` failed (attempt 1: exit code 1; retry in 1s)\n",
        ": 1 done, 1 failed, after ",
        "1 input: exit code 1: wc: b.txt: No such file or directory\n",
    ];
    assert_printed(FAILURES, &output, &texts);
    assert!(output.stdout.contains("\n1 b.txt\n"), "{output:#?}");
}

#[test]
fn the_morning_after_finds_the_failed_input() {
    let mut shell = Shell::new();
    shell.run(
        "TASK_QUEUE+=-night; touch clip-116.mov
         worker run -q $TASK_QUEUE --retries 0 --log-dir logs cat ::: clip-11{6,7}.mov",
    );
    let output = run(&mut shell, MORNING_AFTER);
    for text in [
        "sent 2, done 1, dead 1",
        "\ncat: clip-117.mov: No such file",
        "Deleted queue ",
    ] {
        assert!(output.stdout.contains(text), "{text}: {output:#?}");
    }
    assert_eq!(shell.read("redo"), "clip-117.mov\n");
    assert_eq!(shell.read("job.csv").lines().count(), 3);
}

#[test]
fn the_lines_of_gnu_parallel_run() {
    let mut shell = Shell::new();
    shell.run(r#"seq 20 > a.csv; seq 50 > "it's \$HOME; ok.csv""#);
    run(&mut shell, FROM_PARALLEL);
    assert_eq!(shell.read("a.top3"), "20\n19\n18\n");
    assert_eq!(shell.read("it's $HOME; ok.top3"), "50\n49\n48\n");
    assert_eq!(shell.run("cat *.top10 | wc -l").stdout, "20\n");
}
