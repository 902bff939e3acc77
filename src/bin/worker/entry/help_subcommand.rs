//! `worker help [SUBCOMMAND]...`, which stands for `worker [SUBCOMMAND]... --help`.
//!
//! clap's own `help` subcommand would ignore the layout that `cli` gives to the help.

use clap::Command;
use std::ffi::OsString;

/// Whether these command-line `arguments` call `worker help`.
pub(super) fn is_called(arguments: &[OsString]) -> bool {
    arguments.get(1).is_some_and(|word| word == "help")
}

/// Rewrites the `arguments` of `worker help` to use `--help`. Fails if they name a subcommand that `program` lacks.
pub(super) fn rewrite(arguments: &[OsString], program: &Command) -> Result<Vec<OsString>, String> {
    let mut rewritten = vec![OsString::from(program.get_name())];
    let mut command = program;

    let words = arguments.iter().skip(1).map(|word| word.to_string_lossy());
    let before_options = words.take_while(|word| !word.starts_with('-'));
    for name in before_options.filter(|word| word != "help") {
        command = command.find_subcommand(&*name).ok_or_else(|| {
            format!("there is no subcommand `{name}`; `worker help` lists the subcommands")
        })?;
        rewritten.push(command.get_name().into());
    }

    rewritten.push("--help".into());
    Ok(rewritten)
}
