//! Finds the programs of commands, and the scripts that look after their pipes themselves.

use super::producers::INTRODUCERS;
use crate::line::scanner::tokenize;
use crate::line::token::{Kind, Token};
use memchr::memmem;
use wq_base::command_text::{Destination, Part};

/// The programs with which a script ends its own processes. A producer that it has killed has not failed.
const KILLERS: &str = "kill pkill killall jobs";

/// The commands that run the program in their arguments.
const WRAPPERS: &str = "xargs sudo command builtin exec";

/// Whether a script can see the exit codes in its pipelines.
pub(super) fn minds_own_pipes(text: &[u8]) -> bool {
    mentions(text, "pipefail") || mentions(text, "PIPESTATUS")
}

/// Whether a script may get the exit code of `<(…)` or `>(…)`, with `wait $!`.
pub(super) fn minds_own_substitutions(text: &[u8]) -> bool {
    mentions(text, "wait") && (mentions(text, "$!") || mentions(text, "${!}"))
}

/// Whether a script would notice a guard, because it kills its own processes or traps their errors.
pub(super) fn would_notice_guards(lists: &[Vec<Token>]) -> bool {
    let mut commands = lists.iter().flat_map(|list| commands(list));
    commands.any(|words| kills_or_traps_errors(&words))
}

pub(super) fn mentions(text: &[u8], word: &str) -> bool {
    memmem::find(text, word.as_bytes()).is_some()
}

fn kills_or_traps_errors(words: &[&[u8]]) -> bool {
    match words {
        [b"trap", b"--", code, signals @ ..] | [b"trap", code, signals @ ..] => {
            signals
                .iter()
                .any(|signal| signal.eq_ignore_ascii_case(b"ERR"))
                || has_killer(code)
        }
        [b"eval", code @ ..] => has_killer(&code.join(&b' ')),
        _ => is_killer(words),
    }
}

fn has_killer(code: &[u8]) -> bool {
    let lists = tokenize(code).unwrap_or_default();
    lists
        .iter()
        .flat_map(|list| commands(list))
        .any(|words| is_killer(&words))
}

fn is_killer(words: &[&[u8]]) -> bool {
    let is_before_program = |word: &[u8]| {
        is_one_of(word, WRAPPERS) || word.starts_with(b"-") || word.iter().all(u8::is_ascii_digit)
    };
    let program = words.iter().find(|word| !is_before_program(word));
    program.is_some_and(|program| is_one_of(file_name(program), KILLERS))
}

/// Returns the name by which an error refers to the producer `tokens`. It needs no escapes within single quotes.
pub(super) fn name(tokens: &[Token]) -> String {
    // The values of an array look like a command, but may be keys.
    let before_arrays = tokens.split(Token::opens_array).next().unwrap_or_default();
    let program = commands(before_arrays).find_map(|words| words.first().copied());

    // The scan has put `$` in place of each substitution.
    let is_shown = |program: &[u8]| {
        !program.contains(&b'$') && Part::Program.may_quote(program, Destination::Stored)
    };
    let program = match program {
        Some(program) if is_shown(program) => String::from_utf8_lossy(program),
        _ => "COMMAND".into(),
    };

    match tokens.first() {
        Some(first) if first.is("{") => format!("{{ {program} ...; }}"),
        Some(first) if first.is_operator(b'(') => format!("({program} ...)"),
        _ => program.into_owned(),
    }
}

pub(super) fn is_search(name: &[u8]) -> bool {
    is_relative(name, "grep") || is_one_of(name, "rg ag ack")
}

/// Whether `name` is the program `kind` or has it as its end, as `zgrep` does. A file such as `a.diff` is no relative.
pub(super) fn is_relative(name: &[u8], kind: &str) -> bool {
    name.ends_with(kind.as_bytes()) && name.iter().all(u8::is_ascii_alphanumeric)
}

/// Returns the words of each command in `tokens`, from its program on.
pub(super) fn commands(tokens: &[Token]) -> impl Iterator<Item = Vec<&[u8]>> {
    let commands = tokens.split(|token| matches!(token.kind, Kind::Operator(_)));
    commands.map(|command| {
        from_program(command)
            .iter()
            .filter_map(Token::text)
            .collect()
    })
}

/// Returns the tokens of the simple command with which `tokens` begin, from its program on.
pub(super) fn from_program(tokens: &[Token]) -> &[Token] {
    let is_prefix = |token: &&Token| {
        token.is_one_of(INTRODUCERS)
            || token.is("{")
            || token.text().is_none_or(|text| text.contains(&b'='))
    };

    let mut commands = tokens.split(|token| matches!(token.kind, Kind::Operator(_)));
    let command = commands.next().unwrap_or_default();
    &command[command.iter().take_while(is_prefix).count()..]
}

pub(super) fn file_name(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

pub(super) fn is_one_of(word: &[u8], names: &str) -> bool {
    names.split(' ').any(|name| name.as_bytes() == word)
}
