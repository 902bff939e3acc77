//! The first rows of a CSV file, from which its separator and header line are detected.

use super::rows::{MAX_ROW, Quotes, Row, Rows};
use memchr::memchr2_iter;
use std::io::{self, Read};
use std::iter;

/// The number of lines at the start of a CSV file that are examined to detect its separator and header.
pub(super) const SAMPLE_LINES: u64 = 32;

/// Reads `input` until `buffer` has `count` lines, and returns those lines. The result does not depend on how many bytes
/// each read returns.
pub(super) fn read_lines<'a>(
    input: &mut impl Read,
    count: u64,
    buffer: &'a mut Vec<u8>,
) -> io::Result<&'a [u8]> {
    let mut lines = 0;
    let mut scanned = 0;
    let mut block = [0; 4096];
    loop {
        for offset in memchr2_iter(b'\n', b'\r', &buffer[scanned..]) {
            let line_end = scanned + offset;
            // A CRLF was already counted at its CR.
            if !buffer[..=line_end].ends_with(b"\r\n") {
                lines += 1;
            }
            if lines == count {
                return Ok(&buffer[..=line_end]);
            }
        }

        scanned = buffer.len();
        match input.read(&mut block) {
            Ok(size) => buffer.extend_from_slice(&block[..size]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        }
        if buffer.len() == scanned || scanned > MAX_ROW {
            return Ok(buffer);
        }
    }
}

/// What the value of a CSV field looks like.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cell {
    /// An empty field, or a marker for a missing value, such as R's `NA`.
    Missing,
    /// A number or a date.
    Number,
    /// A path, a file name or a URL.
    Path,
    /// An ID with letters and digits, or a mail address.
    Code,
    Text,
}

impl Cell {
    pub(super) fn of(value: &str) -> Self {
        const MISSING: [&str; 7] = ["", "NA", "N/A", "#N/A", "NaN", "null", "None"];
        const MAX_EXTENSION: usize = 5;

        let has_extension = value.rsplit_once('.').is_some_and(|(_, extension)| {
            (1..=MAX_EXTENSION).contains(&extension.len())
                && extension.bytes().all(|byte| byte.is_ascii_alphanumeric())
        });
        let has_digit = value.contains(|character: char| character.is_ascii_digit());
        let is_address = value.contains('@');

        if MISSING.iter().any(|word| word.eq_ignore_ascii_case(value)) {
            Self::Missing
        } else if has_digit && !value.contains(char::is_alphabetic) {
            Self::Number
        } else if has_extension && !is_address || value.contains(['/', '\\']) {
            Self::Path
        } else if is_address || has_digit && !value.contains(' ') {
            Self::Code
        } else {
            Self::Text
        }
    }
}

/// Returns the non-blank rows of `sample`, the start of a CSV file. Stops silently at a malformed
/// row, because that error is reported when the whole file is read.
pub(super) fn sample_rows(
    sample: &[u8],
    separator: u8,
    quotes: Quotes,
    first_line: u64,
) -> impl Iterator<Item = Row> {
    let mut reader = Rows::new(sample, separator, quotes, first_line);
    iter::from_fn(move || reader.read_filled().ok()?)
}
