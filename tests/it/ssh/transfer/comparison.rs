//! Random jobs run with and without `--transfer`. The results must be equal, unless the run says why they are not.

use super::differences::shell;
use crate::run::User;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

const FILES: &str =
    "mkdir -p in/d ref; echo one > in/a.txt; echo two > in/b.txt; echo three > in/d/list
    echo words > in/a.srt; echo table > ref/table; echo index > ref/table.idx
    for old in in/a.out in/b.out; do echo older > $old; done";

/// What a command may read, besides its input: neighbours, its older output, and base files.
const SOURCES: [&str; 6] = [
    "{.}.srt",
    "{.}.out",
    "ref/table",
    "ref/table.idx",
    "in/d/list",
    "absent",
];

const OPTIONS: [&str; 5] = [
    "--tf {.}.srt",
    "--tf {.}.out",
    "--basefile ref/table",
    "--basefile ref",
    "--basefile in",
];

/// The ways to write a result, after `cat FILES`.
const ENDINGS: [&str; 4] = [
    "> {out}",
    "| sort > {out}",
    "| tee {out}.copy > {out}",
    "| sort; echo {} > {out}",
];

/// Returns the exit code and the results of `call`, with what it has said.
fn results_of(call: &str) -> ((Option<i32>, String), String) {
    let script = format!("{FILES}; {call}; code=$?; grep -r . | sort; exit $code");
    let ended = shell(&User::new(), &script);
    ((ended.status.code(), ended.stdout), ended.stderr)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24,
        max_shrink_iters: 20,
        rng_seed: RngSeed::Fixed(110),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "slow"]
    fn a_job_has_the_results_of_a_local_run_or_says_why_not(
        sources in subsequence(&SOURCES[..], 0..3),
        options in subsequence(&OPTIONS[..], 0..4),
        ending in select(&ENDINGS[..]),
    ) {
        let job = format!(
            "--quiet -k --retries 0 --force --extra-files keep --output {{.}}.out 'cat {{}} {} {ending}' ::: in/*.txt",
            sources.join(" ")
        );

        let (local, _) = results_of(&format!("worker run {job}"));
        let (remote, said) = results_of(&format!("run {} {job}", options.join(" ")));

        let is_explained = remote.0 == Some(1) && said.contains("which did not travel; add --");
        prop_assert!(remote == local || is_explained, "{local:?}\n{remote:?}\n{said}");
    }
}
