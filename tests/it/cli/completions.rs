//! Shell completions, tested in real shells.

use crate::env::{self, Ended, Scratch, command, spawn};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

fn generate(name: &str, what: &str) -> Scratch {
    let mut generate = command(name);
    generate.args(["--generate", what]);
    Scratch::file("generated", spawn(generate).ended().expect(0).stdout)
}

/// Runs a script with the completions of `name` as its first argument.
fn run(shell: &[&str], script: &str, name: &str) -> Ended {
    let file = generate(name, &format!("complete-{}", shell[0]));
    let mut command = Command::new(shell[0]);
    command.args(&shell[1..]).arg(script);
    if shell[0] != "fish" {
        command.arg("shell");
    }
    command.arg(file.as_str()).current_dir(env::root());
    spawn(command).ended().expect(0)
}

/// Runs `before`, then returns bash's completions for the last of `words`.
fn bash(before: &str, words: &[&str]) -> Vec<String> {
    let words: Vec<String> = words.iter().map(|word| format!("'{word}'")).collect();
    let name = words[0].trim_matches('\'');
    // Only readline may call compopt.
    let script = format!(
        "source \"$1\"; complete -p {name} >/dev/null; compopt() {{ :; }}; {before}
         COMP_WORDS=({}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
         _{name} {name} \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"
         printf '%s\\n' \"${{COMPREPLY[@]}}\"",
        words.join(" ")
    );
    let ended = run(&["bash", "--norc", "-ec"], &script, name);
    ended.stdout.lines().map(str::to_owned).collect()
}

#[test]
fn bash_completes_options_and_file_arguments() {
    for (line, whole) in [
        ("worker --exit-w", "--exit-when-empty"),
        ("worker --password-file READ", "README.md"),
        ("worker --cacert READ", "README.md"),
        ("worker --cert READ", "README.md"),
        ("worker --key READ", "README.md"),
        ("worker --retries READ", "READ"),
        ("worker --queue READ", "READ"),
        ("new_task --confirm", "--confirm-timeout"),
        ("new_task --file READ", "README.md"),
        ("new_task -f READ", "README.md"),
        ("new_task --body-file READ", "README.md"),
        ("new_task --unsent READ", "README.md"),
        ("new_task --cacert READ", "README.md"),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        assert_eq!(bash("", &words), [whole], "{line}");
    }
}

#[test]
fn bash_completes_the_command_after_a_double_dash() {
    let directory = std::env::temp_dir().join(env::unique("path"));
    std::fs::create_dir(&directory).unwrap();
    let program = directory.join("encode-films");
    std::fs::write(&program, "#!/bin/sh\n").unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("PATH=$PATH:{}", directory.display());
    let programs = bash(&path, &["worker", "-j", "2", "--", "encode-f"]);
    // An empty reply makes bash fall back to file names.
    let arguments = bash(&path, &["worker", "--", "encode-films", "--exit-w"]);
    std::fs::remove_dir_all(&directory).unwrap();
    assert_eq!(programs, ["encode-films"]);
    assert_eq!(arguments, [""]);
}

#[test]
fn bash_leaves_the_command_to_bash_completion() {
    for function in ["_command_offset", "_comp_command_offset"] {
        let before = format!("{function}() {{ COMPREPLY=(\"from word $1\"); }}");
        let words = ["worker", "-j", "2", "--", "git", "--exit-w"];
        assert_eq!(bash(&before, &words), ["from word 4"], "{function}");
    }
}

#[test]
#[ignore = "needs zsh"]
fn zsh_loads_the_completions_and_completes_the_command_after_a_double_dash() {
    env::require_program("zsh");
    // zsh completes only in its line editor, so the completion functions are replaced by `echo`.
    let script = "autoload -Uz compinit; compinit -D; source $1; echo $_comps[NAME]
         _arguments() { echo options }; _normal() { echo word $CURRENT of $words }
         for line in 'NAME -- encode-f' 'NAME -j 2 -- git che' 'NAME --exit-w' 'NAME --'; do
             words=(${=line}); CURRENT=$#words; _NAME
         done";
    for (name, command) in [
        ("worker", "word 1 of encode-f\nword 2 of git che\n"),
        ("new_task", "options\noptions\n"),
    ] {
        let ended = run(&["zsh", "-fc"], &script.replace("NAME", name), name);
        let expected = format!("_{name}\n{command}options\noptions\n");
        assert_eq!(ended.stdout, expected, "{ended}");
    }
}

#[test]
#[ignore = "needs fish"]
fn fish_completes_options_files_and_commands() {
    env::require_program("fish");
    for (line, first) in [
        ("worker --exit-w", "--exit-when-empty"),
        ("worker --password-file READ", "README.md"),
        ("worker -j 2 -- sha256su", "sha256sum"),
        ("worker -- sha256sum READ", "README.md"),
    ] {
        let script = format!("source $argv[1]; complete -C '{line}'");
        let ended = run(&["fish", "--no-config", "-c"], &script, "worker");
        assert!(ended.stdout.starts_with(first), "{line}: {ended}");
        assert_eq!(ended.stdout.lines().count(), 1, "{line}: {ended}");
    }
}
