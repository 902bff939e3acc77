//! Checks `--help` and the manual pages against the commands' behaviour.

use crate::env::{self, Scratch, command, spawn};
use std::fs;
use std::process::Command;

const COMMANDS: [&str; 2] = ["new_task", "worker"];

fn output(name: &str, arguments: &[&str]) -> String {
    let mut command = command(name);
    command.args(arguments);
    spawn(command).ended().expect(0).stdout
}

/// The section of `--help` with this heading.
fn section(name: &str, heading: &str) -> String {
    let help = output(name, &["--help"]);
    let (_, section) = help.split_once(&format!("\n{heading}:\n")).unwrap();
    let lines = section.lines();
    let lines: Vec<&str> = lines
        .take_while(|line| line.is_empty() || line.starts_with(' '))
        .collect();
    lines.join("\n")
}

/// The first words of the lines of a section.
fn terms(section: &str) -> Vec<&str> {
    let lines = section.lines();
    lines
        .filter_map(|line| line.split_whitespace().next())
        .collect()
}

#[test]
fn every_exit_code_is_named() {
    let code = fs::read_to_string(env::root().join("crates/base/src/fault.rs")).unwrap();
    let numbers = ["ExitCode(", "Self("].into_iter();
    let numbers = numbers.flat_map(|begin| code.split(begin).skip(1));
    let codes = numbers.filter_map(|rest| rest.split_once(')').map(|(number, _)| number));
    let codes: Vec<&str> = codes.filter(|code| code.parse::<u8>().is_ok()).collect();
    assert_eq!(codes.len(), 10, "the codes of {code}");
    for name in COMMANDS {
        let section = section(name, "Exit status");
        for code in &codes {
            assert!(terms(&section).contains(code), "{name}: {code}\n{section}");
        }
    }
}

#[test]
fn examples_are_valid_command_lines() {
    // Each example goes through the real argument parser, but sends nothing.
    const FUNCTIONS: &str =
        "check() { local name=$1; shift; \"$name\" --generate man \"$@\" >/dev/null; }
         new_task() { check \"$NEW_TASK\" \"$@\"; }; worker() { check \"$WORKER\" \"$@\"; }";
    for name in COMMANDS {
        let examples = section(name, "Examples");
        let lines = examples
            .lines()
            .filter_map(|line| line.strip_prefix("    "));
        let short = output(name, &["-h"]);
        let first = short.split_once("\nExamples:\n").unwrap().1.lines();
        let lines: Vec<&str> = lines.chain(first).collect();
        assert!(lines.len() >= 5, "{examples}");
        for line in lines {
            let mut bash = Command::new("bash");
            // `pipefail` stays off, because a writer to an unread pipe dies of SIGPIPE.
            bash.args(["-euc", &format!("{FUNCTIONS}\n{line}")]);
            bash.current_dir(env::root().join("docs"));
            bash.env("NEW_TASK", env!("CARGO_BIN_EXE_new_task"));
            bash.env("WORKER", env!("CARGO_BIN_EXE_worker"));
            let ended = spawn(bash).ended().expect(0);
            assert!(line.contains(name), "{line}: {ended}");
        }
    }
}

#[test]
fn help_fits_a_screen() {
    for name in COMMANDS {
        let short = output(name, &["-h"]);
        assert!(short.lines().count() <= 41, "{short}");
        assert!(short.contains("--queue <NAME>"), "{short}");
        let (_, ending) = short.split_once("\nExamples:\n").expect(&short);
        let is_example = |line: &str| line.starts_with(&format!("  {name} ")) && line.len() <= 80;
        assert!(ending.lines().all(is_example), "{short}");
        for word in ["{}", "--fields", "--quiet"] {
            assert!(short.contains(word), "{word}: {short}");
        }
        assert!(!short.contains("--heartbeat"), "{short}");
        let long = output(name, &["--help"]);
        assert!(long.contains("--heartbeat"));
        // The sections from "Exit status" onwards are not wrapped to the terminal width.
        let (_, sections) = long.split_once("\nExit status:\n").unwrap();
        assert!(sections.lines().all(|line| line.len() <= 80), "{sections}");
    }
}

#[test]
fn short_help_has_what_a_first_job_needs() {
    for (name, words) in [
        ("worker", "--retries --timeout --until-done {.} {/} {//}"),
        ("worker", "simulate dot acknowledge --prefetch qos"),
        (
            "new_task",
            "--history --skip-sent --priority --max-priority",
        ),
    ] {
        let short = output(name, &["-h"]);
        for word in words.split(' ') {
            assert!(short.contains(word), "{word}: {short}");
        }
    }
}

#[test]
#[ignore = "needs man"]
fn the_manual_pages_render() {
    for name in COMMANDS {
        let page = output(name, &["--generate", "man"]);
        let file = Scratch::file("page", &page);
        let mut man = Command::new("sh");
        man.args([
            "-ec",
            "man --warnings -l \"$1\" | col -bx",
            "sh",
            file.as_str(),
        ]);
        man.env("MANWIDTH", "80").env("LC_ALL", "C.UTF-8");
        let ended = spawn(man).ended().expect(0);
        assert_eq!(ended.stderr, "", "{ended}");
        let headings = ended.stdout.lines();
        let headings = headings.filter(|line| line.starts_with(char::is_uppercase));
        // Only worker has placeholders and subcommands.
        let headings: Vec<&str> = headings
            .filter(|line| !["PLACEHOLDERS", "SUBCOMMANDS"].contains(line))
            .collect();
        let expected = "NAME, SYNOPSIS, DESCRIPTION, OPTIONS, EXIT STATUS, ENVIRONMENT, SIGNALS, \
                        FILES, EXAMPLES, SEE ALSO";
        assert_eq!(headings.join(", "), expected, "{ended}");
        let short = output(name, &["-h"]);
        let usage = short.lines().find_map(|line| line.strip_prefix("Usage: "));
        assert!(ended.stdout.contains(usage.unwrap()), "{ended}");
        assert!(ended.stdout.contains("--password-file FILE"), "{ended}");
        // Options and examples must work when pasted into a shell.
        let is_plain = |c: char| c.is_ascii() || c == '\u{2019}';
        let odd: String = ended.stdout.chars().filter(|c| !is_plain(*c)).collect();
        assert_eq!(odd, "", "{ended}");
    }
}

#[test]
fn manual_pages_and_completions_are_installed() {
    let directory = std::env::temp_dir().join(env::unique("share"));
    for name in COMMANDS {
        output(name, &["--generate-to", directory.to_str().unwrap()]);
        for (what, place) in [
            (
                "complete-bash",
                format!("bash-completion/completions/{name}"),
            ),
            ("complete-zsh", format!("zsh/site-functions/_{name}")),
            (
                "complete-fish",
                format!("fish/vendor_completions.d/{name}.fish"),
            ),
            ("man", format!("man/man1/{name}.1")),
        ] {
            let written = fs::read_to_string(directory.join("share").join(place)).unwrap();
            assert_eq!(written, output(name, &["--generate", what]));
        }
    }
    fs::remove_dir_all(&directory).unwrap();
    let mut command = command("worker");
    command.args(["--generate-to", "/dev/null"]);
    spawn(command)
        .ended()
        .expect(74)
        .says("cannot write /dev/null/share");
}

#[test]
fn the_short_help_of_a_run_fits_a_screen_and_ends_with_examples() {
    // Without a terminal, lines wrap at 100 columns, so a line that is too wide for 80 stays visible here.
    let short = output("worker", &["run", "-h"]);
    assert!(short.lines().count() <= 50, "{short}");
    assert!(short.contains("--ok-exit"), "{short}");
    for line in short.lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }

    let (_, ending) = short.split_once("\nPlaceholders:\n").expect(&short);
    for word in ["{}", "{.}", "{/}", "{//}", "{#}", "{%}", ":::", "--resume"] {
        assert!(ending.contains(word), "{word}: {short}");
    }

    let (_, examples) = ending.split_once("\nExamples:\n").expect(&short);
    let is_example = |line: &str| line.contains("worker run ");
    assert!(examples.lines().all(is_example), "{short}");
}

#[test]
fn the_help_of_quiet_says_that_important_warnings_remain() {
    for (name, arguments) in [
        ("new_task", &["--help"][..]),
        ("worker", &["--help"]),
        ("worker", &["run", "--help"]),
    ] {
        let help = output(name, arguments);
        assert!(help.contains("Errors, important warnings"), "{help}");
        assert!(!help.contains("only errors"), "{help}");
    }
}

#[test]
fn the_help_of_a_run_is_complete_and_in_its_own_terms() {
    let long = output("worker", &["run", "--help"]);
    for option in ["dry-run\n", "ok-exit", "workdir", "quiet", "env", "cacert"] {
        assert!(long.contains(&format!("  --{option}")), "{option}: {long}");
    }
    let headings = long.lines().filter_map(|line| line.strip_suffix(':'));
    let headings: Vec<_> = headings.filter(|it| !it.starts_with(' ')).collect();
    let expected = "Job, Inputs, Command, Output, Failures, Speed and load, Hosts, Broker";
    assert!(headings.join(", ").ends_with(expected), "{long}");
    for word in [" task", " body", "dead letter", "workers", "worker --help"] {
        assert!(!long.contains(word), "{word}: {long}");
    }
}

#[test]
fn the_help_subcommand_prints_the_long_help() {
    for names in [&[][..], &["run"], &["broker"], &["dead", "replay"]] {
        let by_subcommand = output("worker", &[&["help"], names].concat());
        let by_option = output("worker", &[names, &["--help"]].concat());
        assert_eq!(by_subcommand, by_option, "{names:?}");
    }

    let main_help = output("worker", &["--help"]);
    assert_eq!(output("worker", &["help", "help"]), main_help);
    assert_eq!(output("worker", &["help", "-q", "videos"]), main_help);
}

#[test]
fn a_guessed_subcommand_leads_to_the_real_one() {
    for (line, advice) in [
        ("top", "`worker status --watch`"),
        ("help top", "there is no subcommand `top`"),
        ("help dead run", "there is no subcommand `run`"),
        ("-q videos help", "write `help` first"),
        ("dead help", "write `help` first"),
    ] {
        let mut command = command("worker");
        command.args(line.split(' '));

        let ended = spawn(command).ended().expect(2).says(advice);

        assert!(!ended.stderr.contains("put `--`"), "{ended}");
    }
}

#[test]
#[ignore = "needs man"]
fn the_advice_after_installing_lets_man_find_the_pages() {
    env::require_program("man");
    let directory = tempfile::tempdir().unwrap();
    let mut install = command("worker");
    install.args(["--generate-to", "my prefix"]);
    install.current_dir(&directory);
    let installed = spawn(install).ended().expect(0);

    let (_, advice) = installed.stderr.trim_end().rsplit_once(": ").unwrap();
    let mut man = Command::new("sh");
    man.args(["-c", &format!("{advice}; man -w worker")]);
    man.env_remove("MANPATH");
    let found = spawn(man).ended().expect(0);

    let page = "/my prefix/share/man/man1/worker.1\n";
    assert!(found.stdout.ends_with(page), "{found}");
}
