//! The body of a group, a task with several inputs. Each input ends with the same byte, a newline or NUL.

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
