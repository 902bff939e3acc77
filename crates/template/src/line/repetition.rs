//! Finds the words of a shell line that are repeated for each input of a group.

use super::findings::Findings;
use super::hole::Quoting;
use super::{marked, scan_segments};
use crate::parse::Segment;
use std::ops::Range;

const NO_ARGUMENT: &str = "with -n or -X, a placeholder stands for several inputs, so it must be an argument of a command, and \
    cannot be a program or stand in an assignment, a redirection or a test; loop over the inputs, as in: 'for f in {}; do \
    gzip -c \"$f\" > \"$f.gz\" || exit; done'";

const IN_SCRIPT: &str = "with -n or -X, a placeholder stands for several inputs, so it cannot be a part of a script; pass \
    the inputs as arguments, as in: sh -c 'wc \"$@\"' sh {}";

/// Splits `segments` at the ends of each argument that has a placeholder for the input. Returns these arguments in order, as
/// ranges of segments. Fails with a usage error if such a placeholder is anywhere else.
pub(super) fn isolate_arguments(segments: &mut Vec<Segment>) -> Result<Vec<Range<usize>>, String> {
    let found = scan_segments(segments)?;
    if found.evaluator.is_some() {
        return Err(IN_SCRIPT.to_owned());
    }

    let mut arguments = Vec::new();
    for offsets in outermost_arguments(&found, marked(segments).len()) {
        arguments.push(split_at(segments, offsets.start)..split_at(segments, offsets.end));
    }

    let placeholders = (0..segments.len()).filter(|at| !matches!(segments[*at], Segment::Text(_)));
    for (at, hole) in placeholders.zip(&found.holes) {
        let is_used = segments[at].is_body() && hole.quoting != Quoting::Comment;
        if is_used && !arguments.iter().any(|argument| argument.contains(&at)) {
            return Err(NO_ARGUMENT.to_owned());
        }
    }
    Ok(arguments)
}

/// Returns the offsets of the arguments in a line of this `length`. An argument within another one, as in
/// `{}-$(wc {})`, belongs to that outer argument.
fn outermost_arguments(found: &Findings, length: usize) -> Vec<Range<usize>> {
    let extents = found.input_arguments.iter();
    let mut offsets: Vec<_> = extents
        .map(|extent| length - extent.start..length - extent.end)
        .collect();

    offsets.sort_by_key(|range| range.start);
    offsets.dedup_by(|inner, outer| inner.start < outer.end);
    offsets
}

/// Makes a segment begin at `offset` of the marked line, and returns its index.
fn split_at(segments: &mut Vec<Segment>, mut offset: usize) -> usize {
    let mut index = 0;
    while offset > 0 && index < segments.len() {
        match &mut segments[index] {
            Segment::Text(text) if offset < text.len() => {
                let rest = text.split_off(offset);
                segments.insert(index + 1, Segment::Text(rest));
                offset = 0;
            }
            Segment::Text(text) => offset -= text.len(),
            _ => offset -= 1,
        }
        index += 1;
    }
    index
}
