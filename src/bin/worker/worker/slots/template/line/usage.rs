//! Examines what a command does with the values in its words.

use super::MARK;
use super::findings::{Evaluator, Findings, Word, is_name};
use super::hole::Place;
use crate::worker::slots::template::Syntax;
use crate::worker::slots::template::shell::{is_shell, runs_task_anywhere};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

/// The words that a command may follow.
const KEYWORDS: &str = "! { if then elif else while until do time -p command builtin exec";

/// The operators of `[[ … ]]` that evaluate their operands.
const COMPARISONS: &str = "-eq -ne -lt -le -gt -ge";

/// Adds to `found` what follows from one simple command.
pub(super) fn examine(words: &[Word], found: &mut Findings) {
    let (prefix, command) = split_prefix(words);
    for word in prefix {
        assign(word, found);
    }
    examine_test(command, found);
    let Some((program, arguments)) = command.split_first() else {
        return;
    };
    let has_option = |option| arguments.iter().any(|word| is_one_of(word, option));
    let names_variable = |word: &Word| name_part(word).contains(&MARK);
    let evaluator = match &program.text[..] {
        b"eval" | b"trap" => arguments
            .iter()
            .any(Word::has_input)
            .then_some(Evaluator::Eval),
        b"for" | b"select" => {
            if let Some((name, values)) = arguments.split_first() {
                for value in values {
                    remember(&name.text, value, found);
                }
            }
            None
        }
        b"set" => {
            for value in arguments {
                for name in b'1'..=b'9' {
                    remember(&[name], value, found);
                }
            }
            None
        }
        b"let" => {
            for word in arguments {
                word.require_numbers(found);
            }
            None
        }
        b"declare" | b"typeset" | b"local" | b"readonly" | b"export" | b"unset" => {
            for word in arguments {
                if has_option("-i -ri -ir") {
                    word.require_numbers(found);
                }
                assign(word, found);
            }
            arguments
                .iter()
                .any(names_variable)
                .then_some(Evaluator::Name)
        }
        b"read" | b"mapfile" | b"readarray" => {
            for word in arguments {
                found.suspect(&word.text);
            }
            arguments
                .iter()
                .any(names_variable)
                .then_some(Evaluator::Name)
        }
        b"printf" | b"test" | b"[" | b"[[" => {
            let pairs = arguments.windows(2);
            let mut names = pairs.filter(|it| it[0].text == b"-v").map(|it| &it[1]);
            if program.text == b"printf" {
                names.clone().for_each(|name| found.suspect(&name.text));
            }
            names.any(Word::has_input).then_some(Evaluator::Name)
        }
        _ => {
            let is_piped = found.is_input_piped && (reads_script(words) || builds_script(command));
            let is_script = has_input_in_script(command) || hands_input_to_shell(command);
            (is_piped || is_script).then_some(Evaluator::Shell)
        }
    };
    found.evaluator = found.evaluator.or(evaluator);
    let options = arguments.iter().take_while(|word| word.text != b"--");
    let options = options.filter(|_| !is_one_of(program, "for case [ [["));
    for index in options.filter_map(|word| word.leading) {
        found.holes[index].place = Place::PossibleOption;
    }
    if let Some(index) = program.leading {
        found.holes[index].place = Place::Program;
    }
}

pub(super) fn is_keyword(word: &Word) -> bool {
    is_one_of(word, KEYWORDS)
}

/// Whether the command is a shell that reads its script from stdin.
pub(super) fn reads_script(words: &[Word]) -> bool {
    let is_option = |word: &Word| word.text.starts_with(b"-");
    let command = split_prefix(words).1.split_first();
    command.is_some_and(|(program, rest)| match rest.first() {
        Some(file) if is_one_of(program, "source .") => file.text == b"/dev/stdin",
        _ => is_shell(&program.text) && rest.iter().all(is_option),
    })
}

/// Whether the command is an `xargs` that makes its stdin a part of a shell's script.
fn builds_script(command: &[Word]) -> bool {
    let replaces = |word: &Word| matches!(&word.text[..], [b'-', b'I' | b'i', ..]);
    let is_script_open = command.last().is_some_and(|word| word.text == b"-c");
    command.first().is_some_and(|word| word.text == b"xargs")
        && command.iter().any(|word| is_shell(&word.text))
        && (is_script_open || command.iter().any(replaces))
}

/// Whether the command writes a value to its stdout.
pub(super) fn prints_input(words: &[Word]) -> bool {
    let command = split_prefix(words).1.split_first();
    command.is_some_and(|(program, rest)| {
        is_one_of(program, "echo printf") && rest.iter().any(Word::has_input)
    })
}

/// Splits off the keywords and assignments before the program.
fn split_prefix(words: &[Word]) -> (&[Word], &[Word]) {
    let is_prefix = |word: &&Word| is_keyword(word) || assigned_name(word).is_some();
    words.split_at(words.iter().take_while(is_prefix).count())
}

fn is_one_of(word: &Word, names: &str) -> bool {
    names.split(' ').any(|name| name.as_bytes() == word.text)
}

/// What precedes the first `=`.
fn name_part(word: &Word) -> &[u8] {
    let mut parts = word.text.split(|byte| *byte == b'=');
    parts.next().unwrap_or_default()
}

/// The variable of `name=…`, `name+=…` or `name[…]=…`.
fn assigned_name(word: &Word) -> Option<&[u8]> {
    let part = name_part(word);
    let (name, rest) = part.split_at(part.iter().take_while(|it| is_name(**it)).count());
    let is_assignment = part.len() < word.text.len() && matches!(rest, [] | [b'+'] | [b'[', ..]);
    (is_assignment && !name.is_empty()).then_some(name)
}

/// Records an assignment, because its value may be evaluated later.
fn assign(word: &Word, found: &mut Findings) {
    let Some(name) = assigned_name(word) else {
        return;
    };
    // The subscript of an array is arithmetic.
    if name_part(word).contains(&MARK) {
        word.require_numbers(found);
    }
    remember(name, word, found);
}

/// An assignment may be conditional, so the earlier value is not forgotten.
fn remember(name: &[u8], word: &Word, found: &mut Findings) {
    let value = found.variables.entry(name.to_vec()).or_default();
    value.holes.extend(&word.holes);
    value.text.extend(word.has_input().then_some(MARK));
}

/// Follows `[[ … ]]`, which spans several commands if it has `&&`, `||` or parentheses.
fn examine_test(command: &[Word], found: &mut Findings) {
    found.is_in_test |= command.first().is_some_and(|word| word.text == b"[[");
    for words in command.windows(3) {
        if found.is_in_test && is_one_of(&words[1], COMPARISONS) {
            words[0].require_numbers(found);
            words[2].require_numbers(found);
        }
    }
    found.is_in_test &= !command.iter().any(|word| word.text == b"]]");
}

fn has_input_in_script(command: &[Word]) -> bool {
    let words = command.iter().map(|it| OsString::from_vec(it.text.clone()));
    let syntax = Syntax::Custom(char::from(MARK).to_string());
    runs_task_anywhere(&words.collect::<Vec<_>>(), &syntax)
}

/// Whether a program passes a line with a value to a shell of its own, as in `flock FILE -c 'wc {}'`.
fn hands_input_to_shell(command: &[Word]) -> bool {
    // Without a blank, the option may be that of another program, as in `flock FILE wc -c {}`.
    let is_line = |word: &Word| word.has_input() && word.text.contains(&b' ');
    let has_line = |pair: &[Word]| is_one_of(&pair[0], "-c --command") && is_line(&pair[1]);
    let mut rest = command.iter();
    rest.any(|word| is_one_of(word, "flock su runuser")) && rest.as_slice().windows(2).any(has_line)
}
