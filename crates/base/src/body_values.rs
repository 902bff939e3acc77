//! Encodes several values, one from each of several input lists, as the body of a single task.
//!
//! This format is stored in the broker, so later releases must still read it. The values are written like the words of
//! a shell, as in `a.mov 'b c'`, so they may hold any byte and stay readable in messages.

/// Joins `values` into one body, quoting them where necessary.
pub fn join_values<'a>(values: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut body = Vec::new();
    for value in values {
        if !body.is_empty() {
            body.push(b' ');
        }

        let is_plain = |byte: &u8| *byte > b' ' && !br"'\".contains(byte);
        if !value.is_empty() && value.iter().all(is_plain) {
            body.extend(value);
        } else {
            let pieces: Vec<_> = value.split(|byte| *byte == b'\'').collect();
            body.push(b'\'');
            body.extend(pieces.join(&br"'\''"[..]));
            body.push(b'\'');
        }
    }

    body
}

/// Splits `body` into its values. Returns `None` if it is malformed or does not hold exactly `count` values.
pub fn split_values(body: &[u8], count: usize) -> Option<Vec<Vec<u8>>> {
    let mut values = Vec::new();
    let mut value = Vec::new();
    let mut is_quoted = false;
    let mut bytes = body.iter().copied();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\'' => is_quoted = !is_quoted,
            _ if is_quoted => value.push(byte),
            b'\\' => value.push(bytes.next()?),
            b' ' if values.len() == count => return None,
            b' ' => values.push(std::mem::take(&mut value)),
            _ => value.push(byte),
        }
    }

    values.push(value);
    if is_quoted || values.len() != count {
        return None;
    }
    Some(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    #[test]
    fn the_format_is_stable() {
        let values: [&[u8]; 4] = [b"a.mov", b"b c", b"", b"it's"];
        assert_eq!(join_values(values), br"a.mov 'b c' '' 'it'\''s'");
        for body in ["a", "a b c", "a 'b", r"a b\"] {
            assert_eq!(split_values(body.as_bytes(), 2), None, "{body}");
        }
    }

    #[test]
    fn fuzz_values_survive() {
        let byte = prop_oneof![any::<u8>(), proptest::sample::select(&b" '\\\n"[..])];
        wq_fuzz::check(&vec(vec(byte, 0..6), 1..4), |values| {
            let body = join_values(values.iter().map(Vec::as_slice));
            prop_assert_eq!(split_values(&body, values.len()), Some(values));
            Ok(())
        });
    }
}
