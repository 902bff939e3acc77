//! Checks rows against the header, and encodes them as JSON objects.

use super::rows::{Row, malformed};
use crate::task;
use serde::Serializer as _;
use std::collections::HashSet;
use std::io;

/// The row of column names. A column without a name must stay empty.
pub struct Header(Row);

impl Header {
    /// Fails if a name occurs twice.
    pub fn new(mut row: Row) -> io::Result<Self> {
        row.fields.trim();
        let mut seen = HashSet::new();
        if let Some(name) = row.values().find(|name| !seen.insert(*name)) {
            let name = task::line(name.as_bytes());
            return Err(malformed(
                row.line,
                format!("the header has two columns named `{name}`"),
            ));
        }
        Ok(Self(row))
    }

    /// The names, for a message.
    pub fn names(&self) -> String {
        let names: Vec<&str> = self.0.values().collect();
        task::line(names.join(", ").as_bytes())
    }

    /// Fails if `row` has a value without a column name, or repeats the header.
    pub fn check(&self, row: &Row) -> io::Result<()> {
        let Row {
            fields: names,
            line,
            ..
        } = &self.0;
        let mut columns = names.iter().zip(&row.fields);
        let cause = if row.fields.len() > names.len() {
            format!(
                "{} fields, but the header on line {line} has {}; quote values that contain the \
                 separator, or use --csv-header or --csv-separator",
                row.fields.len(),
                names.len()
            )
        } else if let Some(index) =
            columns.position(|(name, value)| name.is_empty() && !value.is_empty())
        {
            format!(
                "column {} has a value, but no name in the header on line {line}; name it, or use \
                 --csv-header",
                index + 1
            )
        } else if row.fields.as_slice().starts_with('\u{feff}') {
            "a byte order mark starts another file; send each table separately".to_owned()
        } else if names.len() > 1 && self.is_repeated_by(row) {
            "the header is repeated; send each table separately".to_owned()
        } else {
            return Ok(());
        };
        Err(malformed(row.line, cause))
    }

    pub fn is_repeated_by(&self, row: &Row) -> bool {
        row.fields == self.0.fields
    }

    /// Whether `row` ends before the last named column.
    pub fn is_longer_than(&self, row: &Row) -> bool {
        let mut missing = row.fields.len()..self.0.fields.len();
        missing.any(|index| !self.0.fields[index].is_empty())
    }

    /// Encodes `row` as one line of JSON. Missing fields become empty strings.
    pub fn encode(&self, row: &Row) -> io::Result<Vec<u8>> {
        /// Four quotes, a colon and a comma.
        const PUNCTUATION: usize = 6;
        let names = &self.0.fields;
        let size = names.as_slice().len() + row.fields.as_slice().len() + PUNCTUATION * names.len();
        let mut body = Vec::with_capacity(size + 1);
        let values = row.fields.iter().chain(std::iter::repeat(""));
        let entries = names
            .iter()
            .zip(values)
            .filter(|(name, _)| !name.is_empty());
        serde_json::Serializer::new(&mut body).collect_map(entries)?;
        Ok(body)
    }
}
