//! The body of a group, a task with several inputs. Each input ends with the same byte, a newline or NUL.

use crate::output::without_middle;
use crate::quoted;

/// The width to which [`group_line`] shortens a group.
const LINE_WIDTH: usize = 1024;

/// Joins `inputs` into the body of a group for a command's arguments.
pub fn join_group(inputs: &[Vec<u8>]) -> Vec<u8> {
    let has = |byte| inputs.iter().any(|input| input.contains(&byte));
    // No argument can hold NUL, so such an input must fail its group instead of being split.
    let end = if has(b'\n') && !has(b'\0') {
        b'\0'
    } else {
        b'\n'
    };

    let mut body = inputs.join(&end);
    body.push(end);
    body
}

/// Returns the inputs of the group `body`. A body that ends otherwise than a group is one input.
pub fn split_group(body: &[u8]) -> Vec<&[u8]> {
    match body {
        [inputs @ .., end @ (b'\n' | b'\0')] => inputs.split(|byte| byte == end).collect(),
        _ => vec![body],
    }
}

/// Formats a group as one line, with a word for each input. `body` may be only the start of the group.
pub fn group_line(body: &[u8]) -> String {
    let end = if body.contains(&b'\0') { b'\0' } else { b'\n' };
    let inputs = body.strip_suffix(&[end]).unwrap_or(body);

    let words: Vec<String> = inputs.split(|byte| *byte == end).map(quoted).collect();
    without_middle(&words.join(" "), LINE_WIDTH)
}

/// Returns what messages call a task of a job.
pub fn task_noun(has_groups: bool) -> &'static str {
    if has_groups { "group" } else { "input" }
}
