//! Writes a guard, as changes to the text of a script.
//!
//! A function with a guard can reach a shell without the prelude, as through `export -f`. So a guard calls the prelude's
//! functions only if their variables are set, and without them the command just runs.

use super::answers::answers_with_1;
use super::excuse::Excuse;
use super::producers::{Outlet, Producer};
use super::programs;
use super::report::{BEFORE_PIPE, IN_SUBSTITUTION};
use crate::line::token::{Kind, Token};

/// The exit code into which `_wq_ask` turns the 1 of a program such as grep, so that the guard can tell it from the 1 of a
/// redirection or of another command. Programs hardly use it: it stands for a death by the guards' own signal.
const ANSWER: u8 = 154;

/// A change to a script. The inserted text has no byte that backquotes would change.
pub(super) struct Edit {
    /// The position, as the number of bytes from there to the end of the script.
    from_end: usize,
    removed: usize,
    inserted: String,
}

/// Returns `text` with `edits`. Edits at the same position keep their order.
pub(super) fn apply(text: &[u8], mut edits: Vec<Edit>) -> Vec<u8> {
    edits.sort_by_key(|edit| (std::cmp::Reverse(edit.from_end), edit.removed));

    let mut edited = Vec::new();
    let mut copied = 0;
    for edit in edits {
        let at = (text.len() - edit.from_end).max(copied);
        edited.extend(&text[copied..at]);
        edited.extend(edit.inserted.as_bytes());
        copied = (at + edit.removed).min(text.len());
    }
    edited.extend(&text[copied..]);
    edited
}

/// Returns the edits that guard `producer`.
pub(super) fn guard(producer: &Producer<'_>, excuse: Excuse) -> Vec<Edit> {
    let deciders = producer.deciders.iter();
    let questions: Vec<Edit> = deciders.filter_map(|tokens| question(tokens)).collect();
    let answer = if questions.is_empty() { 0 } else { ANSWER };

    let mut edits = vec![opening(producer, answer, excuse), closing(producer)];
    edits.extend(questions);
    edits
}

/// Returns the text before `producer`. The command finds `$?` and `$_` unchanged, and `set -x` does not trace the guard.
fn opening(producer: &Producer<'_>, answer: u8, excuse: Excuse) -> Edit {
    let mut name = programs::name(producer.tokens);
    let place = match producer.outlet {
        Outlet::Pipe | Outlet::PipeWithStderr => BEFORE_PIPE,
        Outlet::LastOfSubstitution | Outlet::WholeSubstitution => IN_SUBSTITUTION,
    };
    let is_operator = |token: &Token| matches!(token.kind, Kind::Operator(_));
    if producer.outlet == Outlet::WholeSubstitution && producer.tokens.iter().any(is_operator) {
        name += " ...";
    }

    let arguments = format!("'{name}' '{place}' {answer} {}", excuse.as_ref());
    let save = format!(r#"_wq_code=$? _wq_last=${{_-}}; "${{_wq_save-:}}" {arguments}"#);
    let restore = r#"_wq_is() { return "$_wq_code"; }; "${_wq_restore-:}"; _wq_is "$_wq_last" && : "$_wq_last""#;

    // After a `|`, `time` is a program. At the start of a subshell, bash would take it for its keyword.
    let is_time = producer
        .tokens
        .first()
        .is_some_and(|token| token.is("time"));
    let is_misread = is_time && answer != ANSWER && producer.outlet != Outlet::WholeSubstitution;
    let prefix = if is_misread { "command " } else { "" };

    // Without the first space, `((` could begin arithmetic.
    Edit {
        from_end: producer.start,
        removed: 0,
        inserted: format!(" ( {{ {save}; }} 2>/dev/null; ( {{ {restore}; }} 2>/dev/null; {prefix}"),
    }
}

/// Returns the text after `producer`.
fn closing(producer: &Producer<'_>) -> Edit {
    let (redirection, operator, removed) = match producer.outlet {
        Outlet::Pipe => ("", "|", 1),
        // `|&` is written out, so that the guard's own message does not go into the pipe.
        Outlet::PipeWithStderr => (" 2>&1", "|", 2),
        Outlet::LastOfSubstitution | Outlet::WholeSubstitution => ("", "", 0),
    };

    // Without the idle `>&1`, bash 5.2 loses the `;` after a here-document within `$(…)`.
    Edit {
        from_end: producer.end,
        removed,
        inserted: format!(r#"{redirection} ) >&1; "${{_wq_check-exit}}" "$?" ) {operator}"#),
    }
}

/// Returns the edit that lets `_wq_ask` run the command with which `tokens` begin, if its exit code 1 is an answer.
fn question(tokens: &[Token]) -> Option<Edit> {
    let command = programs::from_program(tokens);
    let words: Vec<&[u8]> = command.iter().filter_map(Token::text).collect();
    let program = command.first()?;

    let launched = &words[usize::from(program.is("exec"))..];
    answers_with_1(launched).then(|| Edit {
        from_end: program.from_end,
        removed: 0,
        inserted: r#"${_wq_check+"_wq_ask"} "#.to_owned(),
    })
}
