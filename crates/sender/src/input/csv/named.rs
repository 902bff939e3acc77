//! Finds the header of a CSV file by the columns that the command names.

use super::candidate::Candidate;
use super::layout::{CsvOptions, SAMPLE_LINES};
use super::rows::Row;
use super::sample::{read_lines, sample_rows};
use std::collections::HashSet;
use std::io::{self, Read};

/// The separators that are tried. Unlike in a guess, `|` is among them, because the names confirm it.
const SEPARATORS: &[u8] = b",;\t|";

/// The number of lines that are searched for the header.
const MAX_HEADER_LINE: u64 = 1000;

/// Returns the first rows of the table whose header has all columns of the command, if the command names columns and
/// the header has to be found. The bytes read from `input` are appended to `consumed`.
pub(super) fn find_table(
    input: &mut impl Read,
    consumed: &mut Vec<u8>,
    separator: Option<u8>,
    options: &CsvOptions,
) -> io::Result<Option<Candidate>> {
    if options.used_columns.is_empty() || !options.seeks_header() {
        return Ok(None);
    }
    let separators = separator.as_ref().map_or(SEPARATORS, std::slice::from_ref);

    // The first search is short, because it holds back the rows of a pipe.
    for lines in [SAMPLE_LINES, MAX_HEADER_LINE] {
        let sample = read_lines(input, lines, consumed)?;
        if let Some((line, separator)) = find_header(sample, separators, options) {
            let rows = sample_rows(sample, separator, options.quotes, line);
            let rows = rows.take_while(|row| row.line < line + SAMPLE_LINES);
            return Ok(Some(Candidate::new(separator, rows.collect())));
        }
    }
    Ok(None)
}

/// Returns the line of the first row in `sample` that has all columns of the command, and the one of `separators` that
/// splits it so.
fn find_header(sample: &[u8], separators: &[u8], options: &CsvOptions) -> Option<(u64, u8)> {
    let wanted: HashSet<String> = options.used_columns.iter().map(|name| key(name)).collect();
    let header_with = |separator: &u8| {
        let mut rows = sample_rows(sample, *separator, options.quotes, 1);
        let header = rows.find(|row| keys(row).is_superset(&wanted))?;
        Some((header.line, *separator))
    };

    let headers = separators.iter().filter_map(header_with);
    headers.min_by_key(|(line, _)| *line)
}

/// Returns the keys of the columns that `row` would give as the header. An unnamed first column is called `column1`.
fn keys(row: &Row) -> HashSet<String> {
    let generated = row.cell(0).is_empty().then_some("column1");
    row.values().chain(generated).map(key).collect()
}

/// Returns what a placeholder and its column have in common. They may differ in case, and by a path modifier.
fn key(name: &str) -> String {
    name.trim().trim_end_matches(['.', '/']).to_lowercase()
}
