//! What the scan of a line finds out.

use super::MARK;
use super::hole::{Hole, Number};
use std::collections::{HashMap, HashSet};

/// The variables that the shell itself may fill with a part of the task.
const IMPLICIT: &str = "_ OPTARG BASH_REMATCH";

/// What is known about the line so far.
#[derive(Default)]
pub(super) struct Findings {
    pub holes: Vec<Hole>,
    /// The first command that would evaluate a value.
    pub evaluator: Option<Evaluator>,
    /// The first program that does the line's work, with its nesting `depth`. A program that is nested less deeply
    /// replaces it.
    pub program: Option<(usize, Vec<u8>)>,
    /// Where a part of the task may reach the shell's arithmetic, even if it is edited or printed on the way.
    pub exposure: Option<Exposure>,
    /// The associative arrays that the line has declared.
    pub maps: HashSet<Vec<u8>>,
    /// For each placeholder, whether its value comes from the task's sender, unlike the numbers of `{#}` and `{%}`.
    pub are_inputs: Vec<bool>,
    /// The variables that the line has assigned.
    pub variables: HashMap<Vec<u8>, Word>,
    /// The functions that the line has defined.
    pub functions: HashSet<Vec<u8>>,
    /// Whether some command gets a part of the task on its stdin, where `read` may find it.
    pub has_input_on_stdin: bool,
    /// How often a word has received a part of the task.
    pub uses: usize,
    /// Whether `[[` is open.
    pub is_in_test: bool,
    /// Whether the command before a `|` prints a part of the task.
    pub is_input_piped: bool,
    /// How many pairs of backquotes are open.
    pub backquotes: usize,
    pub depth: usize,
}

/// Where in the shell's arithmetic a value may end up. This matters because bash carries out the command
/// substitutions in an array subscript, as in `a[$(command)]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exposure {
    /// The value is an operand, so it can run a command only if it contains a subscript of its own.
    Operand,
    Subscript,
}

impl Findings {
    pub fn new(are_inputs: Vec<bool>) -> Self {
        let mut found = Self {
            are_inputs,
            ..Self::default()
        };
        for name in IMPLICIT.split(' ') {
            found.suspect(name.as_bytes());
        }
        found
    }

    /// Returns the initial findings for another pass over the line. They keep the functions, the associative arrays,
    /// and which variables get a part of the task, so that the pass knows these before it reaches their definitions.
    pub fn next_pass(self) -> Self {
        let mut next = Self {
            are_inputs: self.are_inputs,
            has_input_on_stdin: self.has_input_on_stdin,
            ..Self::default()
        };
        for (name, _) in self.variables.iter().filter(|(_, value)| value.has_input()) {
            next.suspect(name);
        }
        (next.functions, next.maps) = (self.functions, self.maps);
        next
    }

    pub fn raise(&mut self, exposure: Option<Exposure>) {
        self.exposure = self.exposure.max(exposure);
    }

    /// Records that the variable may get a part of the task in a way that the scan does not follow.
    pub fn suspect(&mut self, name: &[u8]) {
        let value = self.variables.entry(name.to_vec()).or_default();
        value.text.push(MARK);
    }
}

/// A word without its quotes.
#[derive(Clone, Default)]
pub(super) struct Word {
    /// [`MARK`] stands for text that may contain a part of the task, and `$` for other substitutions.
    pub text: Vec<u8>,
    /// The holes whose values are in the word unchanged.
    pub holes: Vec<usize>,
    /// The hole with which the word begins.
    pub leading: Option<usize>,
}

impl Word {
    pub fn has_input(&self) -> bool {
        self.text.contains(&MARK)
    }

    /// Records that the shell evaluates this word as arithmetic.
    pub fn require_numbers(&self, found: &mut Findings) {
        let names = self.text.split(|byte| !is_name(*byte));
        // Here `1` is a number, and not the parameter `$1`.
        let names = names.filter(|name| name.first().is_some_and(|it| !it.is_ascii_digit()));
        let variables = names.filter_map(|name| found.variables.get(name));
        let has_input = self.has_input() || variables.clone().any(Self::has_input);
        let has_base = self.text.windows(2).any(|pair| pair == [b'#', MARK]);
        let number = if has_base {
            Number::Digits
        } else {
            Number::Whole
        };
        for index in variables.flat_map(|it| &it.holes).chain(&self.holes) {
            found.holes[*index].number = Some(number);
        }
        let exposure = if self.text.contains(&b'[') {
            Exposure::Subscript
        } else {
            Exposure::Operand
        };
        found.raise(has_input.then_some(exposure));
    }

    /// Returns the variable name with which the word ends, which may be empty.
    pub fn last_name(&self) -> &[u8] {
        self.text
            .rsplit(|byte| !is_name(*byte))
            .next()
            .unwrap_or_default()
    }

    pub fn add_holes(&mut self, holes: &[usize]) {
        self.holes.extend(holes);
        // Without this, each `a=$a$a` would double the list.
        self.holes.sort_unstable();
        self.holes.dedup();
    }
}

/// Whether `byte` can be part of a variable's name.
pub(super) fn is_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// A construct that would evaluate a value as code.
#[derive(Clone, Copy)]
pub(super) enum Evaluator {
    /// `eval` or `trap`.
    Eval,
    /// An inner shell.
    Shell,
    /// The shell of `flock FILE -c`, which takes no arguments.
    Flock,
    /// The name of a variable, whose subscript bash evaluates.
    Name,
}

impl Evaluator {
    pub fn refusal(self) -> &'static str {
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
                "a placeholder as the name of a variable could run the input as code; allow it with \
                 --body-as-code"
            }
        }
    }
}
