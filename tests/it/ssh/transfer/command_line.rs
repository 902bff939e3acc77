//! What the options of `--transfer` accept and refuse before any login.

use crate::run::User;

#[test]
fn options_that_cannot_work_are_usage_errors() {
    let user = User::new();
    for (options, text) in [
        ("--transfer cat", "needs -S"),
        ("--trc {}.gz gzip", "needs -S"),
        ("--tf {}.x cat", "needs -S"),
        ("-S : --tf {#}.x cat", "cannot have `{#}`"),
        ("-S : --workdir ... cat", "only with --transfer"),
        ("-S : --basefile x cat", "only with --transfer"),
        ("-S : --return {}.gz gzip", "only with --transfer"),
        ("-S : --cleanup gzip", "only with --transfer"),
        ("-S : --trc {}.a --return {}.b cat", "one output"),
        ("-S : --transfer --basefile /x cat", "`/x` cannot travel"),
        ("-S : --transfer --bf ../x cat", "`../x` cannot travel"),
        ("-S : --transfer ../encode", "`../encode` cannot travel"),
        (
            "-S : --transfer --extra-files keep cat",
            "only with --output",
        ),
        ("-S : --transfer -n 2 --stdin cat", "files of single inputs"),
        ("-S : --transfer --lines cat", "cannot be used with"),
    ] {
        let ended = user.worker(&format!("run {options} ::: a"));
        ended.expect(2).says(text);
    }

    let plain = user.worker("-S : --transfer -- cat {}");
    plain.expect(2).says("only with `worker run`");
}

#[test]
fn a_missing_program_or_base_file_stops_the_call() {
    let user = User::new();
    for command in ["./missing", "--basefile missing cat"] {
        let ended = user.worker(&format!("run -S : --transfer {command} ::: a"));
        let ended = ended.expect(78).says("missing` to the hosts");
        assert!(!ended.stderr.contains("--resume"), "{ended}");
    }
}
