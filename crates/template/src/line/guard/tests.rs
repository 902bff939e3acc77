//! Runs guarded scripts in real shells. They lead no session here, so a guard ends their process group, as it does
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

const ONLY_BASH: [&str; 15] = [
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
        let reason = take_pipe_failure(&mut output.stderr);
        assert!(
            reason.contains("with exit code 3"),
            "{dialect:?}: {script}: {reason}"
        );
    }
}

#[test]
fn some_exit_codes_are_no_failures() {
    for (script, is_failure) in [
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
        ("(echo a; exit 3) | sed 1q; : | head", true),
        ("(echo a; exit 3) | sed 1q", true),
        ("(tar cf - /dev/null; exit 3) | tar tf - | head", true),
        ("{ false || true; } | cat", false),
        ("for a in 1; do false; done | cat; : | cat", false),
        ("echo a > missing/file | cat", true),
        ("set -u; echo $unset | cat", true),
        ("set -e; { false; true; } | cat", true),
        ("trap 'exit 0' EXIT; false | cat", true),
    ] {
        let output = run(Dialect::Bash, &format!("{script}; echo end"), &[]);
        assert_eq!(is_ended(&output), is_failure, "{script}: {output:?}");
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
        take_pipe_failure(&mut stderr),
        "`sh` has failed before a pipe, with exit code 4 (if that is harmless, write: { sh … || true; } | …)"
    );
    assert_eq!(stderr, b"oops");
}

#[test]
fn fuzz_guards_keep_the_syntax_valid() {
    let pieces = "a a a | | | |& || && ; ;; & ( ) { } $( ` if then fi for in do done case esac ! time [[ ]] f() >a a=( \n #";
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
