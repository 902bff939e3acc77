//! The guide's pages for one machine, pasted in their order into the shell of a new user.

use crate::env::{self, Ended, Shell};
use crate::private_broker::owner::Owner;
use std::fs;
use std::process::Command;
use std::time::Duration;

const FIRST_JOB: &str = include_str!("../../../docs/guide/first-job.md");
const FAILURES: &str = include_str!("../../../docs/guide/failures.md");
const QUEUES: &str = include_str!("../../../docs/guide/queues.md");
const FROM_PARALLEL: &str = include_str!("../../../docs/guide/from-parallel.md");

/// The one command that the guide shows failing.
const FAILING: &str = "worker run --resume -q census --retries 1 wc -l ::: data/*.csv >> counts";

/// Runs a batch script or the command of `--wrap` at once.
pub const SBATCH: &str = r#"sbatch() { if [ $# = 1 ]; then sh "$1"; else sh -c "${!#}"; fi; }
"#;

/// A page starts the private broker, on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(180);

/// The lines of a page that are typed, and those that it shows as their output.
pub fn transcript(page: &str) -> (Vec<&str>, Vec<&str>) {
    let (mut typed, mut shown) = (Vec::new(), Vec::new());
    for block in page.split("```").skip(1).step_by(2) {
        match block.split_once('\n').unwrap() {
            ("sh", lines) => typed.extend(lines.lines()),
            ("console", lines) => {
                typed.extend(lines.lines().filter_map(|line| line.strip_prefix("$ ")));
                shown.extend(lines.lines().filter(|line| !line.starts_with(['$', '…'])));
            }
            // A line of a crontab begins with five fields.
            (_, line) if line.starts_with('*') => {
                typed.extend(line.trim_end().splitn(6, ' ').last());
            }
            _ => {}
        }
    }
    (typed, shown)
}

/// `line` without what differs from one run to the next: IDs, times, the host's name and the widths of columns.
fn constant_part(line: &str) -> String {
    let mut words: Vec<&str> = line.split_whitespace().collect();
    if words.first() == Some(&"hosts:") {
        words.truncate(1);
    }
    let is_time = |it: &str| {
        it.starts_with(char::is_numeric) && it.trim_end_matches(';').ends_with(['s', 'h'])
    };
    let is_batch = |it: &str| it.len() == 12 && it.chars().all(|c| c.is_ascii_hexdigit());
    let is_job = |it: &str| it.starts_with("gzip-") || it.starts_with("wc-");
    words.retain(|word| !is_job(word) && !is_time(word) && !is_batch(word));
    words.join(" ")
}

fn paste(owner: &Owner, script: &str) -> Ended {
    let path = format!("PATH={}:$PATH", env::bin_dir().display());
    let script = format!("exec 2>&1; set -euo pipefail; {path}\n{SBATCH}{script}");
    let mut bash = Command::new("bash");
    bash.args(["-c", &script]).env_remove("TASK_QUEUE");
    bash.env("LC_ALL", "C");
    env::spawn(owner.adopt(bash))
        .ended_within(DEADLINE)
        .expect(0)
}

/// Runs the commands of `page`, all of which but [`FAILING`] must succeed and print what the page shows.
fn follow(owner: &Owner, page: &str) {
    let (typed, shown) = transcript(page);
    let fails = format!("{FAILING} && exit 9 || [ $? = 1 ]");
    let ended = paste(owner, &typed.join("\n").replace(FAILING, &fails));
    let mut printed = ended.stdout.lines().map(constant_part);
    for line in shown {
        let expected = constant_part(line);
        assert!(printed.any(|it| it == expected), "{line}\n{ended}");
    }
}

#[test]
#[ignore = "starts a broker"]
fn one_job_goes_from_its_start_to_its_deletion() {
    let owner = Owner::new();
    follow(&owner, FIRST_JOB);
    follow(&owner, FAILURES);

    paste(
        &owner,
        "for n in 1 2 3; do zcat packed/part-$n.csv.gz | cmp - data/part-$n.csv; done",
    );
    let counts = paste(&owner, "cut -d ' ' -f 1 counts | sort");
    assert_eq!(counts.stdout, "1100\n2000\n3000\n4000\n5000\n");
    let record = fs::read_to_string(owner.path("job.csv")).unwrap();
    assert_eq!(record.lines().count(), 1 + 5 + 2, "{record}");

    // The guide has deleted the job, so its line starts over.
    let again = paste(&owner, FAILING);
    assert!(again.stdout.contains("census: 5 done, after"), "{again}");

    follow(&owner, QUEUES);
}

#[test]
fn the_line_for_cron_takes_each_file_once() {
    let cron = *transcript(FIRST_JOB).0.last().unwrap();
    let mut shell = Shell::new();
    let outputs = ["a", "b"].map(|name| {
        let arrival = format!("mkdir -p data; touch -d -5min data/{name}.csv");
        shell.run(&format!("{arrival}; {cron} 2>&1; cat arrivals.txt"))
    });
    shell.delete_jobs();
    assert_eq!(
        outputs.map(|it| it.stdout),
        ["0 data/a.csv\n", "0 data/a.csv\n0 data/b.csv\n"]
    );
}

#[test]
fn the_lines_of_gnu_parallel_run() {
    let mut shell = Shell::new();
    shell.run(r#"seq 20 > a.csv; seq 50 > "it's \$HOME; ok.csv""#);
    let output = shell.run(&transcript(FROM_PARALLEL).0.join("\n"));
    shell.delete_jobs();
    assert_eq!(output.code, 0, "{output:#?}");
    assert_eq!(shell.read("a.top3"), "20\n19\n18\n");
    assert_eq!(shell.read("it's $HOME; ok.top3"), "50\n49\n48\n");
    assert_eq!(shell.run("cat *.top10 | wc -l").stdout, "20\n");
}
