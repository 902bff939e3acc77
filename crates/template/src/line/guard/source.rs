//! Chooses the producers of a script or a function that get a guard.

use super::excuse::Excuse;
use super::producers::{self, Producer};
use super::{Dialect, edit, programs};
use crate::line::scanner::tokenize;
use crate::line::token::{Kind, Token};

/// What is guarded in a script and its functions.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    pub dialect: Dialect,
    pub has_pipes: bool,
    pub has_substitutions: bool,
}

/// The text of a script or a function, and the tokens of each list of commands in it.
pub(super) struct Source<'a> {
    text: &'a [u8],
    lists: Vec<Vec<Token>>,
}

impl<'a> Source<'a> {
    pub(super) fn new(text: &'a [u8]) -> Self {
        let lists = tokenize(text).unwrap_or_default();
        Self { text, lists }
    }

    pub(super) fn would_notice_guards(&self) -> bool {
        programs::would_notice_guards(&self.lists)
    }

    /// Returns the text with a guard around each producer, or `None` if it has none.
    pub(super) fn with_guards(&self, scope: Scope) -> Option<Vec<u8>> {
        let mut edits = Vec::new();
        for list in &self.lists {
            let outer_excuse = self.excuse_of_substitution(list);
            let scope = Scope {
                has_substitutions: scope.has_substitutions && !self.takes_stderr(list),
                ..scope
            };
            let producers = choose(list, scope);

            for producer in producers.filter(|producer| self.can_fail(producer)) {
                let excuse = Excuse::given_by(producer.readers, outer_excuse);
                edits.extend(edit::guard(&producer, excuse));
            }
        }

        (!edits.is_empty()).then(|| edit::apply(self.text, edits))
    }

    /// If `list` is that of `<(…)`, returns the excuse that the command which gets the file gives to its producers.
    fn excuse_of_substitution(&self, list: &[Token]) -> Excuse {
        let Some(opening) = list.first().filter(|token| token.is_operator(b'<')) else {
            return Excuse::Never;
        };

        let reader = self
            .place_of(opening)
            .map_or_default(|(command, _)| command);
        Excuse::given_by(reader, Excuse::ReaderHasLeft)
    }

    /// Whether `list` is that of `2> >(…)`. A daemon may keep it running, and a guard would then hold stdout for as long.
    fn takes_stderr(&self, list: &[Token]) -> bool {
        let opening = list.first().filter(|token| token.is_operator(b'>'));
        let place = opening.and_then(|opening| self.place_of(opening));

        place.is_some_and(|(_, token)| match &token.kind {
            Kind::Redirection { descriptor, .. } => matches!(&descriptor[..], b"2" | b"&"),
            _ => false,
        })
    }

    /// Returns the command and its token that contain the substitution with this `opening`. That token is the last one that
    /// begins before the substitution, or with it.
    fn place_of(&self, opening: &Token) -> Option<(&[Token], &Token)> {
        let commands = self.lists.iter().flat_map(|list| list.split(is_operator));
        let places = commands.flat_map(|command| command.iter().map(move |token| (command, token)));

        places
            .filter(|(_, token)| token.from_end >= opening.from_end)
            .min_by_key(|(_, token)| token.from_end)
    }

    /// An `echo` of text and placeholders cannot fail. It is common, and a guard would cost it a process.
    fn can_fail(&self, producer: &Producer<'_>) -> bool {
        let length = self.text.len();
        let typed = &self.text[length - producer.start..length - producer.end];

        !typed.starts_with(b"echo ")
            || typed.iter().any(|byte| b"$<>".contains(byte))
            || producer.tokens.iter().any(is_operator)
    }

    /// Whether the `line` with which the text ends is a command of its own, and no part of a here-document or of an
    /// unfinished command. `line` is a newline and a word.
    pub(super) fn ends_with_own_line(&self, line: &str) -> bool {
        let Some([earlier @ .., newline, word]) = self.lists.last().map(Vec::as_slice) else {
            return false;
        };

        let last = earlier.iter().rfind(|token| !token.is_operator(b'\n'));
        let goes_on = last.is_some_and(|token| token.is_operator(b'|') || token.is_operator(b'&'));
        newline.is_operator(b'\n') && word.from_end == line.len() - 1 && !goes_on
    }
}

/// Returns the producers of `list` that `scope` guards. A producer comes before those within it.
fn choose(list: &[Token], scope: Scope) -> impl Iterator<Item = Producer<'_>> {
    let producers = producers::find(list, scope.dialect);
    let is_watched = scope.has_substitutions && producers.last.is_some();

    // The exit code of the whole list is no failure if it may be that of a test, or of a pipeline under `pipefail`.
    let has_own_pipes = !scope.has_pipes && !producers.before_pipes.is_empty();
    let of_substitution = match producers.whole {
        Some(whole) if !has_own_pipes && !whole.deciders.iter().any(|tokens| is_test(tokens)) => {
            Some(whole)
        }
        _ => producers.last,
    };

    // Bash copies the file of `<(< file)` only if that redirection stands alone.
    let mut chosen = Vec::new();
    if is_watched && list.iter().any(|token| token.text().is_some()) {
        chosen.extend(of_substitution);
    }

    // Even under `pipefail`, a script cannot see the exit code of a substitution.
    if scope.has_pipes || (is_watched && ends_at_first_failure(list)) {
        chosen.extend(producers.before_pipes);
    }
    chosen.into_iter()
}

/// Whether `list` joins its commands only with `|` and `&&`, so that none of them runs after a failure.
fn ends_at_first_failure(list: &[Token]) -> bool {
    let goes_on = |pair: &[Token]| {
        let ends_command = pair[0].is_operator(b';') || pair[0].is_operator(b'\n');
        (ends_command && !is_operator(&pair[1])) || pair.iter().all(|token| token.is_operator(b'|'))
    };
    !list.windows(2).any(goes_on)
}

/// Whether `tokens` begin with a test.
fn is_test(tokens: &[Token]) -> bool {
    let first = tokens.first();
    first.is_some_and(|token| token.kind == Kind::Arithmetic || token.is_one_of("[ [[ test"))
}

fn is_operator(token: &Token) -> bool {
    matches!(token.kind, Kind::Operator(_))
}
