//! Refuses a command such as `sh -c 'gzip' {}`, whose script cannot see the input that follows it.
//!
//! A plain worker runs such a command, because the programs in the script may need only their task's ID or headers.

use crate::consume::CommandArgs;
use crate::consume::refusals::TypedLine;
use std::ffi::OsString;
use wq_base::{Fault, Kind};
use wq_slots::functions_in;
use wq_template::inline_script;

const NEVER_SEES_INPUT: &str = "the script after -c never sees its input; to ignore the input, end the script with \
    ` # $0`; otherwise read the input as \"$1\", as in sh -c 'gzip \"$1\"' sh {}";

/// The words with which a script can read its arguments, or run other code that reads them.
const READERS: [&str; 11] = [
    ".",
    "source",
    "eval",
    "for",
    "select",
    "getopts",
    "shift",
    "set",
    "declare",
    "typeset",
    "zparseopts",
];

/// Parts of the names of the variables and files that hold a script's arguments or describe its task.
const SOURCES: [&str; 5] = ["argv", "ARGV", "ZSH_ARGZERO", "cmdline", "TASK_"];

pub fn check(command: &CommandArgs, line: &TypedLine) -> Result<(), Fault> {
    let has_input_on_stdin = command.forces_stdin() || !command.display()?.contains_body();
    if command.is_line() || has_input_on_stdin {
        return Ok(());
    }
    let Some(at) = inline_script(command.words()) else {
        return Ok(());
    };

    let (start, arguments) = command.words().split_at(at + 1);
    let has_input = |words: &[OsString]| words.iter().any(|word| command.has_placeholder(word));
    if !has_input(arguments) || has_input(start) || may_read_input(&start[at]) {
        return Ok(());
    }

    // Only a single command shows where the input belongs.
    let script = start[at].to_string_lossy();
    if script.contains(['|', ';', '&', '\n', '#', '(']) {
        return Err(Fault::new(Kind::Usage, NEVER_SEES_INPUT));
    }

    let mut corrected = start.to_vec();
    corrected[at].push(" \"$@\"");
    if has_input(&arguments[..1]) {
        corrected.push("sh".into());
    }
    corrected.extend_from_slice(arguments);
    Err(line
        .clone()
        .with_command(corrected)
        .refusal(NEVER_SEES_INPUT))
}

/// Whether `script` has any means of learning its input.
fn may_read_input(script: &OsString) -> bool {
    // A function has arguments of its own, but shares `$0` and the variables.
    let in_function = functions_in(script.clone()).values().any(|(_, body)| {
        let body = body.to_string_lossy();
        has_source(&body) || parameters(&body).any(|name| name.starts_with('0'))
    });

    let script = script.to_string_lossy();
    let is_argument = |c: char| c.is_ascii_digit() || "@*#!_".contains(c);
    let mut words = script.split(|c: char| c.is_whitespace() || ";&|(){}`\\'\"".contains(c));
    in_function
        || has_source(&script)
        || parameters(&script).any(|name| name.starts_with(is_argument))
        || words.any(|word| READERS.contains(&word))
}

fn has_source(code: &str) -> bool {
    SOURCES.iter().any(|source| code.contains(source))
}

/// Returns the text after each `$` or `${` of `code`.
fn parameters(code: &str) -> impl Iterator<Item = &str> {
    let names = code.split('$').skip(1);
    names.map(|name| name.trim_start_matches('{'))
}
