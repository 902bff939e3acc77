//! A key in a job's command stays out of stderr, unless stderr is a terminal.

use super::User;
use crate::env::Terminal;

/// Each line passes a message that is about the job's command. `call` fails for an input that starts with `bad`.
const CALLS: &str = r#"
printf '#!/bin/sh\ncase $2 in bad*) [ -e fixed ] ;; slow) touch began; until [ -e go ]; do sleep 0.02; done ;; esac\n' > call
chmod +x call
run() { worker run --retries 0 "$@"; }
night() { key=$1; shift; run --resume -q "$NAME" ./call "$key" {} "$@"; }

echo data > a; printf 'a\nbad\n' > list
night SECRET-1 < list
echo other data > a; echo b >> list
worker status --job "$NAME"
run --resume "$NAME"
night SECRET-2 < list
worker jobs > jobs

worker delete --yes --job "$NAME"
run ./call SECRET-3 {} ::: a bad
run ./call SECRET-3 {} ::: a bad
run --resume ./call SECRET-3 {} ::: a bad
run --resume ./call SECRET-3 {} more ::: a bad
run --resume ./call SECRET-4 {} more ::: a bad
run ./call SECRET-5 {} ::: c
run --resume

run --resume night ./call SECRET-6 {} ::: a
run --resume true ./call SECRET-6 {} ::: a
run 'missing-program SECRET-7 {}' ::: a
run './call SECRET-7 {} |' ::: a
run -S : './call SECRET-8 {}' ::: a bad
run -S : --verbose missing-program SECRET-8 {} ::: a

run -q "$NAME" --verbose --halt now,fail=1 ./call SECRET-9 {} < <(echo bad; until [ -e go ]; do sleep 0.02; done)
worker --job "$NAME"
touch fixed
night SECRET-9 ::: slow &
until [ -e began ]; do sleep 0.02; done
worker --job "$NAME" 2> joined &
until [ -s joined ]; do sleep 0.02; done
touch go; wait; cat joined >&2
run --resume "$NAME"
"#;

#[test]
fn no_message_in_a_log_repeats_the_command() {
    let user = User::new();
    let name = crate::env::unique("night");
    let mut ended = user.bash(&format!("NAME={name}; {CALLS}"));
    assert!(!ended.stderr.contains("SECRET"), "{ended}");

    for message in [
        "resuming job",
        "to continue with the new list instead",
        "to use the new list",
        "changes",
        "without --resume and -q: worker run",
        "to continue that job instead",
        "has nearly the same command",
        "if this line corrects job",
        "going back to job",
        "if `night` is the job's name",
        "if `true` is the job's name",
        "the shell cannot read COMMAND",
        "is not running; to resume it",
        "joining job",
        "is done",
    ] {
        ended = ended.says(message);
    }

    let jobs = std::fs::read_to_string(user.path("jobs")).unwrap();
    assert!(jobs.contains("./call SECRET-2"), "{jobs}");
}

#[test]
fn a_terminal_shows_the_command() {
    let user = User::new();
    let name = crate::env::unique("shown");
    let line = format!("run --resume -q {name} true SECRET ::: a");
    user.worker(&line).expect(0);

    let (code, screen) = Terminal::run(&user.command(&format!("{line} b")), 200, 24).ended();
    assert_eq!(code, 0, "{screen}");
    assert!(screen.contains(": true SECRET {}"), "{screen}");

    let edited = user.command(&line.replace("SECRET", "OTHER"));
    let (_, screen) = Terminal::run(&edited, 200, 24).ended();
    assert!(screen.contains("it was: true SECRET {}"), "{screen}");
}

#[test]
fn the_advice_in_a_log_runs_only_once_the_command_is_filled_in() {
    let user = User::new();
    user.write("list", "a\nb\n");
    let command = "'test {} = a -o -e fixed && echo {} # SECRET'";

    // Only the whole list brings a dropped input back.
    let first = user.bash(&format!(
        "worker run --retries 0 --on-failure drop {command} < list > out"
    ));
    let first = first.says("replace <COMMAND> with the job's command");
    let advice = first
        .stderr
        .lines()
        .find(|line| line.starts_with("  worker run"))
        .unwrap();

    user.write("fixed", "");
    user.bash(advice).expect(2).says("syntax error");
    user.bash(&advice.replace("<COMMAND>", command)).expect(0);
    assert_eq!(std::fs::read(user.path("out")).unwrap(), b"a\nb\n");
}

#[test]
fn a_variable_in_a_shell_line_is_stored_nowhere() {
    let user = User::new();
    user.bash(
        r#"export KEY=SECRET
           worker run --resume --joblog log --output {}.out 'echo "$KEY" | wc -c > {out}; : {}' ::: a b 2> messages
           worker jobs > jobs
           cat a.out; grep -r SECRET . "$XDG_STATE_HOME""#,
    )
    .expect(1);
    assert_eq!(std::fs::read(user.path("a.out")).unwrap(), b"7\n");
}
