//! The first rows of a CSV file, from which its separator and header line are detected.

use super::rows::{MAX_ROW, Quotes, Row, Rows};
use memchr::memchr2_iter;
use std::io::{self, Read};

/// Reads `input` into `buffer`, and returns the first `count` lines. The result does not depend on
/// how many bytes each read returns.
pub(super) fn read_lines<'a>(
    input: &mut impl Read,
    count: u64,
    buffer: &'a mut Vec<u8>,
) -> io::Result<&'a [u8]> {
    let mut lines = 0;
    let mut block = [0; 4096];
    while buffer.len() <= MAX_ROW {
        let size = match input.read(&mut block) {
            Ok(0) => break,
            Ok(size) => size,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        let new_bytes = &block[..size];
        let old_len = buffer.len();
        buffer.extend_from_slice(new_bytes);

        for offset in memchr2_iter(b'\n', b'\r', new_bytes) {
            let line_end = old_len + offset;
            // A CRLF was already counted at its CR.
            let is_lf_of_crlf = buffer[..=line_end].ends_with(b"\r\n");
            if !is_lf_of_crlf {
                lines += 1;
            }

            if lines == count {
                return Ok(&buffer[..=line_end]);
            }
        }
    }
    Ok(buffer)
}

/// What the value of a CSV field looks like.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cell {
    Empty,
    /// A marker for a missing value, such as R's `NA`.
    Missing,
    Year,
    /// A number that is not a year, or a date.
    Number,
    /// A path, a file name or a URL.
    Path,
    Text,
}

impl Cell {
    pub(super) fn of(value: &str) -> Self {
        const MISSING: [&str; 6] = ["NA", "N/A", "#N/A", "NaN", "null", "None"];
        const MAX_EXTENSION: usize = 5;

        let has_extension = value.rsplit_once('.').is_some_and(|(_, extension)| {
            (1..=MAX_EXTENSION).contains(&extension.len())
                && extension.bytes().all(|byte| byte.is_ascii_alphanumeric())
        });
        let has_digit = value.contains(|character: char| character.is_ascii_digit());

        if value.is_empty() {
            Self::Empty
        } else if MISSING.iter().any(|word| word.eq_ignore_ascii_case(value)) {
            Self::Missing
        } else if matches!(value.parse(), Ok(1900..2100_u16)) {
            Self::Year
        } else if has_digit && !value.contains(char::is_alphabetic) {
            Self::Number
        } else if has_extension || value.contains(['/', '\\']) {
            Self::Path
        } else {
            Self::Text
        }
    }

    pub(super) fn is_number(self) -> bool {
        matches!(self, Self::Year | Self::Number)
    }
}

/// A summary of a non-blank row. It omits the row's text, which may take megabytes.
pub(super) struct SampleRow {
    pub line: u64,
    pub cells: Vec<Cell>,
    pub follows_blank: bool,
    /// Whether any value in the row has several words.
    pub has_phrase: bool,
    /// Whether a space follows a separator, as it does in prose.
    pub is_spaced: bool,
    /// Whether the row starts with `#` followed by text. A `#` alone does not count, because it is
    /// a common column name.
    pub is_comment: bool,
    /// Whether a value opens a parenthesis and does not close it.
    pub has_open_parenthesis: bool,
}

impl SampleRow {
    fn new(row: &Row, follows_blank: bool) -> Self {
        let first = row.fields.get(0).unwrap_or_default();
        Self {
            line: row.line,
            cells: row.fields.iter().map(Cell::of).collect(),
            follows_blank,
            has_phrase: row.values().any(|value| value.contains(' ')),
            is_spaced: row.is_spaced,
            is_comment: first.starts_with('#') && first != "#",
            has_open_parenthesis: row
                .values()
                .any(|value| value.rfind('(') > value.rfind(')')),
        }
    }

    /// Returns the cells that are not empty.
    pub(super) fn values(&self) -> impl Iterator<Item = Cell> {
        let cells = self.cells.iter().copied();
        cells.filter(|cell| *cell != Cell::Empty)
    }

    pub(super) fn value_count(&self) -> usize {
        self.values().count()
    }

    pub(super) fn has_number(&self) -> bool {
        self.values().any(Cell::is_number)
    }
}

/// Returns the non-blank rows of `sample`, the start of a CSV file. Stops silently at a malformed
/// row, because that error is reported when the whole file is read.
pub(super) fn sample_rows(
    sample: &[u8],
    separator: u8,
    quotes: Quotes,
    first_line: u64,
) -> Vec<SampleRow> {
    let mut reader = Rows::new(sample, separator, quotes, first_line);
    let mut rows = Vec::new();
    let mut row = Row::default();
    let mut follows_blank = false;

    while reader.read(&mut row).unwrap_or(false) {
        if !row.is_blank() {
            rows.push(SampleRow::new(&row, follows_blank));
        }
        follows_blank = row.is_blank();
    }
    rows
}
