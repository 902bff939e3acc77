//! What a command must be like to take a group of inputs as arguments, each in a word of its own.

use crate::line::Line;
use crate::parse::{Segment, Syntax};
use crate::shell::{has_loop_over_parameters, inline_script};
use std::ffi::{OsStr, OsString};

const NUMBERED: &str = "with -n or -X, a placeholder such as {1} could mean an input or a column; let a script number its \
    arguments, as in: -n 2 sh -c 'mv \"$1\" \"$2\"' sh {}";

const TOO_FEW_PARAMETERS: &str = "with -n or -X, the script or function may get more inputs than it reads; write \"$@\", as \
    in: sh -c 'wc \"$@\"' sh {}";

/// What a script may contain to reach all its parameters, besides a `for` without `in`.
const READS_ALL: [&str; 5] = ["$@", "$*", "$#", "$!", "shift"];

/// Returns the usage error if the command `words` cannot take groups. `is_line` says whether a shell runs the words.
pub fn group_mistake(words: &[OsString], is_line: bool, syntax: &Syntax) -> Option<String> {
    let mut segments = words
        .iter()
        .flat_map(|word| syntax.parse(word.as_encoded_bytes()));
    if segments.any(|segment| matches!(segment, Segment::Column(..))) {
        return Some(NUMBERED.to_owned());
    }

    // Any group may have two inputs.
    if !is_line && let Some(mistake) = inline_script_mistake(words, 2, syntax) {
        return Some(mistake);
    }

    Line::of_words(words, is_line, syntax)
        .ok()?
        .for_groups()
        .err()
}

/// Returns the usage error if `words` start a shell whose script would miss some of a group of `size` inputs.
pub fn inline_script_mistake(words: &[OsString], size: usize, syntax: &Syntax) -> Option<String> {
    let (script, parameters) = words[inline_script(words)?..].split_first()?;
    parameter_mistake(script, parameters, size, syntax)
}

/// Returns the usage error if `script` reads its `parameters`, which begin with `$0`, only by their numbers, and would miss some
/// of a group of `size` inputs.
pub fn parameter_mistake(
    script: &OsStr,
    parameters: &[OsString],
    size: usize,
    syntax: &Syntax,
) -> Option<String> {
    let has_input = |word: &&OsString| {
        syntax
            .parse(word.as_encoded_bytes())
            .iter()
            .any(Segment::is_body)
    };
    let first = parameters.iter().position(|word| has_input(&word))?;
    let passed = size.saturating_mul(parameters.iter().filter(has_input).count());

    let script = script.to_string_lossy().replace("${", "$");
    if READS_ALL.iter().any(|text| script.contains(text)) || has_loop_over_parameters(&script) {
        return None;
    }

    let number_after = |rest: &str| {
        rest.split(|c: char| !c.is_ascii_digit())
            .next()?
            .parse::<usize>()
            .ok()
    };
    let highest = script.split('$').skip(1).filter_map(number_after).max()?;
    let read = highest.checked_sub(first)? + 1;
    (read < passed).then(|| TOO_FEW_PARAMETERS.to_owned())
}
