//! Under `-n N`, a command gets its whole group or does not run.

use super::User;
use super::groups::check;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use std::fs;

#[test]
fn a_new_group_runs_whole_although_unchanged_groups_share_an_input() {
    check(
        r"
$ all() { run --resume -n 2 ./job {#}: {} ::: $*; }; all b out c out
1: b out
2: c out
$ touch bad/a; all a out b out d out c out 2> /dev/null
4: d out
[exit 1]
$ rm bad/a; all a out b out d out c out; all c out a out
3: a out
",
    );
}

#[test]
fn a_group_with_a_success_from_another_group_is_outdated() {
    check(
        r#"
$ pairs() { run --resume -n 2 $1 ./job ::: "${@:2}" 2>&1; }; pairs '' ann red bob blue
ann red
bob blue
$ pairs '' ann blue bob red
error: 4 inputs are outdated: for example, `ann` has succeeded, but in another group; …
[exit 1]
$ worker run --resume 2>&1 | grep -c '4 outdated inputs'
1
$ pairs --dry-run ann blue bob red cy pink
./job cy pink
error: 4 inputs are outdated…
[exit 1]
$ pairs --changed=run ann blue bob red; pairs '' ann blue bob red
ann blue
bob red
$ pairs '' ann red bob blue > /dev/null
[exit 1]
$ pairs --changed=skip ann red bob blue; pairs '' ann red bob blue
$ pairs --changed=skip-all ann green bob blue cy pink
cy pink
error: 2 inputs are outdated: for example, `ann` has succeeded, but is now in a group with a new input; …
[exit 1]
$ pairs -X ann green bob blue cy pink
green
"#,
    );
}

#[test]
fn the_values_that_fill_a_successful_short_group_run_as_a_group() {
    check(
        r"
$ up_to() { seq $1 | run --resume -n 3 ./job; }; up_to 4; up_to 5; up_to 7; up_to 7
1 2 3
4
5
6
7
$ touch bad/10; up_to 10 2> /dev/null
8 9
[exit 1]
$ rm bad/10; up_to 12
10 11 12
",
    );
}

#[test]
fn a_changed_file_outdates_its_whole_group() {
    check(
        r#"
$ all() { run --resume -n 3 "$@" ./job ::: a b c d e; }; touch a b c d e; all
a b c
d e
$ echo new > b; all --changed skip 2>&1
error: 3 inputs are outdated…
[exit 1]
$ touch bad/b; all --changed run 2> /dev/null
[exit 1]
$ rm bad/b; all; all
a b c
"#,
    );
}

#[test]
fn the_latest_job_of_a_line_decides_about_each_group() {
    check(
        r"
$ run -n 2 ./job ::: a b c d | xargs; touch bad/c; run -n 2 ./job ::: e f c d 2> /dev/null
a b c d
e f
[exit 1]
$ rm bad/c; all() { run --resume -n 2 ./job ::: a b c d e f; }; all; all
c d
$ touch bad/c; run -n 2 ./job ::: b c d e 2> /dev/null; rm bad/c; run --resume -n 2 ./job ::: b c d e
d e
b c
",
    );
}

#[test]
fn independent_inputs_keep_the_successes_of_whole_groups() {
    check(
        r"
$ touch bad/b; run --resume -n 2 ./job ::: a b 2> /dev/null; run --resume -n 2 ./job ::: a c
a c
$ run --resume -X ./job ::: a c d
d
",
    );
}

#[test]
fn only_a_short_last_group_is_filled_by_itself() {
    for (earlier, last) in [
        (&["-n 2 echo ::: a b"][..], "-n 4 echo ::: a b c d"),
        (&["-X -j 2 echo ::: a b c d"], "-n 3 echo ::: a b x c d y"),
        (
            &["-n 3 echo ::: a", "-n 3 echo ::: a b"],
            "-n 3 echo ::: b x y",
        ),
    ] {
        let user = User::new();
        for line in earlier {
            user.bash(&format!("worker run --resume {line}")).expect(0);
        }

        for _ in 0..2 {
            let stopped = user.bash(&format!("worker run --resume {last}")).expect(1);
            assert_eq!(stopped.says("outdated").stdout, "", "{last}");
        }
    }
}

#[test]
fn a_short_group_of_release_2_0_can_still_be_filled() {
    check(
        r#"
$ all() { run --resume -n 3 ./job ::: "$@"; }; all a; all a b
a
b
$ find "$XDG_STATE_HOME" -name cuts -delete
$ for record in $(find "$XDG_STATE_HOME" -name record.json); do grep -v keeps_groups_whole $record > old; mv old $record; done
$ all a b; all a b; all a b c d
c
d
"#,
    );
}

#[test]
fn a_later_call_cannot_empty_the_file_of_an_earlier_group() {
    for option in ["-X", "-n 9"] {
        let user = User::new();
        let run = |list| {
            user.bash(&format!(
                "worker run --resume {option} 'echo {{}} > all' ::: {list}"
            ))
        };

        run("a b").expect(0);
        run("a b").expect(0);
        run("a b c").expect(2).says("would empty the same file");
        assert_eq!(user.bash("cat all").stdout, "a b\n");
    }
}

#[test]
fn a_long_group_runs_whole_or_is_refused() {
    let user = User::new();
    user.bash("seq -f %01000g 400 > long; seq -f %01000g 3000 > too-long; echo 'echo $#' > count")
        .expect(0);
    assert_eq!(
        user.bash("worker run -n 5000 sh count < long")
            .expect(0)
            .stdout,
        "400\n"
    );

    for line in [
        "-n 5000 sh count < too-long",
        "-n 5000 'sh count {} | cat' < long",
    ] {
        let refused = user.bash(&format!("worker run {line}")).expect(2);
        assert_eq!(
            refused.says("if the inputs are independent, add -X").stdout,
            ""
        );
        user.bash(&format!("worker run -X {line}")).expect(0);
    }
}

/// `-X` splits a long group, as `-n` did in release 2.0.0.
#[test]
fn a_group_that_release_2_0_has_split_repeats_only_its_failed_part() {
    let script = r#"
        seq -f %01000g 400 > list; sed -n 150p list > bad
        echo 'printf "%s\n" "$@" > out.$$; ! grep -qFf bad out.$$ && cat out.$$' > job
        ! worker run --resume -X -n 1000 sh job < list >> done || exit 9

        for record in $(find "$XDG_STATE_HOME" -name record.json); do grep -v keeps_groups_whole $record > old; mv old $record; done
        ! worker run --resume -n 1000 sh job < list >> done || exit 9

        echo none > bad
        worker run --resume -n 1000 sh job < list >> done && sort done | cmp - list"#;
    User::new().bash(script).expect(0);
}

#[test]
fn a_list_that_needs_several_commands_is_refused_before_one_empties_the_file() {
    let user = User::new();
    user.bash("seq 9999 > list; echo old > all; worker run -X 'printf \"%s\\n\" {} > all' < list")
        .expect(2)
        .says("would empty the same file");
    assert_eq!(user.bash("cat all").stdout, "old\n");
}

#[test]
fn an_outdated_group_does_not_hold_up_an_open_pipe() {
    let script = "
        worker run --resume -n 2 touch ::: a b || exit 9
        { printf '%s\\n' a c d e; until [ -e e ]; do sleep 0.1; done; } | worker run --resume -n 2 touch";
    let user = User::new();
    user.bash(script).expect(1).says("2 inputs are outdated");
    assert!(!user.path("c").exists());
}

#[test]
fn a_killed_run_does_not_forget_its_outdated_groups() {
    let script = r#"
        echo '[ "$1" != stop ] || [ -e killed ] || { until grep -q "\"sent\": 2" $RECORD; do sleep 0.1; done; touch killed; kill -9 $PPID; }' > job
        worker run --resume -n 2 sh job ::: a b || exit 9
        export RECORD=$(find "$XDG_STATE_HOME" -name record.json)
        worker run --resume -n 2 sh job ::: a c stop d
        worker run --resume"#;
    let user = User::new();
    user.bash(script).expect(1).says("2 outdated inputs");
}

/// `-X` leaves out single successes, as `-n` did in release 2.0.0, whose records lack `keeps_groups_whole`.
#[test]
fn the_torn_groups_of_release_2_0_do_not_outdate_an_unchanged_list() {
    check(
        r#"
$ run --resume -n 2 ./job ::: b c d e; run --resume -X -n 2 ./job ::: a b c d e
b c
d e
a
$ for record in $(find "$XDG_STATE_HOME" -name record.json); do grep -v keeps_groups_whole $record > old; mv old $record; done
$ all() { run --resume -n 2 --changed run ./job ::: "$@"; }; all a b c d e; all a b c d e f
f
$ all b a c d e f
b a
"#,
    );
}

/// An edit of the list, and what else differs in the call that follows.
#[derive(Clone, Debug)]
struct Call {
    edit: Edit,
    /// The value that fails its group.
    bad: Option<u16>,
    changed: &'static str,
}

#[derive(Clone, Debug)]
enum Edit {
    Append(Vec<u16>),
    Insert(Index, Vec<u16>),
    Remove(Index),
    Swap(Index, Index),
}

impl Edit {
    fn apply(&self, list: &mut Vec<u16>) {
        let length = list.len();
        match self {
            Self::Append(values) => list.extend(values),
            Self::Insert(at, values) => {
                let at = at.index(length);
                list.splice(at..at, values.iter().copied());
            }
            Self::Remove(at) if length > 1 => drop(list.remove(at.index(length))),
            Self::Remove(_) => {}
            Self::Swap(one, other) => list.swap(one.index(length), other.index(length)),
        }
    }
}

fn values() -> impl Strategy<Value = Vec<u16>> {
    vec(0..12_u16, 1..6)
}

fn calls() -> impl Strategy<Value = Vec<Call>> {
    let edit = prop_oneof![
        3 => values().prop_map(Edit::Append),
        2 => (any::<Index>(), values()).prop_map(|(at, values)| Edit::Insert(at, values)),
        1 => any::<Index>().prop_map(Edit::Remove),
        1 => any::<(Index, Index)>().prop_map(|(one, other)| Edit::Swap(one, other)),
    ];
    let bad = prop::option::weighted(0.3, 0..12_u16);
    let changed = select(&["", "", "--changed run", "--changed skip-all"][..]);

    let call = (edit, bad, changed).prop_map(|(edit, bad, changed)| Call { edit, bad, changed });
    vec(call, 6)
}

/// Returns the groups in the file `name`, which has one on each line.
fn read_groups(user: &User, name: &str) -> Vec<Vec<u16>> {
    let text = fs::read_to_string(user.path(name)).unwrap_or_default();
    let parse = |line: &str| line.split(' ').map(|word| word.parse().unwrap()).collect();
    text.lines().map(parse).collect()
}

/// Whether `inputs` is a series of the `done` groups.
fn consists_of(inputs: &[u16], done: &[Vec<u16>]) -> bool {
    let mut rests = done
        .iter()
        .filter_map(|group| inputs.strip_prefix(&group[..]));
    inputs.is_empty() || rests.any(|rest| consists_of(rest, done))
}

const JOB: &str = r#"echo "$*" >> started; for value; do [ "$value" != "$BAD" ] || exit 1; done; echo "$*" >> done"#;

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(165),
        failure_persistence: None,
        cases: 8,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })]

    #[test]
    fn whatever_the_edits_no_group_is_torn_and_no_value_is_lost(
        size in 2..4_usize,
        mut list in values(),
        calls in calls(),
    ) {
        let user = User::new();
        user.write("job", JOB);
        // The groups that have succeeded, and the short ones that `--changed skip-all` may have accepted.
        let mut done = Vec::new();

        for Call { edit, bad, changed } in calls {
            edit.apply(&mut list);
            let words: Vec<_> = list.iter().map(u16::to_string).collect();
            let bad = bad.map_or_default(|value| value.to_string());
            user.bash(&format!(
                ": > started; BAD={bad} worker run --resume -n {size} {changed} sh job ::: {}; echo $? > code",
                words.join(" ")
            ))
            .expect(0);

            for command in read_groups(&user, "started") {
                let ends_with_command = |group: &[u16]| {
                    group.strip_suffix(&command[..]).is_some_and(|start| consists_of(start, &done))
                };
                prop_assert!(list.chunks(size).any(ends_with_command), "{command:?} of {list:?}");
            }

            let succeeded = read_groups(&user, "done");
            let code = read_groups(&user, "code").concat();
            prop_assert!(code == [0] || code == [1], "{code:?}");
            if code == [0] {
                let count = |values: &[u16], value| values.iter().filter(|other| *other == value).count();
                let ran = succeeded.concat();
                prop_assert!(list.iter().all(|value| count(&ran, value) >= count(&list, value)), "{list:?}");
            }

            done.extend(succeeded);
            if changed.contains("skip") {
                let last = list.chunks(size).last().unwrap();
                done.extend((0..last.len()).map(|start| last[start..].to_vec()));
            }
            done.sort();
            done.dedup();
        }
    }
}
