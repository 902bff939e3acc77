//! Runs guarded scripts in real shells. There is no worker here, so a guard ends their process group, as it does
//! without `/proc`.

use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Output, Stdio};

/// Scripts in which `P` is a producer, and which print something after it.
const PORTABLE: [&str; 37] = [
    "P | cat",
    "P|cat",
    "echo a | P | cat",
    "A=b P 2>&1 >&1 | cat",
    "</dev/null P | cat",
    "P \\\n| cat",
    "echo a |\n# b | c\nP | cat",
    "(P) | cat",
    "(echo a; P) 2>&1 | cat",
    "{ echo a; P; } | cat",
    "{ { P; } } | cat",
    "( (P | cat) | cat ) | cat",
    "! P | cat",
    "P | cat || echo no",
    "false || P | cat",
    "true && P | cat",
    "P | cat & wait",
    "if P | cat; then echo yes; fi",
    "if (true) then P | cat; fi",
    "if false; then :; elif true; then { P | cat; } else :; fi",
    "while P | cat; do break; done",
    "for a in if do '|'; do P | cat; done | cat",
    "set -- a; for a do P | cat; done",
    "case a in b|a) P | cat;; (c|d) echo no | cat;; esac | cat",
    "case in in\n in|out)\n P | cat\n ;;\nesac",
    "x=$(P | cat); echo $x",
    "echo \"$(case a in a|b) P | cat;; esac)\"",
    "echo \"`P | cat`\"",
    "echo `echo \\`P \\$PWD | cat\\` | cat`",
    "echo ${unset:-$(P | cat)}",
    "cat <<E\na | $(P | cat) `echo b | cat`\nE\n:",
    "P <<E | cat\na | b\nE\n:",
    "x=$(P <<E | cat\na | b\nE\n); echo $x",
    "f() { P | cat; }; f",
    "f() (P; exit $?); f | cat",
    "echo $((4 | 1)) '|' \\| } fi >| /dev/stdout; P | cat",
    "set -eu; false && :; echo $? | cat; P | cat",
];

const ONLY_BASH: [&str; 31] = [
    "P |& cat",
    "(P) |& cat",
    "TIMEFORMAT=; time -p P | cat",
    "function f { P | cat; }; f",
    "function f() { P | cat; }; f",
    "a=(1 2) P | cat",
    "a=(if $(P | cat)); echo ${a[1]}",
    "[[ a =~ ^(a|b)$|c || a == @(a|b) ]] && P | cat",
    "shopt -s extglob\nP @(a|b) !(*) | cat",
    "for ((i = 0; i < 1; i++)) do P | cat; done",
    "case a in a) :;& b|c) :;;& a|d) P | cat;; esac",
    "for a in 1; { P | cat; } | cat",
    "a[1 | 2]=x; a[4|1]+=y; echo ${!a[*]}; P | cat",
    "cat <(P | cat)",
    "cat <(P)",
    "cat <(echo a; P;) <(echo b)",
    "cat <(P && echo a)",
    "cat <(echo a | P)",
    "cat <([ -d . ] && P)",
    "cat <(TIMEFORMAT=; time P # a )\n)",
    "cat <(P <<E\na\nE\n)",
    "cat <(cat <( (P) ))",
    "echo `cat <(P)`",
    "while read a; do echo $a; done < <(P)",
    "cat <() <(P) <(</dev/null)",
    "set -o pipefail; cat <(P) | cat",
    "set -o pipefail; cat <(P | cat)",
    "set -o pipefail; cat <(P && echo a)",
    "echo a > file; cat <(< file) <(P)",
    "echo a | tee >(cat > /dev/null; P > /dev/null) | cat",
    "echo a b; echo $_ | cat; P | cat",
];

fn shells_and_scripts() -> impl Iterator<Item = (Dialect, &'static str)> {
    let in_bash = PORTABLE
        .into_iter()
        .chain(ONLY_BASH)
        .map(|script| (Dialect::Bash, script));
    in_bash.chain(PORTABLE.map(|script| (Dialect::Sh, script)))
}

fn run_plain(dialect: Dialect, script: &[u8], variables: &[Variable]) -> Output {
    let directory = tempfile::tempdir().unwrap();
    let variables = variables
        .iter()
        .map(|(name, value)| (name, OsStr::from_bytes(value)));

    let mut command = Command::new(if dialect == Dialect::Bash {
        "bash"
    } else {
        "sh"
    });
    command
        .arg("-c")
        .arg(OsStr::from_bytes(script))
        .envs(variables);
    command
        .current_dir(&directory)
        .stdin(Stdio::null())
        .process_group(0);
    command.output().unwrap()
}

fn run(dialect: Dialect, script: &str, functions: &[Variable]) -> Output {
    let guarded = guard(script.as_bytes(), functions, dialect).expect(script);
    run_plain(
        dialect,
        &guarded.text,
        &[functions, &guarded.variables].concat(),
    )
}

/// Returns `script` with a producer that prints a word and exits with `code`.
fn with_producer(script: &str, code: u8) -> String {
    let script = script.replace("PWD", "HOME").replace('P', "produce");
    format!("produce() {{ echo data; return {code}; }}\n{script}; echo end $?")
}

fn is_ended(output: &Output) -> bool {
    output.status.signal().is_some() && !String::from_utf8_lossy(&output.stdout).contains("end")
}

#[test]
fn a_right_script_does_what_it_does_without_guards() {
    for (dialect, script) in shells_and_scripts() {
        let script = with_producer(script, 0);
        let plain = run_plain(dialect, script.as_bytes(), &[]);
        let guarded = run(dialect, &script, &[]);

        assert!(
            plain.stdout.ends_with(b"\n") && plain.status.success(),
            "{dialect:?}: {script}: {plain:?}"
        );
        assert_eq!(
            (guarded.status, guarded.stdout),
            (plain.status, plain.stdout),
            "{dialect:?}: {script}"
        );
    }
}

#[test]
fn a_failed_producer_ends_the_script() {
    for (dialect, script) in shells_and_scripts() {
        let mut output = run(dialect, &with_producer(script, 3), &[]);

        assert!(is_ended(&output), "{dialect:?}: {script}: {output:?}");
        let reason = take_pipe_failure(&mut output.stderr).unwrap();
        assert!(
            reason.contains("with exit code 3"),
            "{dialect:?}: {script}: {reason}"
        );
    }
}

#[test]
fn some_exit_codes_are_no_failures() {
    assert_failures(
        &[Dialect::Bash],
        &[
            ("yes | sed 1q", false),
            ("grep a /dev/null | cat", false),
            ("env A=b /usr/bin/env grep a /dev/null | cat", false),
            ("(echo a; cmp -s /dev/null /etc/passwd) | cat", false),
            ("grep a missing | cat", true),
            ("cat missing.diff | cat", true),
            ("(echo a; exit 3) | head -n 1", false),
            ("(echo a; exit 3) | grep -iq a", false),
            ("(echo a; exit 3) | grep --max-count=1 a", false),
            ("(trap '' PIPE; yes) | cat | head -n 1", false),
            ("(echo a; exit 3) | head -n 2", true),
            ("(echo a; exit 3) | (read a); : | head", true),
            ("(echo a; exit 3) | sed 1q", false),
            ("(echo a; exit 3) | sed -n '/a/{p;q 0}'", false),
            ("(echo a; exit 3) | sed 2q", true),
            ("(echo a; exit 3) | sed s/q/a/", true),
            ("(seq 9999; exit 3) | awk '{ print; exit }'", false),
            ("(seq 9999; exit 3) | awk 'END { exit }'", true),
            ("(tar cf - /dev/null; exit 3) | tar tf - | head", true),
            ("{ false || true; } | cat", false),
            ("for a in 1; do false; done | cat; : | cat", false),
            ("echo a > missing/file | cat", true),
            ("set -u; echo $unset | cat", true),
            ("set -e; { false; true; } | cat", true),
            ("trap 'exit 0' EXIT; false | cat", true),
        ],
    );
}

/// Checks for each script whether a guard ends it.
fn assert_failures(dialects: &[Dialect], scripts: &[(&str, bool)]) {
    for (script, is_failure) in scripts {
        for dialect in dialects {
            let output = run(*dialect, &format!("{script}; echo end"), &[]);
            assert_eq!(
                is_ended(&output),
                *is_failure,
                "{dialect:?}: {script}: {output:?}"
            );
        }
    }
}

#[test]
fn sigpipe_is_harmless_only_from_the_producers_own_pipe() {
    assert_failures(
        &[Dialect::Bash],
        &[
            ("yes | (read a)", false),
            ("yes | cat | (read a)", false),
            ("seq 999999 | tee >(:) | wc -l", true),
            ("(exit 141) | cat", true),
        ],
    );
}

#[test]
fn exit_code_1_is_an_answer_only_from_the_program_that_answers() {
    assert_failures(
        &[Dialect::Bash, Dialect::Sh],
        &[
            ("</dev/null grep a | cat", false),
            ("grep a < missing | cat", true),
            ("grep a /dev/null > missing/file | cat", true),
            ("(cd / && grep a /dev/null) | cat", false),
            ("(cd missing && grep a /dev/null) | cat", true),
            ("(cd / && exec grep a /dev/null) | cat", false),
            ("(grep a /dev/null &&\n false) | cat", false),
            ("(grep a /dev/null || false) | cat", true),
            ("{ grep a /dev/null; false; } | cat", true),
            ("{ false; grep a /dev/null\n} | cat", false),
            ("{ echo b | grep a; } | cat", false),
            ("{ grep a /dev/null | false; } | cat", true),
            ("{ for a in 1; do grep a /dev/null; done; } | cat", false),
            (
                "{ if true; then grep a /dev/null; else false; fi; } | cat",
                false,
            ),
            (
                "{ if false; then grep a /dev/null; else false; fi; } | cat",
                true,
            ),
            (
                "{ case a in a) grep a /dev/null;; b) false;; esac; } | cat",
                false,
            ),
            ("set -eu; grep a /dev/null | cat", false),
            ("false --mode diff | cat", true),
            ("timeout 9 false grep | cat", true),
            ("(exit 154) | cat", true),
        ],
    );
}

#[test]
fn an_answer_looks_unchanged_to_the_script() {
    let script = "mygrep() { false; echo late; }; { grep a /dev/null; echo $?; A=b awkgrep; } | cat; set -e; mygrep | cat";
    let script = format!("awkgrep() {{ printenv A; }}; {script}");

    for dialect in [Dialect::Bash, Dialect::Sh] {
        let output = run(dialect, &script, &[]);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "1\nb\n",
            "{dialect:?}"
        );
    }
}

#[test]
fn a_program_answers_behind_known_launchers() {
    let answers = |line: &str| {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        answers::answers_with_1(&words)
    };

    for line in [
        "env -u A B=c nice -n 5 timeout -s KILL 9 /bin/zgrep a",
        "sudo -n -u backup diff a b",
        "git -C repository grep a",
        "ssh -T -p 22 host sudo grep a",
        "docker exec -i -u root box grep a",
        "docker compose exec -T web cmp a b",
        "kubectl -n web exec pod -- grep a",
        "kubectl diff -f a",
        "find . -name a -exec grep a {} +",
    ] {
        assert!(answers(line), "{line}");
    }
    for line in [
        "./tool --mode diff",
        "sudo -n ./tool diff",
        "sudo -u grep ./tool",
        "git show diff",
        "ssh grep ./tool",
        "ssh host grep a <file",
        "docker exec -i box ./tool diff",
        "find . -name grep",
        "find . -exec grep a {} ;",
        "xargs grep a",
        "timeout",
    ] {
        assert!(!answers(line), "{line}");
    }
}

#[test]
fn a_failure_in_a_substitution_is_judged_by_the_command_that_gets_the_file() {
    assert_failures(
        &[Dialect::Bash],
        &[
            ("cat <(cd missing && ls)", true),
            ("cat <(grep a /dev/null)", false),
            ("cat <(grep a < missing)", true),
            ("cat <(false || true)", false),
            ("cat <([ -f missing ] && cat missing)", false),
            ("cat <([[ -f missing ]] && cat missing)", false),
            ("cat <(for a in 1; do false; done) <(true)", false),
            ("head -n 1 <(echo a; exit 3)", false),
            ("head -n 2 <(echo a; exit 3)", true),
            ("head /dev/null; cat <(echo a; exit 3)", true),
            ("read a < <(trap '' PIPE; yes); sleep 0.2", false),
            ("read a < <(trap '' PIPE; yes | cat); sleep 0.2", false),
            ("set -o pipefail; cat <(yes | head -n 1)", false),
            ("set -o pipefail; cat <(false | cat || true) <(true)", false),
            ("echo a | tee >(grep b) >(head -n 1) | cat", false),
        ],
    );
}

#[test]
fn a_script_that_waits_for_its_substitution_gets_no_guard() {
    assert!(guard(b"cat <(false); wait $! || echo no", &[], Dialect::Bash).is_none());
}

#[test]
fn bash_stays_until_the_last_program_has_ended() {
    let output = run(
        Dialect::Bash,
        "echo $$; sh -c 'echo $PPID; exit 7' <(true)",
        &[],
    );

    let stdout = String::from_utf8_lossy(&output.stdout);
    let ids: Vec<&str> = stdout.lines().collect();
    assert_eq!((ids[0], output.status.code()), (ids[1], Some(7)));
}

#[test]
fn an_unfinished_script_is_not_completed() {
    for script in [
        "cat <(true) - <<E\na",
        "cat <(true) &&",
        "cat <(true); echo a \\",
    ] {
        let plain = run_plain(Dialect::Bash, script.as_bytes(), &[]);
        let guarded = run(Dialect::Bash, script, &[]);
        assert_eq!(
            (guarded.status, guarded.stdout),
            (plain.status, plain.stdout),
            "{script}"
        );
    }
}

#[test]
fn a_script_that_minds_its_pipes_gets_no_guards() {
    let is_guarded =
        |start: &str| guard(format!("{start}; a | b").as_bytes(), &[], Dialect::Bash).is_some();

    for start in [
        "set -o pipefail",
        "echo ${PIPESTATUS[0]}",
        "kill %1",
        "if true; then /bin/kill $!; fi",
        "trap 'kill $(jobs -p)' EXIT",
        "echo 1 | xargs -n 1 kill",
        "wait $(jobs -p)",
        "trap 'echo failed' ERR",
    ] {
        assert!(!is_guarded(start), "{start}");
    }
    for start in [
        "grep kill log",
        "mkdir jobs",
        "echo ERR",
        "trap 'rm jobs' EXIT",
        "xargs make --jobs=2",
    ] {
        assert!(is_guarded(start), "{start}");
    }
}

#[test]
fn an_exported_function_has_guards_only_in_the_script_itself() {
    let functions = [(
        "BASH_FUNC_count%%".to_owned(),
        b"() {  cat \"$1\" | wc -l\n} < /dev/null".to_vec(),
    )];

    assert!(is_ended(&run(
        Dialect::Bash,
        "count missing; echo end",
        &functions
    )));

    let nested = run(Dialect::Bash, "bash -c 'count /dev/null'", &functions);
    assert_eq!(
        (nested.stdout.trim_ascii(), &nested.stderr[..]),
        (&b"0"[..], &b""[..])
    );
}

#[test]
fn a_function_of_the_script_works_in_another_shell() {
    let function = "f() { set -e; false && :; echo $? data | cat; }";
    for call in ["export -f f; bash -c f", r#"bash -c "$(declare -f f); f""#] {
        let output = run(Dialect::Bash, &format!("{function}; {call}"), &[]);
        assert_eq!(
            (&output.stdout[..], &output.stderr[..]),
            (&b"1 data\n"[..], &b""[..]),
            "{call}"
        );
    }
}

#[test]
fn a_trace_shows_only_the_scripts_commands() {
    let output = run(Dialect::Bash, "set -x; true | true", &[]);
    assert_eq!(String::from_utf8_lossy(&output.stderr), "+ true\n+ true\n");
}

#[test]
fn the_reason_names_the_program_and_leaves_its_own_error() {
    let mut stderr = run(
        Dialect::Bash,
        "A=key sh -c 'printf oops >&2; exit 4' | cat",
        &[],
    )
    .stderr;

    assert_eq!(
        take_pipe_failure(&mut stderr).unwrap(),
        "`sh` has failed before a pipe, with exit code 4 (if that is harmless, write: { sh … || true; } | …)"
    );
    assert_eq!(stderr, b"oops");
}

#[test]
fn fuzz_guards_keep_the_syntax_valid() {
    let pieces = "a a a | | | |& || && ; ;; & ( ) { } $( <( grep ` if then fi for in do done case esac ! time [[ ]] f() >a a=( \n #";
    let pieces = select(pieces.split(' ').collect::<Vec<_>>());
    let is_valid = |script: &[u8]| {
        let check = Command::new("bash")
            .arg("-nc")
            .arg(OsStr::from_bytes(script))
            .output();
        check.is_ok_and(|output| output.status.success() && output.stderr.is_empty())
    };

    wq_fuzz::check(&vec(pieces, 0..8), |pieces| {
        let script = format!("a | {} a | a", pieces.join(" "));
        if let Some(guarded) = guard(script.as_bytes(), &[], Dialect::Bash) {
            prop_assert!(!is_valid(script.as_bytes()) || is_valid(&guarded.text));
        }
        Ok(())
    });
}
