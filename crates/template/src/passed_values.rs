//! Finds the columns or fields of an input that a command gets.

use crate::parse::{OutputTemplate, Segment};
use crate::path::{Modifier, split_modifier};
use crate::values::Values;
use std::ffi::OsStr;

impl OutputTemplate {
    /// Returns the values of `body` that the command `line` uses, without modifiers. A command without a placeholder
    /// for them reads them all from stdin.
    pub fn passed_values(&self, line: &OsStr, body: &[u8]) -> Vec<Vec<u8>> {
        let Ok(values) = self.values(body) else {
            return Vec::new();
        };

        let segments = self.syntax.parse(line.as_encoded_bytes());
        let passed: Vec<_> = segments
            .iter()
            .flat_map(|segment| behind(segment, &values))
            .collect();
        if passed.is_empty() {
            all_of(&values)
        } else {
            passed
        }
    }
}

/// Returns the whole values of which `segment` stands for a part.
fn behind(segment: &Segment, values: &Values<'_>) -> Vec<Vec<u8>> {
    let whole = match segment {
        Segment::Body(_) => return all_of(values),
        Segment::Column(number, _) => Segment::Column(*number, Modifier::Whole),
        Segment::Field(name) => Segment::Field(split_modifier(name).0.to_owned()),
        _ => return Vec::new(),
    };

    // The name of a field may itself end like a modifier.
    values
        .of(&whole)
        .or_else(|_| values.of(segment))
        .unwrap_or_default()
}

fn all_of(values: &Values<'_>) -> Vec<Vec<u8>> {
    match values.fields() {
        Some(fields) => fields.all_values(),
        None => values.columns().map(Vec::from).collect(),
    }
}
