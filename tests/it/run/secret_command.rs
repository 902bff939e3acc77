//! A key in a command stays out of stderr, unless stderr is a terminal, and out of all that is stored with a task.

use super::User;
use crate::env::{self, Terminal};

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
run --resume ./call SECRET-4 {} more ::: a bad
run ./call SECRET-5 {} ::: c
run --resume

run --resume night ./call SECRET-6 {} ::: a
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
    let mut ended = user.long_bash(&format!("NAME={name}; {CALLS}"));
    assert!(!ended.stderr.contains("SECRET"), "{ended}");

    for message in [
        "resuming job",
        "to continue with the new list instead",
        "to use the new list",
        "changes",
        "is outdated",
        "to continue that job instead",
        "starting a new job, because",
        "going back to job",
        "if `night` is the job's name",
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

/// The arguments of `worker` for each message that is about one word, with what the message says in a log.
const WORDS: &[(&str, &str)] = &[
    // A program that cannot run.
    (
        "-- './post -H SECRET'",
        "cannot run word 1 of COMMAND: COMMAND is not run by a shell",
    ),
    (
        "-- KEY=SECRET post",
        "cannot run word 1 of COMMAND: not found in PATH",
    ),
    ("-- key=SECRET", "write ./NAME"),
    (
        "run https://host/SECRET ::: a",
        "cannot run word 1 of COMMAND",
    ),
    (
        "run ./broken=SECRET ::: a",
        "cannot run word 1 of COMMAND: Exec format error",
    ),
    (
        "run -S : --transfer https://host/SECRET ::: a",
        "cannot send word 1 of COMMAND",
    ),
    (
        "run -S : --transfer ../key:SECRET ::: a",
        "word 1 of COMMAND cannot travel",
    ),
    (
        "run '(true {}) SECRET' ::: a",
        "unexpected token (not shown outside a terminal)",
    ),
    // Usage errors.
    ("'./post -H SECRET'", "'<argument 1>'"),
    ("status './post -H SECRET'", "'<argument 2>'"),
    (
        "run -j './post -H SECRET' ::: a",
        "invalid value '<argument 3>'",
    ),
    (
        "run --timeout './post -H SECRET' ::: a",
        "invalid value '<argument 3>'",
    ),
    (
        "run -S : --env KEY=SECRET true ::: a",
        "invalid value '<argument 5>' for '--env",
    ),
    (
        "run -S : --env PATH,SECRET-01234 true ::: a",
        "name 2 of --env: there is no such variable",
    ),
    (
        "run --resume KEY=SECRET post",
        "the word after --resume is no job",
    ),
];

fn user_with_programs() -> User {
    let user = User::new();
    user.bash("echo '#!/bin/sh' > key=SECRET; echo true > broken=SECRET; chmod +x *SECRET")
        .expect(0);
    user
}

#[test]
fn a_log_has_the_position_of_a_word() {
    let user = user_with_programs();
    for (arguments, message) in WORDS {
        let ended = user.bash(&format!("worker {arguments}")).says(message);
        assert!(!ended.stderr.contains("SECRET"), "{ended}");
    }
}

#[test]
fn a_terminal_shows_the_word() {
    let user = user_with_programs();
    // The worker may store the error of a program that it has found, but cannot start.
    let printed = WORDS.iter().filter(|(line, _)| !line.contains("broken"));

    for (arguments, _) in printed {
        let script = format!(r#""$0" {arguments}"#);
        let command = user.wrapped(&["bash", "-c", &script], &user.command(""));
        let (_, screen) = Terminal::run(&command, 400, 50).ended();
        assert!(screen.contains("SECRET"), "{arguments}: {screen}");
    }
}

#[test]
fn nothing_that_is_stored_has_a_word_although_stderr_is_a_terminal() {
    for (command, error) in [
        (
            "true {city} -d '{key:SECRET}'",
            "no field for the text in braces in word 4 of COMMAND",
        ),
        (
            "true {SECRET-01234}",
            "no field for the text in braces in word 2 of COMMAND",
        ),
        (
            "'true {city} { key: SECRET }'",
            "no field for a text in braces",
        ),
        ("true {town} SECRET", "no field `town`"),
        (
            "'{ keys=(SECRET); false {city}; } | cat'",
            "has failed before a pipe",
        ),
        ("'keys=(SECRET); false {city}'", r#""name":"false-"#),
    ] {
        let user = User::new();
        user.write("rows", "city,country\nOslo,NO\n");
        let script =
            format!(r#""$0" run --retries 0 --log-format json --csv rows {command} > events"#);
        let run = user.wrapped(&["bash", "-c", &script], &user.command(""));
        let (code, screen) = Terminal::run(&run, 400, 50).ended();
        assert_eq!(code, 1, "{screen}");

        // Only the event `job` is meant to have the command.
        let stored = user.bash(
            r#"for list in history dead; do worker $list list --job last --log-format json || exit; done
               worker jobs --log-format json | cat events - | sed -E 's/"command":"([^"\]|\\.)*"//'"#,
        );
        assert!(stored.stdout.contains(error), "{stored}");
        assert!(
            stored.stdout.contains(r#""event":"dead_letter""#),
            "{stored}"
        );
        assert!(!stored.stdout.contains("SECRET"), "{stored}");
    }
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

    let edited = user.command(&line.replace("true SECRET", "--changed skip true OTHER"));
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

#[test]
fn each_placeholder_in_a_log_leads_to_the_whole_command() {
    let user = User::new();
    let name = env::unique("advice");
    let command = format!("test {{}} = a -o {} = END", "long".repeat(30));
    user.write("list", "a\nb\n");
    user.worker(&format!("run -q {name} --retries 0 -f list {command}"))
        .expect(1);
    let advised = format!("worker jobs --job {name}");

    user.write("list", "a\nc\n");
    let edited = user.worker(&format!("run --resume {name}")).stderr;
    let status = user.worker(&format!("status --job {name}")).stderr;
    for log in [edited, status] {
        let suggested = log.matches("-- <COMMAND>").count();
        assert!(suggested > 0, "{log}");
        assert_eq!(log.matches(&advised).count(), suggested, "{log}");
    }

    let jobs = user.command(&format!("jobs --job {name}"));
    let (_, screen) = Terminal::run(&jobs, 80, 24).ended();
    assert!(screen.replace('\n', "").contains("END"), "{screen}");
}
