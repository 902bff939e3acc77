//! Shell completions.

use clap::{Arg, Command, ValueHint};
use clap_complete::Shell;

/// Generates the completion script of `command` for `shell`.
pub(super) fn completions(shell: Shell, command: Command) -> String {
    let takes_command_line = command
        .get_arguments()
        .any(|argument| argument.get_value_hint() == ValueHint::CommandWithArguments);
    let mut command = command.mut_args(without_file_completion);

    let name = command.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, &name, &mut script);
    let script = String::from_utf8_lossy(&script).into_owned();
    if !takes_command_line {
        return script;
    }

    // Add shell code that completes the words after `--` as a command line of their own.
    let insert_after =
        |anchor: &str, code: &str| script.replacen(anchor, &format!("{anchor}{code}"), 1);
    match shell {
        Shell::Bash => insert_after("    COMPREPLY=()\n", include_str!("command.bash")),
        Shell::Zsh => {
            let script = insert_after(&format!("_{name}() {{\n"), include_str!("command.zsh"));
            // clap's script wrongly expects the subcommand as the second word, after COMMAND.
            expect_subcommand_as_first_word(&script)
        }
        Shell::Fish => script + &include_str!("command.fish").replace("NAME", &name),
        _ => script,
    }
}

/// Turns off the shell's default completion of file names for `argument` if it is an option whose value is not a path.
/// Positional arguments keep that completion, because they are often paths.
fn without_file_completion(argument: Arg) -> Arg {
    let is_no_file = match argument.get_value_hint() {
        ValueHint::Unknown => {
            argument.get_possible_values().is_empty() && !argument.is_positional()
        }
        hint => hint == ValueHint::CommandWithArguments,
    };

    if is_no_file && argument.get_action().takes_values() {
        argument.value_hint(ValueHint::Other)
    } else {
        argument
    }
}

/// Corrects clap's zsh completion script, which expects the subcommand as the second word, after the positional COMMAND
/// argument. The subcommand is in fact the first word.
fn expect_subcommand_as_first_word(script: &str) -> String {
    let lines = script.split_inclusive('\n');
    let script: String = lines
        .filter(|line| !line.starts_with("'::command -- "))
        .collect();
    script.replace("$line[2]", "$line[1]")
}
