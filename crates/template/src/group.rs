//! What a command must be like to take a group of inputs as arguments, each in a word of its own.

use crate::line::Line;
use crate::parse::{Segment, Syntax};
use crate::shell::inline_script;
use std::ffi::OsString;

/// What the system counts for each argument besides its bytes: a pointer and a NUL.
pub const ARGUMENT_OVERHEAD: usize = size_of::<usize>() + 1;

pub(crate) const NO_INPUT: &str = "the group is empty";

const NUMBERED: &str = "with -n or -X, a placeholder such as {1} could mean an input or a column; let a script number its \
    arguments, as in: -n 2 sh -c 'mv \"$1\" \"$2\"' sh {}";

const ONE_PARAMETER: &str = "with -n or -X, the script gets several inputs, but it reads only the first; write \"$@\", as \
    in: sh -c 'wc \"$@\"' sh {}";

/// What a script may contain to reach all its parameters.
const READS_ALL: [&str; 6] = ["$@", "$*", "$#", "$!", "shift", "for "];

/// Returns the usage error if the command `words` cannot take groups. `is_line` says whether a shell runs the words.
pub fn group_mistake(words: &[OsString], is_line: bool, syntax: &Syntax) -> Option<String> {
    let mut segments = words
        .iter()
        .flat_map(|word| syntax.parse(word.as_encoded_bytes()));
    if segments.any(|segment| matches!(segment, Segment::Column(..))) {
        return Some(NUMBERED.to_owned());
    }

    if !is_line && script_reads_one_input(words, syntax) {
        return Some(ONE_PARAMETER.to_owned());
    }

    Line::of_words(words, is_line, syntax)
        .ok()?
        .for_groups()
        .err()
}

/// Whether `words` start a shell whose script cannot reach any parameter after the first input.
fn script_reads_one_input(words: &[OsString], syntax: &Syntax) -> bool {
    let Some((script, parameters)) = inline_script(words).and_then(|at| words[at..].split_first())
    else {
        return false;
    };
    let has_input = |word: &OsString| {
        syntax
            .parse(word.as_encoded_bytes())
            .iter()
            .any(Segment::is_body)
    };
    let Some(first) = parameters.iter().position(has_input) else {
        return false;
    };

    let script = script.to_string_lossy().replace("${", "$");
    let reads = |number: usize| script.contains(&format!("${number}"));
    reads(first) && !reads(first + 1) && !READS_ALL.iter().any(|text| script.contains(text))
}
