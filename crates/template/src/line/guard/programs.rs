//! What the words of a command say about its exit code and its pipes.

use super::producers::INTRODUCERS;
use crate::line::scanner::tokenize;
use crate::line::token::{Kind, Token};
use memchr::memmem;
use wq_base::command_text::{Destination, Part};

/// The programs with which a script ends its own processes. A producer that it has killed has not failed.
const KILLERS: &str = "kill pkill killall jobs";

/// The commands that run the program in their arguments.
const WRAPPERS: &str = "xargs sudo command builtin exec";

/// The programs that stop reading at the end of an archive, before a decompressor has checked it.
const UNPACKERS: &str = "tar gtar bsdtar cpio pax";

/// Whether a script looks after the exit codes in its pipelines itself, or would notice a guard.
pub(super) fn minds_own_pipes(text: &[u8], lists: &[Vec<Token>]) -> bool {
    let mentions = |word: &str| memmem::find(text, word.as_bytes()).is_some();
    let mut commands = lists.iter().flat_map(|list| commands(list));
    mentions("pipefail")
        || mentions("PIPESTATUS")
        || commands.any(|words| kills_or_traps_errors(&words))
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

/// Whether exit code 1 may be an answer, such as "no match" or "the files differ".
pub(super) fn answers_with_1(tokens: &[Token]) -> bool {
    let is_comparison = |name: &[u8]| {
        ["diff", "diff3", "cmp"]
            .iter()
            .any(|kind| is_relative(name, kind))
    };
    let mut names = tokens.iter().filter_map(Token::text).map(file_name);
    names.any(|name| is_search(name) || is_comparison(name))
}

/// Whether one of the `readers` leaves as soon as it has its result, so that the rest of its input does not matter.
pub(super) fn may_leave_early(readers: &[Token]) -> bool {
    // A guard sees only that its own reader has left. An unpacker does that without any `head` after it.
    let unpacks = |words: &[&[u8]]| {
        words
            .first()
            .is_some_and(|program| is_one_of(file_name(program), UNPACKERS))
    };

    commands(readers)
        .take_while(|words| !unpacks(words))
        .any(|words| {
            let from_search = words.iter().skip_while(|word| !is_search(file_name(word)));
            let mut options = from_search.take_while(|word| **word != b"--");
            words.iter().any(|word| file_name(word) == b"head")
                || options.any(|word| ends_search_early(word))
        })
}

/// Whether `word` is or has grep's option `-q` or `-m`.
fn ends_search_early(word: &[u8]) -> bool {
    match word {
        [b'-', b'-', name @ ..] => {
            is_one_of(name, "quiet silent") || name.starts_with(b"max-count")
        }
        [b'-', letters @ ..] => letters.iter().any(|letter| b"qm".contains(letter)),
        _ => false,
    }
}

fn is_search(name: &[u8]) -> bool {
    is_relative(name, "grep") || is_one_of(name, "rg ag ack")
}

/// Whether `name` is the program `kind` or has it as its end, as `zgrep` does. A file such as `a.diff` is no relative.
fn is_relative(name: &[u8], kind: &str) -> bool {
    name.ends_with(kind.as_bytes()) && name.iter().all(u8::is_ascii_alphanumeric)
}

/// Returns the words of each command in `tokens`, from its program on.
fn commands(tokens: &[Token]) -> impl Iterator<Item = Vec<&[u8]>> {
    let is_prefix = |token: &&Token| {
        token.is_one_of(INTRODUCERS)
            || token.is("{")
            || token.text().is_none_or(|text| text.contains(&b'='))
    };
    let commands = tokens.split(|token| matches!(token.kind, Kind::Operator(_)));
    commands.map(move |command| {
        command
            .iter()
            .skip_while(is_prefix)
            .filter_map(Token::text)
            .collect()
    })
}

fn file_name(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

fn is_one_of(word: &[u8], names: &str) -> bool {
    names.split(' ').any(|name| name.as_bytes() == word)
}
