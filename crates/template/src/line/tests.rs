//! Runs compiled lines in real shells.

use super::*;
use crate::{Arguments, Input};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use std::ffi::{CString, OsStr};
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;

/// Lines that print `<`, the input and `>`.
const PORTABLE: [&str; 24] = [
    "printf '<%s>' {}",
    r#"printf %s "<{}>""#,
    "printf %s '<{}>'",
    r"printf %s \<{}\>",
    r#"printf %s "<"'{}'">" | cat"#,
    r#": \' "'" '"' \" "\"" \\; printf '<%s>' {}"#,
    r#"printf %s "$(printf '<%s>' {})""#,
    r#"printf %s "$(printf %s "<{}>")""#,
    r#"printf %s "$(printf %s "$(printf %s '<{}>')")""#,
    r#"printf %s "`printf '<%s>' {}`""#,
    r#"printf %s "`printf %s \"<{}>\"`""#,
    r#"x=`y=\`printf %s '<{}>'\`; printf %s "$y"`; printf %s "$x""#,
    r#"printf '<%s>' "${unset:-{}}""#,
    "printf '<%s>' ${unset:-{}}",
    "printf '<%s>' ${unset:-'{}'}",
    r#"x={}.y; printf '<%s%s>' "${x#{}.y}" "${x%.y}""#,
    "f() { printf '<%s>' {}; }; set -- a b; shift; f c",
    "# it's {}\nprintf '<%s>' {} # \"",
    r#"printf %s "$(case a in a) printf '<%s>' {};; esac)""#,
    r#"printf %s "$( (printf '<'); printf %s {} )>""#,
    "x=$(cat <<E\n<{}>\nE\n); printf %s \"$x\"",
    ": <<-'E'\n\tit's\n\tE\nprintf '<%s>' {}",
    "IFS=a; : $((1 << 2)) a#b $#; printf '<%s>' {}",
    r#"sh -c 'printf "<%s>" "$1"' sh {} 2>&1"#,
];

const ONLY_BASH: [&str; 5] = [
    r"printf %s $'\x3c{}\x3e'",
    r#": $'\''; printf %s $"<{}>""#,
    "cat <(printf '<%s>' {})",
    r#"a=(x {}); [[ {} == {} && a =~ ((a)|b) ]] && printf '<%s>' "${a[1]}""#,
    r#"x=a; printf '<%s>' "${x/a/{}}""#,
];

fn compile(line: &str, evaluation: Evaluation) -> Result<Arguments, String> {
    let line = Line::compile(line.as_bytes(), &Syntax::Standard, evaluation)?;
    Ok(Arguments::of_line(line, &Syntax::Standard))
}

fn input(body: &[u8]) -> Input<'_> {
    Input {
        body,
        number: Some(7),
        slot: 0,
    }
}

/// What `shell -c` prints with these arguments, in an empty directory.
fn stdout<'a>(shell: &str, arguments: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(shell);
    command.arg("-c").current_dir(&directory);
    let arguments = arguments.into_iter().map(OsStr::from_bytes);
    command.args(arguments).output().unwrap().stdout
}

fn run(shell: &str, line: &str, body: &[u8]) -> Result<Vec<u8>, String> {
    let arguments = compile(line, Evaluation::Refused)?.expand(&[input(body)], None)?;
    Ok(stdout(shell, arguments.iter().map(CString::as_bytes)))
}

fn shells_and_lines() -> Vec<(&'static str, &'static str)> {
    let in_bash = PORTABLE
        .iter()
        .chain(&ONLY_BASH)
        .map(|case| ("bash", *case));
    in_bash.chain(PORTABLE.map(|case| ("sh", case))).collect()
}

#[test]
fn every_line_passes_on_a_hostile_name() {
    let name = "-a  'b\" $(echo c) `echo d` \\ * ; & ${e} {} \nE\n)";
    for (shell, line) in shells_and_lines() {
        let printed = run(shell, line, name.as_bytes()).unwrap();
        let printed = String::from_utf8(printed).unwrap();
        assert_eq!(printed, format!("<{name}>"), "{shell}: {line}");
    }
}

#[test]
fn fuzz_the_program_receives_exactly_the_input() {
    let syntax = select(&b" \t\n'\"`$\\(){}[]*?;&|<>#!~=-\x01\x7f\xff"[..]);
    let bodies = vec(prop_oneof![1..=u8::MAX, syntax], 0..12);
    let cases = (select(shells_and_lines()), bodies);
    wq_fuzz::check(&cases, |((shell, line), body)| {
        let expected = [b"<", &body[..], b">"].concat();
        prop_assert_eq!(run(shell, line, &body), Ok(expected));
        Ok(())
    });
}

#[test]
fn fuzz_no_line_causes_a_panic() {
    let pieces =
        "{} ' \" ` $ \\ ( ) (( )) [ ] { } ${ $( $' < << <<< > & | ; # \n \t a = : .. case esac";
    let pieces = select(pieces.split(' ').chain([" "]).collect::<Vec<_>>());
    wq_fuzz::check(&vec(vec(pieces, 0..12), 20), |lines| {
        for line in lines {
            if let Ok(arguments) = compile(&line.concat(), Evaluation::Refused) {
                prop_assert!(arguments.expand(&[input(b"1")], None).is_ok());
            }
        }
        Ok(())
    });
}

#[test]
fn a_printed_line_does_the_same() {
    let name = "it's \"a\" `b` \\ $c\t";
    for line in PORTABLE.iter().chain(&ONLY_BASH) {
        let arguments = compile(line, Evaluation::Refused).unwrap();
        let shown =
            String::from_utf8(arguments.display(&[input(name.as_bytes())]).unwrap()).unwrap();
        let printed = String::from_utf8(stdout("bash", [shown.as_bytes()])).unwrap();
        assert_eq!(printed, format!("<{name}>"), "{shown}");
    }
}

#[test]
fn a_second_expansion_is_refused() {
    for line in [
        "wc >& {.}.log",
        "cd . && $SHELL -c \"echo {}\"",
        "time -p eval echo {}",
    ] {
        assert!(compile(line, Evaluation::Refused).is_err(), "{line}");
    }
    assert!(compile("wc {} &> {.}.log 2>&1 >&2", Evaluation::Refused).is_ok());
}

#[test]
fn arithmetic_takes_only_whole_numbers() {
    for (line, expected) in [
        ("echo $(( {} * 2 ))", "4"),
        (r#"echo "$(( (1 - {}) * {#} ))""#, "-7"),
        ("echo $[{}+1]", "3"),
        ("for i in {}; do echo $((i+1)); done", "3"),
        ("set -- {}; echo $(($1+1))", "3"),
        ("(( x = {} )); echo $x", "2"),
        ("for ((i = 1; i < {}; i++)); do echo $i; done", "1"),
        ("let x={}+1; echo $x", "3"),
        ("declare -i x={}; echo $x", "2"),
        ("[[ -n a && {} -gt 1 ]] && echo more", "more"),
        ("x=abcd; echo ${x:{}:1}", "c"),
        ("a=(x y z); echo ${a[{}]}", "z"),
        ("a[{}]=x; echo ${!a[@]}", "2"),
        ("n={}; m=$n; echo $((m + 1))", "3"),
        ("n={}; echo $((${n} + 1))", "3"),
    ] {
        let printed = String::from_utf8(run("bash", line, b"2").unwrap()).unwrap();
        assert_eq!(printed.trim_end(), expected, "{line}");
        for body in ["a[$(echo 1)]", "1.5", "", "-"] {
            let error = run("bash", line, body.as_bytes()).unwrap_err();
            assert!(error.contains("needs a whole number"), "{line}: {error}");
        }
    }
    assert_eq!(run("sh", "echo $((1-{}))", b"-3").unwrap(), b"4\n");
    for line in [
        "echo $(( $(printf %s {} | wc -c) ))",
        "f={}; echo $(( ${#f} ))",
        "set -- {}; echo $((1 + 2))",
        "[ {} -gt 1 ] || echo 3",
    ] {
        assert_eq!(run("bash", line, b"a b").unwrap(), b"3\n", "{line}");
    }
}

#[test]
fn no_input_runs_a_command_through_arithmetic_by_a_detour() {
    for line in [
        "f={}.x; echo $(( ${f%.x} + 1 ))",
        "n=$(echo {}); echo $((n + 1))",
        "read n <<< {}; echo $((n + 1))",
        "echo {} | while read n; do [[ $n -gt 1 ]] && echo 3; done",
        "f() { echo $(($1 + 1)); }; f {}",
        "declare -i n; n={}; echo 3",
        "for i in 1 2; do m=$((n + 1)); n={}; done; echo $m",
        "printf -v n %s {}; let n+=1; echo $n",
        "while read n; do echo $((n + 1)); done < <(echo {})",
        "g() { echo $(($1 + 1)); }; function f { shift; g $1; }; f a {}",
    ] {
        assert_eq!(run("bash", line, b"2").unwrap(), b"3\n", "{line}");
        for body in ["a[$(echo 1)]", "a[`echo 1`]", "a[${b@P}]"] {
            let error = run("bash", line, body.as_bytes()).unwrap_err();
            assert!(error.contains("could run a command"), "{line}: {error}");
        }
        let allowed = compile(line, Evaluation::Allowed).unwrap();
        assert!(
            allowed.expand(&[input(b"a[$(echo 1)]")], None).is_ok(),
            "{line}"
        );
    }
    for (line, body) in [
        ("i=$((i + 1)); printf %s {}", "[2010] Ke$ha (Don`t stop)"),
        (": $(({#} * 2)); printf %s {}", "a[$(echo 1)]"),
        (": $((RANDOM % 5)); printf %s {}", "use `ls`"),
        ("for ((i = 0; i < 1; i++)); do printf %s {}; done", "${a}"),
        ("s=$(date +%s); printf %s {}; : $(($(date +%s) - s))", "`a`"),
        ("f() { a[$1]={}; }; f 0; printf %s \"$a\"", "a b"),
        ("read i <<< ${x:+{}}0; a[$i]={}; printf %s \"$a\"", "a b"),
    ] {
        assert_eq!(run("bash", line, body.as_bytes()).unwrap(), body.as_bytes());
    }
}

#[test]
fn a_value_that_would_be_evaluated_needs_consent() {
    for line in [
        "eval echo {}",
        "cd x && A=1 command eval 'echo {.}'",
        r#"if true; then eval "$(echo {})"; fi"#,
        r#"f={}; eval "echo $f""#,
        "trap 'rm {}' EXIT",
        "cat x | sh -c 'echo {}'",
        r#"echo `xargs /bin/bash -ec "echo {}"`"#,
        "env -S 'echo {}' > x",
        "echo echo {} | bash",
        "bash <<< 'echo {}'",
        "sh -e <<E\necho {}\nE",
        "read {} < x",
        "printf -v {} a",
        r#"echo {} | while read -r f; do eval "wc $f"; done"#,
        r#"read <<< {}; sh -c "wc $REPLY""#,
        r#"printf -v f %s {}; eval "wc $f""#,
        r#"f() { eval "wc $1"; }; f {}"#,
        r#"f() { sh -c "wc $*"; }; f {}"#,
        "function f { eval wc {}; }; f",
        r#"f() { eval "${@}"; }; f {}"#,
        "echo {} | xargs sh -c",
        "echo {} | xargs -I % sh -c 'wc %'",
        "flock lock -c 'wc {}' > x",
        "flock -w 5 lock -c {} > x",
        "su -s /bin/sh me -c 'wc {}' > x",
        "echo {} | source /dev/stdin",
    ] {
        let error = compile(line, Evaluation::Refused).err().unwrap_or_default();
        assert!(error.contains("--body-as-code"), "{line}: {error}");
        assert!(compile(line, Evaluation::Allowed).is_ok(), "{line}");
    }
    for line in [
        r#"eval "$(tool init)"; tool {}"#,
        r#"f={}; eval 'wc "$f"' > {}.out"#,
        "sh -c 'echo {#}' > {}",
        "cat {} | sh",
        "bash script {} <<< {}",
        "read x < {}; export y={}",
        "echo eval {}",
        r#"echo {} | xargs sh -c 'wc "$1"' sh"#,
        "echo {} | xargs -I % wc %",
        "flock lock wc -c {} > x",
        r#"flock lock grep -c "error {}" log > x"#,
        r#"runuser -u me -- psql -c "VACUUM {}" > x"#,
        r#"echo {} | xargs -I % sh -c 'wc "$1"' sh %"#,
        "echo {} | xargs docker run -i image bash run.sh",
        r#"while read -r l; do export "$l"; done < .env; wc {}"#,
        r#"read pid < app.pid; trap "kill $pid" EXIT; wc {}"#,
        r#"mapfile -t -n {} a < f; read -p "Go {}? " b"#,
        r#"f() { sh -c "$1"; }; f 'make clean'; wc {}"#,
        r#"f() { printf -v "$1" %s "$2"; }; f out {}"#,
        "source {}; . ./env {}",
        r#"f() { wc "$1"; }; f {} | while read n; do echo "$n"; done"#,
    ] {
        assert!(compile(line, Evaluation::Refused).is_ok(), "{line}");
    }
}

#[test]
fn quoting_that_cannot_be_followed_is_refused() {
    for (line, reason) in [
        ("echo '{}", "`'` is not closed"),
        ("echo \"{}", "`\"` is not closed"),
        ("echo `cat {}", "backquote is not closed"),
        ("echo $(cat {}", "`$(` is not closed"),
        ("echo ${x:-{} a", "`${` is not closed"),
        ("echo $((cat {}) | wc)", "for a subshell"),
        (r"echo \{}", "follows a backslash"),
        ("echo ${}", "follows `$`"),
        ("echo ${{}%.x}", "put it in a variable"),
        ("echo {1..{}}", "seq"),
        (r#"echo "${x:-'{}'}""#, "shells disagree"),
        ("cat <<'E'\n{}\nE", "quoted delimiter"),
        ("cat <<{}", "plain text"),
        (&"$(".repeat(100_000), "32 levels"),
        (&"${a:-\"".repeat(100_000), "32 levels"),
    ] {
        let error = compile(line, Evaluation::Allowed).err().unwrap_or_default();
        assert!(error.contains(reason), "{line:.40}: {error}");
    }
}
