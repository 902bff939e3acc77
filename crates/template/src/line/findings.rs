//! What scanning a shell command line reveals about its placeholders, and about where their values go.

use super::MARK;
use super::hole::{Hole, Number};
use super::token::Token;
use std::collections::{HashMap, HashSet};

/// The variables that the shell sets by itself. They may hold a part of the task's input even though the command line
/// never assigns them.
const IMPLICIT: &str = "_ OPTARG BASH_REMATCH";

/// What the scan of a shell command line has found so far.
#[derive(Default)]
pub(super) struct Findings {
    pub holes: Vec<Hole>,
    /// The tokens of each list of commands that has been scanned to its end.
    pub lists: Vec<Vec<Token>>,
    /// The arguments of commands that have a placeholder for the input, outside any substitution.
    pub input_arguments: Vec<Extent>,
    /// The first construct in the command line that would run a placeholder's value as code.
    pub evaluator: Option<Evaluator>,
    /// The nesting depth and the name of the shell command line's main program. The main program is the first program
    /// at the lowest depth of substitutions such as `$(…)`, not counting setup commands such as `cd`.
    pub program: Option<(usize, Vec<u8>)>,
    /// The most dangerous position in a shell arithmetic expression that a part of the task's input may reach, directly
    /// or through variables and substitutions. `None` if the input cannot reach any arithmetic.
    pub exposure: Option<Exposure>,
    /// The names of the associative arrays that the command line declares.
    pub maps: HashSet<Vec<u8>>,
    /// For each placeholder, whether its value comes from the task's sender, unlike the numbers of `{#}` and `{%}`.
    pub are_inputs: Vec<bool>,
    /// The shell variables that the command line assigns, each with what its value may contain.
    pub variables: HashMap<Vec<u8>, Word>,
    /// The names of the shell functions that the command line defines.
    pub functions: HashSet<Vec<u8>>,
    /// Whether some command gets a part of the task's input on its stdin, from where `read` may put it into a variable.
    pub has_input_on_stdin: bool,
    /// How many uses of the task's input the scan of the command line has seen so far. If the count grows while a
    /// substitution such as `$(…)` is scanned, the result of that substitution may contain input.
    pub uses: usize,
    /// Whether the scan is between `[[` and `]]`.
    pub is_in_test: bool,
    /// Whether the scan is among the values of an array, as in `a=(1 2)`. They are scanned like a command.
    pub is_in_array: bool,
    /// Whether the current command follows a `|`, and the command before the `|` prints a part of the task's input.
    pub is_input_piped: bool,
    /// How many pairs of backquotes enclose the current position of the scan.
    pub backquotes: usize,
    pub depth: usize,
}

/// Where in a shell's arithmetic expression a placeholder's value may end up. This matters because bash runs the
/// command substitutions in an array subscript, as in `a[$(command)]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exposure {
    /// The value is an operand of the arithmetic, so it can run a command only if it contains an array subscript of its
    /// own.
    Operand,
    Subscript,
}

impl Findings {
    pub(super) fn new(are_inputs: Vec<bool>) -> Self {
        let mut found = Self {
            are_inputs,
            ..Self::default()
        };
        for name in IMPLICIT.split(' ') {
            found.suspect(name.as_bytes());
        }
        found
    }

    /// Returns the state with which the next scan of the same command line starts. It keeps the names of the functions,
    /// of the associative arrays, and of the variables that get a part of the task's input. The next scan thus
    /// recognises uses of these names that come before their definitions.
    pub(super) fn next_pass(self) -> Self {
        let mut next = Self {
            are_inputs: self.are_inputs,
            has_input_on_stdin: self.has_input_on_stdin,
            functions: self.functions,
            maps: self.maps,
            ..Self::default()
        };

        for (name, _) in self.variables.iter().filter(|(_, value)| value.has_input()) {
            next.suspect(name);
        }
        next
    }

    pub(super) fn raise_exposure(&mut self, exposure: Exposure) {
        self.exposure = self.exposure.max(Some(exposure));
    }

    /// Records that the shell variable `name` may contain a part of the task's input, from an unknown placeholder.
    pub(super) fn suspect(&mut self, name: &[u8]) {
        let value = self.variables.entry(name.to_vec()).or_default();
        value.text.push(MARK);
    }
}

/// A word of a shell command line, with its quotes removed.
#[derive(Clone, Default)]
pub(super) struct Word {
    /// The word's text. [`MARK`] stands for a part that may contain the task's input, and `$` for any other
    /// substitution.
    pub text: Vec<u8>,
    /// The placeholders whose values are in the word unchanged, as indexes into `Findings::holes`.
    pub holes: Vec<usize>,
    /// The placeholder with which the word begins, as an index into `Findings::holes`.
    pub leading: Option<usize>,
    /// Whether a placeholder for the input is in the word itself, and not only behind a variable or in a substitution.
    pub has_placeholder: bool,
    pub extent: Extent,
}

/// Where a word begins and ends, each as the number of bytes from there to the end of the script.
#[derive(Clone, Copy, Default)]
pub(super) struct Extent {
    pub start: usize,
    pub end: usize,
}

impl Word {
    pub(super) fn has_input(&self) -> bool {
        self.text.contains(&MARK)
    }

    /// Records that the shell evaluates this word as arithmetic, so that the placeholders in it must be filled with
    /// numbers.
    pub(super) fn require_numbers(&self, found: &mut Findings) {
        // The placeholders in the variables that the arithmetic reads count too.
        let variables = self
            .bare_names()
            .filter_map(|name| found.variables.get(name));
        let operands: Vec<&Self> = variables.chain([self]).collect();

        let number = self.required_number();
        for index in operands.iter().flat_map(|operand| &operand.holes) {
            found.holes[*index].number = Some(number);
        }

        if operands.into_iter().any(Self::has_input) {
            found.raise_exposure(self.arithmetic_exposure());
        }
    }

    /// Returns the names of the variables that this word reads as arithmetic, where a name needs no `$`.
    fn bare_names(&self) -> impl Iterator<Item = &[u8]> {
        let names = self.text.split(|byte| !is_name(*byte));
        // Skip names that start with a digit. In arithmetic, `1` is a number and not the parameter `$1`.
        names.filter(|name| name.first().is_some_and(|byte| !byte.is_ascii_digit()))
    }

    fn required_number(&self) -> Number {
        // After a base, as in `16#{}`, the digits of the number may include letters.
        let has_base = self.text.windows(2).any(|pair| pair == [b'#', MARK]);
        if has_base {
            Number::Digits
        } else {
            Number::Whole
        }
    }

    fn arithmetic_exposure(&self) -> Exposure {
        if self.text.contains(&b'[') {
            Exposure::Subscript
        } else {
            Exposure::Operand
        }
    }

    /// Returns the variable name with which the word ends, which may be empty.
    pub(super) fn last_name(&self) -> &[u8] {
        self.text
            .rsplit(|byte| !is_name(*byte))
            .next()
            .unwrap_or_default()
    }

    pub(super) fn add_holes(&mut self, holes: &[usize]) {
        self.holes.extend(holes);
        // Remove duplicates. Otherwise each assignment such as `a=$a$a` would double the list.
        self.holes.sort_unstable();
        self.holes.dedup();
    }
}

/// Whether `byte` can be part of a variable's name.
pub(super) fn is_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// A shell construct that would run a placeholder's value as code.
#[derive(Clone, Copy)]
pub(super) enum Evaluator {
    /// `eval` or `trap`.
    Eval,
    /// The script of another shell that the command line starts, as with `sh -c`.
    Shell,
    /// The script of `flock FILE -c`, to which no arguments can be passed.
    Flock,
    /// A placeholder that is used as a variable's name, in which bash would evaluate an array subscript.
    Name,
}

impl Evaluator {
    pub(super) fn refusal(self) -> &'static str {
        match self {
            Self::Eval => {
                "a placeholder after `eval` or `trap` would run the input as code; put it in a variable, \
                 as in: f={}; eval 'wc \"$f\"' (or allow it with --body-as-code)"
            }
            Self::Shell => {
                "a placeholder in the script of an inner shell would run the input as code; pass it as \
                 an argument, as in: sh -c 'wc \"$1\"' sh {} (or allow it with --body-as-code)"
            }
            Self::Flock => {
                "a placeholder after `flock FILE -c` would run the input as code; pass it as an argument, as \
                 in: flock FILE sh -c 'wc \"$1\"' sh {} (or allow it with --body-as-code)"
            }
            Self::Name => {
                "a placeholder as the name of a variable could run the input as code; if you trust the inputs, allow \
                 it with --body-as-code"
            }
        }
    }
}
