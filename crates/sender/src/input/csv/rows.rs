//! Parses rows with the `csv` crate, behind a filter that makes it strict.
//!
//! On its own, the crate accepts an unclosed quote and swallows the following rows, does not
//! recognise a quote after a space, and buffers rows of any length.

use crate::input::record::READ_SIZE;
use csv::{ReaderBuilder, StringRecord};
use memchr::{memchr_iter, memchr2, memmem};
use std::fmt::Display;
use std::io::{self, BufRead as _, BufReader, Read};
use wq_base::BOM;

/// The longest row in bytes: RabbitMQ 4's default limit for a message.
pub(super) const MAX_ROW: usize = 16 << 20;

/// The maximum number of fields in a row, which is the number of columns in an Excel sheet.
const MAX_FIELDS: usize = 16_384;

/// The advice that ends a message about quoting.
pub(super) const QUOTES_ADVICE: &str =
    "if quotes are ordinary text in this file, use --csv-no-quotes";

/// Follows any advice to give `--csv-header`, which would drop the first row of a file that has no header.
pub(super) const NO_HEADER_ADVICE: &str =
    "if the file has no header, use --csv-columns NAMES without --csv-header";

const BACKSLASH_ESCAPE: &str = "a quote is escaped with a backslash (\\\"), but CSV needs it doubled (\"\"); \
    export the table with doubled quotes";

/// Returns the error for a problem on `line`.
pub(super) fn malformed(line: u64, cause: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("line {line}: {cause}"))
}

/// The meaning of a double quote at the start of a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quotes {
    /// Quotes enclose the value, as in RFC 4180, but a value that seems to hold whole rows of a TSV file is refused.
    #[default]
    Checked,
    /// Quotes enclose the value, whatever it holds.
    Enclose,
    /// Quotes are ordinary characters, as in the output of `paste` and awk.
    Literal,
}

/// One row, without the whitespace around unquoted values.
#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    /// The line on which the row starts, from 1.
    pub line: u64,
    pub fields: StringRecord,
    /// Whether a space follows a separator, as it does in prose.
    pub is_spaced: bool,
    /// Whether the row started with a byte order mark, which shows that `cat` has joined two files there.
    pub starts_file: bool,
    /// Whether [`Rows::read_filled`] has skipped a blank row directly above this row.
    pub follows_blank: bool,
}

impl Row {
    pub(super) fn is_blank(&self) -> bool {
        self.fields.as_slice().is_empty()
    }

    /// Returns the field in `column`, which is empty if the row is shorter.
    pub(super) fn cell(&self, column: usize) -> &str {
        self.fields.get(column).unwrap_or_default()
    }

    pub(super) fn value_count(&self) -> usize {
        self.values().count()
    }

    /// Returns the non-empty fields.
    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().filter(|field| !field.is_empty())
    }
}

/// Reads the rows of UTF-8 text, blank ones included.
pub(super) struct Rows<R>(csv::Reader<Filter<R>>);

impl<R: Read> Rows<R> {
    /// Creates a reader that starts at line `first_line`. Earlier lines are ignored, whatever they contain.
    pub(super) fn new(input: R, separator: u8, quotes: Quotes, first_line: u64) -> Self {
        let filter = Filter {
            input: BufReader::with_capacity(READ_SIZE, input),
            row: RowScanner::new(separator, quotes),
            delivered: 0,
            first_line,
            row_line: 1,
            line: 1,
            follows_cr: false,
            consumed: 0,
        };

        Self(
            ReaderBuilder::new()
                .delimiter(separator)
                .quoting(quotes != Quotes::Literal)
                .has_headers(false)
                .flexible(true)
                .from_reader(filter),
        )
    }

    /// Reads the next row into `row`. Returns `false` at the end of the input.
    pub(super) fn read(&mut self, row: &mut Row) -> io::Result<bool> {
        let outcome = self.0.read_record(&mut row.fields);
        row.line = self.row_line();
        row.is_spaced = self.0.get_ref().row.is_spaced;
        row.starts_file = self.0.get_ref().row.starts_file;

        outcome.map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(error) => error,
            _ => malformed(
                row.line,
                "unknown encoding: the text is neither UTF-8 nor UTF-16; save it as \"CSV UTF-8\", \
                 or convert it, as with `iconv -f WINDOWS-1252 -t UTF-8`",
            ),
        })
    }

    /// Skips blank rows, and returns the next row with content, or `None` at the end of the input.
    pub(super) fn read_filled(&mut self) -> io::Result<Option<Row>> {
        let mut row = Row::default();
        while self.read(&mut row)? {
            if !row.is_blank() {
                return Ok(Some(row));
            }
            row.follows_blank = true;
        }
        Ok(None)
    }

    /// Returns the line on which the latest row starts, or on which the input ends.
    pub(super) fn row_line(&self) -> u64 {
        self.0.get_ref().row_line
    }

    /// Whether another row can be read without blocking. A line that leaves a quote open is not a whole row.
    pub(super) fn has_buffered_row(&self) -> bool {
        let buffer = self.0.get_ref().input.buffer().trim_ascii_start();
        let Some(end) = memchr2(b'\n', b'\r', buffer) else {
            return false;
        };
        memchr_iter(b'"', &buffer[..end]).count().is_multiple_of(2)
    }

    /// Returns the number of input bytes consumed so far.
    pub(super) fn position(&self) -> u64 {
        self.0.get_ref().consumed
    }
}

/// A reader that sits between the input and the CSV parser, checks each row's quoting and size, and converts CRLF and
/// CR to LF. It yields at most one row per read, so that `row_line` is the line of the row that is being parsed.
struct Filter<R> {
    input: BufReader<R>,
    row: RowScanner,
    /// How many bytes of the current row have been passed to the CSV parser.
    delivered: usize,
    first_line: u64,
    /// The line on which the current row starts.
    row_line: u64,
    line: u64,
    follows_cr: bool,
    consumed: u64,
}

impl<R: Read> Filter<R> {
    /// Returns the next byte, or `None` at the end of the input. Each line end (LF, CR or CRLF) is returned as one LF.
    fn next_byte(&mut self) -> io::Result<Option<u8>> {
        loop {
            let byte = match self.input.fill_buf() {
                Ok([]) => return Ok(None),
                Ok([byte, ..]) => *byte,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            self.input.consume(1);
            self.consumed += 1;

            let follows_cr = self.follows_cr;
            self.follows_cr = byte == b'\r';
            match byte {
                // Skip the LF of a CRLF, whose CR was already returned as a line end.
                b'\n' if follows_cr => {}
                b'\n' | b'\r' => {
                    self.line += 1;
                    return Ok(Some(b'\n'));
                }
                0 => {
                    let cause = "a NUL byte; a workbook, or UTF-16 without a byte order mark, must \
                                 be saved as \"CSV UTF-8\" first";
                    return Err(malformed(self.line, cause));
                }
                _ => return Ok(Some(byte)),
            }
        }
    }

    fn quoting_error(&self, cause: &str) -> io::Error {
        if self.row.quotes != Quotes::Literal && self.row.has_backslash_escape() {
            return malformed(self.row_line, BACKSLASH_ESCAPE);
        }
        malformed(self.row_line, format!("{cause}; {QUOTES_ADVICE}"))
    }

    /// Reads and checks the next row into `self.row`, which stays empty at the end of the input.
    fn scan_row(&mut self) -> io::Result<()> {
        // Skip the lines above the table.
        while self.line < self.first_line {
            let skipped = self.next_byte()?;
            if skipped.is_none() {
                break;
            }
        }

        self.row.clear();
        self.delivered = 0;
        self.row_line = self.line;

        let limit = self.consumed + MAX_ROW as u64;
        while self.row.state != State::Complete {
            let byte = match self.next_byte()? {
                Some(byte) => byte,
                None if self.row.text.is_empty() => break,
                None if self.row.state == State::Quoted => {
                    return Err(self.quoting_error("a quote is never closed"));
                }
                // The last row has no line end, so supply one.
                None => b'\n',
            };

            self.row
                .push(byte)
                .map_err(|cause| self.quoting_error(cause))?;
            if self.consumed > limit {
                let cause = format!(
                    "the row exceeds {} MiB; a quote may be unclosed",
                    MAX_ROW >> 20
                );
                return Err(self.quoting_error(&cause));
            }
        }

        if self.row.fields > MAX_FIELDS {
            let cause = format!("the row has more than {MAX_FIELDS} fields");
            return Err(malformed(self.row_line, cause));
        }
        Ok(())
    }
}

impl<R: Read> Read for Filter<R> {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        if self.delivered == self.row.text.len() {
            self.scan_row()?;
        }

        let count = (&self.row.text[self.delivered..]).read(output)?;
        self.delivered += count;
        Ok(count)
    }
}

/// The scanner's position within a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    BeforeField,
    Unquoted,
    Quoted,
    /// After a quote that either closes the field or is the first of a doubled quote.
    AfterQuote,
    /// In the whitespace after a quoted field.
    AfterField,
    Complete,
}

/// Checks the quoting of one row, and copies it without the whitespace around fields.
struct RowScanner {
    separator: u8,
    quotes: Quotes,
    state: State,
    text: Vec<u8>,
    fields: usize,
    is_spaced: bool,
    starts_file: bool,
}

impl RowScanner {
    fn new(separator: u8, quotes: Quotes) -> Self {
        Self {
            separator,
            quotes,
            state: State::BeforeField,
            text: Vec::new(),
            fields: 0,
            is_spaced: false,
            starts_file: false,
        }
    }

    fn clear(&mut self) {
        self.state = State::BeforeField;
        self.text.clear();
        self.fields = 0;
        self.is_spaced = false;
        self.starts_file = false;
    }

    /// Advances the row's state by `byte`, and appends the byte to `self.text` unless it is whitespace before a field
    /// or after a closing quote. Fails if text follows a closing quote.
    fn push(&mut self, byte: u8) -> Result<(), &'static str> {
        self.state = match (self.state, byte) {
            (State::BeforeField, b'"') => match self.quotes {
                Quotes::Checked | Quotes::Enclose => State::Quoted,
                Quotes::Literal => State::Unquoted,
            },

            // Inside quotes, only a quote is special. It closes the field, unless a second quote follows it.
            (State::Quoted, b'"') => State::AfterQuote,
            (State::Quoted, _) | (State::AfterQuote, b'"') => State::Quoted,

            // Outside quotes, a line end completes the row, and a separator ends the field.
            (_, b'\n') => {
                self.end_row();
                State::Complete
            }
            _ if byte == self.separator => {
                self.end_field();
                State::BeforeField
            }

            // Whitespace around a field returns early, so that it is not copied.
            (State::BeforeField, b' ' | b'\t') => {
                let follows_separator = self.fields > 0;
                self.is_spaced |= follows_separator;
                return Ok(());
            }
            (State::AfterQuote | State::AfterField, b' ' | b'\t') => {
                self.state = State::AfterField;
                return Ok(());
            }

            // Any other byte is text.
            (State::BeforeField | State::Unquoted, _) => State::Unquoted,
            (State::AfterQuote | State::AfterField | State::Complete, _) => {
                return Err("text follows a closing quote; inside quotes, write a quote as \"\"");
            }
        };

        self.text.push(byte);
        // A byte order mark at the start of a row is not data. It shows that a file starts here.
        if self.text == BOM {
            self.clear();
            self.starts_file = true;
        }
        Ok(())
    }

    /// Ends the row's last field, before the line end is appended.
    fn end_row(&mut self) {
        self.end_field();
        if self.text.is_empty() {
            // The CSV parser would skip an empty line. With a separator added, it reports a blank row instead.
            self.text.push(self.separator);
        }
    }

    /// Whether the row has a `\"` that seems to escape a quote. A `\"` that ends a field, as in
    /// `"C:\dir\"`, does not count.
    fn has_backslash_escape(&self) -> bool {
        let mut escapes = memmem::find_iter(&self.text, b"\\\"");
        escapes.any(|at| self.text.get(at + 2) != Some(&self.separator))
    }

    fn end_field(&mut self) {
        self.fields += 1;
        while self.state == State::Unquoted && matches!(self.text.last(), Some(b' ' | b'\t')) {
            self.text.pop();
        }
    }
}
