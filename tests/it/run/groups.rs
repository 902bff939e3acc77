//! The inputs of a group are separate arguments, and `--resume` knows each of them.
//!
//! `whole_groups` has the rules of `--resume` that are special to `-n`.

use super::User;
use crate::env::{Shell, replay};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use std::fs;

/// `job` prints its arguments, and fails if one of them is the name of a file in `bad`.
const FUNCTIONS: &str = r#"
run() { worker run --quiet -k "$@"; }
mkdir bad; printf '#!/bin/sh\nfor a; do [ ! -e "bad/$a" ] || exit 1; done\necho "$@"\n' > job; chmod +x job
"#;

pub(super) fn check(transcript: &str) {
    let mut shell = Shell::new();
    shell.run(FUNCTIONS);
    replay(&mut shell, transcript);
    shell.delete_jobs();
}

#[test]
fn a_word_with_a_placeholder_is_repeated_for_each_input() {
    check(
        r#"
$ run -n 2 echo {#} out/{/} end ::: x/a x/b x/c
1 out/a out/b end
2 out/c end
$ run -X -j 3 --tag echo ::: a b c d
a b	a b
c	c
d	d
$ run -n 3 'printf "<%s>" "{}" out/{}.x "$(echo {})" | cat; echo' ::: 'a  b' '$c'
<a  b><$c><out/a  b.x><out/$c.x><a  b $c>
$ run -n 3 'names=({}); for name in {}; do echo ${#names[@]} "$name"; done' ::: 'a b' c
2 a b
2 c
$ run -X -j 2 --dry-run 'wc {} `ls {.}` | cat' ::: a.1 'b c' d
wc a.1 'b c' `ls a 'b c'` | cat
wc d `ls d` | cat
$ printf 'a\n  \nb\n' | run -n 2 echo
a b
$ printf 'file,size\na,1\nb,2\n' > rows.csv; run -n 5 --csv rows.csv echo {file}
a b
$ { echo a; sleep 2.5; echo b; echo c; } | run -n 2 echo
a b
c
"#,
    );
}

#[test]
fn a_short_list_is_spread_only_on_request() {
    check(
        r"
$ for options in -X '-X -S 2/:' '--xargs -j 2' '-X -n 3' '-X -j 2'; do run $options echo ::: a b c d; done
a b c d
a b c d
a b c d
a b c
d
a b
c d
",
    );
}

#[test]
fn a_filled_command_starts_while_a_pipe_is_still_open() {
    let line =
        "{ echo a; until [ -e a ]; do sleep 0.1; done; echo b; } | worker run -X touch; ls b";
    User::new().bash(line).expect(0);
}

#[test]
fn a_command_that_cannot_take_several_inputs_is_refused() {
    let user = User::new();
    for (line, error) in [
        ("-n 2 'f={}; touch ran'", "must be an argument"),
        ("-n 2 'export f={}; touch ran'", "must be an argument"),
        ("-n 2 env F={} touch ran", "must be an argument"),
        ("-X 'touch ran > {}.txt'", "must be an argument"),
        ("-X 'touch ran <<< {}'", "must be an argument"),
        (
            "-X 'if [ -f {} ]; then touch ran; fi'",
            "must be an argument",
        ),
        ("-X", "must be an argument"),
        ("-X --body-as-code sh -c 'touch ran {}'", "part of a script"),
        (
            r#"-X sh -c 'touch ran "$1"' sh {}"#,
            "more inputs than it reads",
        ),
        (
            r#"-n 3 sh -c 'touch ran for "$1" "$2"' sh {}"#,
            "more inputs than it reads",
        ),
        (
            r#"-n 2 sh -c 'touch ran "$1" "$2"' sh {} {}.x"#,
            "more inputs than it reads",
        ),
        ("-n 2 first", "more inputs than it reads"),
        ("-n 2 touch ran {1}", "an input or a column"),
        ("-n 2 touch ran {#}", "needs {}"),
        ("-X --stdin touch ran", "cannot be used with --stdin"),
        ("-n 2 --lines touch ran", "one input at a time"),
        ("-X --output {}.x touch ran {out}", "a file for each input"),
        ("-n 2 --stdin touch ran {}", "leave out --stdin"),
    ] {
        let function = r#"first() { touch ran "$1"; }; export -f first"#;
        user.bash(&format!("{function}; worker run {line} ::: a b"))
            .expect(2)
            .says(error);
    }
    assert!(!user.path("ran").exists());
}

#[test]
fn resuming_skips_exactly_the_inputs_that_have_succeeded() {
    check(
        r"
$ touch bad/5; seq 9 | run -X -j 3 ./job {#}: {} 2> /dev/null
1: 1 2 3
3: 7 8 9
[exit 1]
$ rm bad/5; seq 11 | run --resume -X -j 2 --dry-run ./job {#}: {}
./job 2: 4 5 6
./job 4: 10 11
$ printf '%s\n' 9 6 0 4 1 | run --resume -X -n 9 -j 1 ./job {#}: {} | cut -d ' ' -f 2- | xargs
6 0 4
$ seq 0 9 | run --resume -X -j 1 ./job {#}: {} | cut -d ' ' -f 2-
5
$ seq 0 9 | run --resume -X ./job {#}: {} | wc -l
0
$ pairs() { run --resume -n 2 ./job ::: a x y b c x; }; touch bad/a bad/b; pairs 2> /dev/null
c x
[exit 1]
$ rm bad/*; pairs
a x
y b
",
    );
}

#[test]
fn the_rest_of_a_group_is_not_taken_for_that_group() {
    check(
        r"
$ touch bad/a; run --resume -X -j 1 ./job ::: a b c 2> /dev/null
[exit 1]
$ run --resume -X -j 1 ./job ::: b
b
$ rm bad/a; run --resume -X -j 1 ./job ::: a b c | xargs
a c
",
    );
}

#[test]
fn the_latest_job_of_a_line_decides_about_each_input() {
    check(
        r"
$ run -n 2 ./job ::: a b c d | xargs; touch bad/c; run -n 2 ./job ::: e f b c 2> /dev/null
a b c d
e f
[exit 1]
$ all() { run --resume -X -j 2 ./job ::: a b c d e f 2> /dev/null; }; all
b
[exit 1]
$ rm bad/c; all; all
c
",
    );
}

#[test]
fn a_changed_file_outdates_only_its_own_input() {
    check(
        r#"
$ all() { run --resume -X -j 1 "$@" ./job ::: a b c; }; touch a b c; all
a b c
$ echo new > b; all 2>&1
error: 1 input is outdated…
[exit 1]
$ touch bad/b; all --changed run 2> /dev/null
[exit 1]
$ rm bad/b; all; all
b
"#,
    );
}

#[test]
fn the_summary_and_the_list_of_jobs_count_inputs() {
    check(
        r#"
$ all() { worker run --resume -n 3 ./job ::: a 'b c' d e f g h i "$@" 2>&1 > /dev/null | sed -n '/^job/,$p' | head -n 4; }
$ counts() { worker jobs --job last 2> /dev/null | awk 'NR == 2 { print $3, $4, $5, $6 }'; }
$ touch bad/a bad/h; all
job job-…: 3 done, 5 failed, after …
5 inputs in 2 groups: exit code 1
    …
    …
$ rm bad/h; all j k; counts
job job-…: 4 done, 3 done earlier, 3 failed, after …
3 inputs in 1 group: exit code 1
    a 'b c' d
…
failed 7 0 3
$ worker status --job last 2>&1 | grep -c -e '1 failed group' -e "^    a 'b c' d"
2
$ rm bad/a; worker run --resume 2>&1 | tail -n 1; all j k; counts
job job-…: 3 done, 7 done earlier, after …
job job-…: 0 done, 10 done earlier, after …
done 10 0 0
$ seq 7 | worker run -n 3 -j 1 --halt soon,done=1 true 2>&1 | grep ^job
job true-…: 3 done, 4 left, after …
$ worker run -n 2 false ::: a b 2>&1 | head -n 1
warning: group `a b` failed…
$ seq 3 | worker run -n 2 --stdin cat 2>&1 > /dev/null
job cat-…: 2 groups done, after …
"#,
    );
}

#[test]
fn no_command_exceeds_a_low_limit_with_a_large_environment() {
    let user = User::new();
    let script = r#"
        seq -f 'a-rather-long-name-%g' 9000 > list
        ulimit -s 2048; for name in A B C D; do export PAD_$name=$(printf %0110000d 0); done
        worker run -k -X -j 2 printf '%s\n' < list | cmp - list &&
        worker run -k -X -j 2 '/usr/bin/env printf "%s\n" {} | cat' < list | cmp - list &&
        worker run -X -j 2 --dry-run /bin/true < list | bash -e"#;
    user.long_bash(script).expect(0);
}

#[test]
fn a_plain_worker_passes_a_group_as_arguments_only_on_request() {
    check(
        r"
$ seq 3 | new_task --quiet -n 2 --file -; worker --exit-when-empty -- echo {} 2>&1 | grep -c 'give the worker -X'
1
$ worker dead replay 2> /dev/null > /dev/null; worker --quiet -X --exit-when-empty -- echo
1 2
$ touch ./-n; printf '%s\n' -n a | new_task --quiet -n 2 --file -; worker -X --exit-when-empty -- echo 2>&1 | grep -c 'take this file'
1
$ seq 700000 > list; new_task --quiet -n 700000 --file list; worker --quiet -X --exit-when-empty -- printf '%s\n' | cmp - list
$ new_task --quiet -n 700000 --file list; worker -X --exit-when-empty -- true {#} {} 2>&1 | grep -c 'a group is not split'
1
",
    );
}

fn names() -> impl Strategy<Value = Vec<Vec<u8>>> {
    let syntax = select(&b" \t\r\n'\"`$\\(){}*?;&|<>#~=-\xff"[..]);
    vec(vec(prop_oneof![1..=u8::MAX, syntax], 1..12), 1..60)
}

const COMMANDS: [&str; 4] = [
    r"printf '%s\0'",
    r#"sh -c 'printf "%s\0" "$@"' sh"#,
    r#"'printf "%s\0" "{}" | cat'"#,
    r#"'for name in {}; do printf "%s\0" "$name"; done'"#,
];

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(154),
        failure_persistence: None,
        cases: 16,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })]

    #[test]
    fn each_input_arrives_once_and_byte_for_byte(
        names in names(),
        options in select(&["-n 2", "-n 7", "-X -j 1", "-X -j 5", "-X -n 3"][..]),
        command in select(&COMMANDS[..]),
    ) {
        let user = User::new();
        let terminated = |names: &[Vec<u8>]| [names.join(&0), vec![0]].concat();

        // The second call has the whole list, and must add only what the first call lacked.
        for length in [names.len().div_ceil(2), names.len()] {
            user.write("list", terminated(&names[..length]));
            user.bash(&format!("worker run --resume -0 -k {options} {command} < list >> out")).expect(0);
        }
        prop_assert_eq!(fs::read(user.path("out")).unwrap(), terminated(&names));
    }
}
