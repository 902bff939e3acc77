//! Reads `--csv`, where each row becomes a JSON object keyed by the header.
//!
//! The input passes through `rows` and `header`. Before that, `layout` finds the separator and the header in a `sample`
//! from the start of the input: by the columns that the command has `named`, or else by choosing the best `candidate`.

mod candidate;
mod header;
mod layout;
mod named;
mod options;
mod rows;
mod sample;
#[cfg(test)]
mod tests;

pub use options::CsvOptions;
pub use rows::Quotes;

use super::record::{Chunk, EmptyRecords, ListRecord, READ_SIZE};
use header::Header;
use layout::Layout;
use rows::{QUOTES_ADVICE, Row, Rows, malformed};
use sample::Cell;
use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek as _, SeekFrom};
use wq_base::decode;

const REPEATS_HEADER: &str = "repeats the header, but is sent as a task";
const HAS_UNITS: &str = "looks like a row of units, but is sent as a task";

/// Checks every row of a regular file, then rewinds it. Returns its size as UTF-8.
pub(super) fn validate(mut file: &File, options: &CsvOptions) -> io::Result<u64> {
    let start = file.stream_position()?;
    let mut reader = CsvReader::open(file.try_clone()?, options)?;
    while reader.read_row()? {}
    file.seek(SeekFrom::Start(start))?;
    Ok(reader.rows.position())
}

/// An iterator that yields the rows of a CSV file as JSON task bodies, in chunks. If a row is
/// malformed, the rows before it are yielded before the error.
pub(super) struct CsvReader {
    rows: Rows<Box<dyn Read + Send>>,
    header: Header,
    layout: Layout,
    quotes: Quotes,
    empty: EmptyRecords,
    /// The current row, whose buffers are reused.
    row: Row,
    /// The number of rows that have become tasks so far.
    count: u64,
    /// How many empty fields the first data row has beyond the header's last column. `None` until that row is read.
    first_surplus: Option<usize>,
    warnings: Vec<String>,
    /// The kinds of suspicious rows that have been warned about.
    reported_doubts: Vec<&'static str>,
    error: Option<io::Error>,
    is_finished: bool,
}

impl CsvReader {
    /// Detects the separator and header line of the CSV `input`, and reads the header.
    pub(super) fn open(
        input: impl Read + Send + 'static,
        options: &CsvOptions,
    ) -> io::Result<Self> {
        let mut input = decode(BufReader::with_capacity(READ_SIZE, input))?;
        let mut consumed = Vec::new();
        let mut layout = layout::detect(&mut input, options, &mut consumed)?;

        // Start again from the beginning, by putting back the bytes that the detection has consumed.
        let input: Box<dyn Read + Send> = Box::new(Cursor::new(consumed).chain(input));
        let mut rows = Rows::new(input, layout.separator, options.quotes, layout.first_line);
        let header = Header::read(&mut rows, options)?;

        let mut warnings = std::mem::take(&mut layout.warnings);
        warnings.extend(header.replacement_warning(options));

        Ok(Self {
            rows,
            header,
            layout,
            quotes: options.quotes,
            empty: EmptyRecords::Skip,
            row: Row::default(),
            count: 0,
            first_surplus: None,
            warnings,
            reported_doubts: Vec::new(),
            error: None,
            is_finished: false,
        })
    }

    /// Chooses what happens to the empty rows below the header.
    pub(super) fn with_empty_rows(self, empty: EmptyRecords) -> Self {
        Self { empty, ..self }
    }

    /// Reads and checks one row. Returns `false` at the end of the input.
    fn read_row(&mut self) -> io::Result<bool> {
        let has_row = self.rows.read(&mut self.row)?;
        if has_row && (!self.row.is_blank() || self.row.starts_file) {
            self.check_quotes()?;
            self.header.check(&self.row)?;
        }
        Ok(has_row)
    }

    /// Reads rows and adds them to `chunk` as JSON bodies, until the chunk is full or reading would block.
    fn fill_chunk(&mut self, chunk: &mut Chunk) -> io::Result<()> {
        let mut size = 0;
        while self.read_row()? {
            if self.row.is_blank() && self.empty == EmptyRecords::Skip {
                chunk.empty += 1;
            } else {
                self.count += 1;
                if !self.row.is_blank() {
                    self.warn_if_suspicious();
                }
                let body = self.header.encode(&self.row)?;
                size += body.len();
                chunk
                    .records
                    .push_back(ListRecord::new(self.count, body, b"\n"));
            }

            if size >= READ_SIZE || !self.rows.has_buffered_row() {
                return Ok(());
            }
        }

        // The input has ended. If it had only a header, that line may have been meant as data.
        self.is_finished = true;
        if self.count == 0
            && let Some(header) = self.header.describe()
        {
            self.warnings.push(format!(
                "{header}, but no row follows; if the file has no header, use --csv-columns NAMES"
            ));
        }
        Ok(())
    }

    /// Fails if stray quotes may have joined several rows, judging by a value that spans lines and contains the
    /// separator. A comma or semicolon proves nothing, because both are normal in text of several lines.
    fn check_quotes(&self) -> io::Result<()> {
        let separator = char::from(self.layout.separator);
        let is_checked = self.quotes == Quotes::Checked && !",;".contains(separator);
        let has_rows = |value: &str| value.contains('\n') && value.contains(separator);
        if !is_checked || !self.row.values().any(has_rows) {
            return Ok(());
        }

        let cause = format!(
            "a quoted value seems to contain further rows; {QUOTES_ADVICE}; if it is one value, \
             use --csv-quotes"
        );
        Err(malformed(self.row.line, cause))
    }

    /// Whether the current row starts with a label such as `Total:`.
    fn is_labelled_as_total(&self) -> bool {
        const LABELS: [&str; 4] = ["total", "totals", "subtotal", "grand total"];

        let first = self.row.values().next().unwrap_or_default();
        let first = first.trim_end_matches(':');
        LABELS.iter().any(|label| first.eq_ignore_ascii_case(label))
    }

    /// Whether the current row looks like a row of units: each value is a symbol, is in brackets,
    /// or is a word above a column of numbers.
    fn has_only_units(&self) -> bool {
        self.row.fields.iter().enumerate().all(|(column, value)| {
            let is_bracketed = value.starts_with(['(', '[']) && value.ends_with([')', ']']);
            let is_word = !matches!(Cell::of(value), Cell::Missing | Cell::Number);
            !value.contains(char::is_alphanumeric)
                || is_bracketed
                || is_word && self.layout.number_columns.get(column) == Some(&true)
        })
    }

    /// Warns if the first data row has more fields than there are column names, or looks like a header itself.
    fn warn_about_first_row(&mut self) {
        let line = self.row.line;
        if self.header.surplus(&self.row) > 0 && !self.row.is_spaced {
            self.warnings.push(format!(
                "line {line} has more fields than there are names, so a missing name may shift the \
                 values{}",
                self.header.surplus_advice()
            ));
        }

        if self.layout.starts_with_names || self.header.is_found_in(&self.row) {
            self.reported_doubts.extend([REPEATS_HEADER, HAS_UNITS]);
            self.warnings.push(format!(
                "line {line} looks like a header, but is sent as a task; if it is the header, add \
                 --csv-header {line}"
            ));
        }
    }

    /// Warns if the current row is well-formed but may not be data, such as a row of totals. Each
    /// kind of warning is given only once.
    fn warn_if_suspicious(&mut self) {
        // A row's surplus is its number of empty fields beyond the header's last column. Later rows are compared with
        // the first row.
        let surplus = self.header.surplus(&self.row);
        let is_first_row = self.first_surplus.is_none();
        if is_first_row {
            self.first_surplus = Some(surplus);
            self.warn_about_first_row();
        }

        let Some(doubt) = self.row_doubt(surplus) else {
            return;
        };
        if self.reported_doubts.contains(&doubt) {
            return;
        }
        self.reported_doubts.push(doubt);

        let line = self.row.line;
        self.warnings.push(format!("line {line} {doubt}"));
    }

    /// Returns what is suspicious about the current row, which has `surplus` empty fields beyond the header's last
    /// column. The text continues a warning that begins with `line N`.
    fn row_doubt(&self, surplus: usize) -> Option<&'static str> {
        let doubt = if self.first_surplus != Some(surplus) {
            "and the first row differ in their number of fields; does a value contain the separator?"
        } else if surplus > 0 && self.row.is_spaced {
            "has more fields than the header; quote a value that contains the separator, or add \
             a name that is missing"
        } else if self.header.is_longer_than(&self.row) {
            "has fewer fields than the header; missing values are sent as empty"
        } else if self.header.is_echoed_by(&self.row) {
            REPEATS_HEADER
        } else if self.is_labelled_as_total() {
            "looks like a row of totals, but is sent as a task"
        } else if self.count == 1 && self.has_only_units() {
            HAS_UNITS
        } else {
            return None;
        };
        Some(doubt)
    }
}

impl Iterator for CsvReader {
    type Item = io::Result<Chunk>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_finished {
            return self.error.take().map(Err);
        }

        let start = self.rows.position();
        let mut chunk = Chunk::default();
        if let Err(error) = self.fill_chunk(&mut chunk) {
            self.error = Some(error);
            self.is_finished = true;
        }

        chunk.bytes = self.rows.position() - start;
        chunk.warnings = std::mem::take(&mut self.warnings);
        Some(Ok(chunk))
    }
}
