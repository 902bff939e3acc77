//! Finds the inputs in which `--colsep` would split a value that is quoted as in CSV.

use crate::parse::{Segment, Syntax};
use crate::values::{Input, Values};
use std::ffi::OsString;

/// The columns of `--colsep` that a command gets.
#[derive(Clone)]
pub struct UsedColumns {
    syntax: Syntax,
    /// The number of the last such column. A value after it may be split without harm.
    last: usize,
}

impl UsedColumns {
    /// Returns `None` unless `syntax` has columns, and the command `words` gets any.
    pub fn new(words: &[OsString], syntax: &Syntax) -> Option<Self> {
        syntax.column_separator()?;

        let segments = words
            .iter()
            .flat_map(|word| syntax.parse(word.as_encoded_bytes()));
        let numbers = segments.filter_map(|segment| match segment {
            Segment::Column(number, _) => Some(number),
            Segment::Body(_) if matches!(syntax.base(), Syntax::Lists { .. }) => Some(usize::MAX),
            _ => None,
        });

        Some(Self {
            last: numbers.max()?,
            syntax: syntax.clone(),
        })
    }

    /// Returns the separator of `--colsep`.
    pub fn separator(&self) -> &str {
        self.syntax.column_separator().unwrap_or_default()
    }

    /// If splitting a quoted value of `body` would change what the command gets, returns how many values `body` has.
    pub fn misread_values(&self, body: &[u8]) -> Option<usize> {
        memchr::memchr(b'"', body)?;
        let input = Input {
            body,
            number: None,
            slot: 0,
        };
        let values = Values::new(input, &self.syntax).ok()?;
        let columns: Vec<_> = values.columns().map(<[u8]>::trim_ascii).collect();

        let mut rest = &columns[..];
        let mut count = 0;
        let mut is_misread = false;
        while !rest.is_empty() {
            let width = columns_in_quotes(rest).unwrap_or(1);
            count += 1;
            is_misread |= width > 1 && count <= self.last;
            rest = &rest[width..];
        }
        is_misread.then_some(count)
    }
}

/// If the first of `columns` begins a quoted value, returns how many columns that value spans.
fn columns_in_quotes(columns: &[&[u8]]) -> Option<usize> {
    let (first, others) = columns.split_first()?;
    let content = first.strip_prefix(b"\"")?;

    let mut parts = [content].into_iter().chain(others.iter().copied()).zip(1..);
    let (after_quote, width) =
        parts.find_map(|(part, width)| Some((after_closing_quote(part)?, width)))?;
    after_quote.is_empty().then_some(width)
}

/// Returns what follows the first quote of `text` that is not doubled.
fn after_closing_quote(mut text: &[u8]) -> Option<&[u8]> {
    loop {
        let after = &text[memchr::memchr(b'"', text)? + 1..];
        match after.strip_prefix(b"\"") {
            Some(rest) => text = rest,
            None => return Some(after),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_value_counts_if_it_changes_what_the_command_gets() {
        let separator = ",".to_owned();
        let syntax = Syntax::Columns { separator };
        let columns = UsedColumns::new(&["{2}".into(), "{}".into()], &syntax).unwrap();

        for (body, values) in [
            (r#""Smith, J",j@example.org"#, Some(2)),
            (r#"1, "a, ""b"", c",",",4"#, Some(4)),
            (r#"1,2,"a, b""#, None),
            (r#""a","b""#, None),
            (r#""Al" Y,single 12""#, None),
            (r#""open,b,"c""#, None),
            (r#"disk 3.5",disk 5.25""#, None),
            (r#"""#, None),
        ] {
            assert_eq!(columns.misread_values(body.as_bytes()), values, "{body}");
        }
        assert!(UsedColumns::new(&["{}".into()], &syntax).is_none());
    }
}
