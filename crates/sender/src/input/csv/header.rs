//! Checks rows against the column names, and encodes them as JSON objects.

use super::options::CsvOptions;
use super::rows::{NO_HEADER_ADVICE, Row, Rows, malformed};
use csv::StringRecord;
use serde::Serializer as _;
use std::collections::HashSet;
use std::io::{self, Read};
use wq_queue::task;

/// The column names, from the file's header or from `--csv-columns`.
pub(super) struct Header {
    names: StringRecord,
    /// The JSON key of each column. An unnamed column has a generated key, or `None` if the column must stay empty.
    keys: Vec<Option<String>>,
    /// The header's line number, or `None` if the file has no header.
    line: Option<u64>,
}

impl Header {
    /// Reads the column names from the file's header, or takes them from `--csv-columns`. Fails if
    /// the header has a name twice.
    pub(super) fn read(rows: &mut Rows<impl Read>, options: &CsvOptions) -> io::Result<Self> {
        let Some(columns) = &options.columns else {
            return Self::from_row(read_first_filled_row(rows)?, options);
        };

        // With both `--csv-columns` and `--csv-header`, the file's header is read only to skip it.
        let line = match options.header_line {
            Some(_) => Some(read_first_filled_row(rows)?.line),
            None => None,
        };
        Ok(Self {
            names: columns.iter().collect(),
            keys: columns.iter().cloned().map(Some).collect(),
            line,
        })
    }

    /// Takes the column names from `row`, the file's header. Fails if it has a name twice.
    fn from_row(mut row: Row, options: &CsvOptions) -> io::Result<Self> {
        row.fields.trim();
        let mut seen = HashSet::new();
        for name in row.values() {
            let is_new = seen.insert(name);
            if !is_new {
                return Err(duplicate_name(name, row.line));
            }
        }

        // Chooses the JSON key of a column. An unnamed first column gets a generated key, because pandas and R write
        // such headers. Other unnamed columns suggest that the wrong line was taken as the header, so they get a key
        // only if the user chose the line with `--csv-header`.
        let key_of_column = |(index, name): (usize, &str)| match name {
            "" if index > 0 && options.header_line.is_none() => None,
            "" => Some(generated_key(index, &seen)),
            _ => Some(name.to_owned()),
        };
        Ok(Self {
            keys: row.fields.iter().enumerate().map(key_of_column).collect(),
            line: Some(row.line),
            names: row.fields,
        })
    }

    /// Describes the header's line number and names for a warning. Returns `None` if the file has no header.
    pub(super) fn describe(&self) -> Option<String> {
        let names: Vec<&str> = self.names.iter().filter(|name| !name.is_empty()).collect();
        let names = task::line(names.join(", ").as_bytes());
        Some(format!("using line {} as the header ({names})", self.line?))
    }

    /// Returns a warning if `--csv-header` names a blank line and `--csv-columns` is given. The next non-blank line
    /// then counts as the header and is not sent, although it may be data.
    pub(super) fn replacement_warning(&self, options: &CsvOptions) -> Option<String> {
        let (chosen, line) = options.header_line.zip(self.line)?;
        if options.columns.is_none() || line == chosen {
            return None;
        }

        Some(format!(
            "line {chosen} is blank, so line {line} counts as the header \
             and is replaced by --csv-columns; to send line {line} as a \
             task, leave out --csv-header"
        ))
    }

    /// Fails if `row` has a value in a column without a name, repeats the header, or starts another file.
    pub(super) fn check(&self, row: &Row) -> io::Result<()> {
        let width = self.names.len();
        let has_surplus_value = row.fields.iter().skip(width).any(|value| !value.is_empty());
        if has_surplus_value {
            return Err(malformed(row.line, self.describe_surplus(row)));
        }

        if let Some(header_line) = self.line {
            self.check_unnamed_columns(row, header_line)?;

            if row.starts_file {
                // Two files were joined. The second file's header may have other names, and would be sent as a task.
                let cause = "a byte order mark starts another file; send each table separately";
                return Err(malformed(row.line, cause));
            }
        }

        if width > 1 && self.is_repeated_by(row) {
            let file_has_header = self.line.is_some();
            let cause = if file_has_header {
                "the header is repeated; send each table separately"
            } else {
                "this is a header; leave out --csv-columns"
            };
            return Err(malformed(row.line, cause));
        }
        Ok(())
    }

    /// Fails if `row` has a value in a column that must stay empty, because the header gives it no name.
    fn check_unnamed_columns(&self, row: &Row, header_line: u64) -> io::Result<()> {
        let mut columns = self.keys.iter().zip(&row.fields);
        let Some(index) = columns.position(|(key, value)| key.is_none() && !value.is_empty())
        else {
            return Ok(());
        };

        let cause = format!(
            "column {} has a value, but no name in the header on line {header_line}; name it, or \
             confirm the header with --csv-header {header_line}; {NO_HEADER_ADVICE}",
            index + 1
        );
        Err(malformed(row.line, cause))
    }

    /// Returns the cause of the error for a `row` that has values after the last column.
    fn describe_surplus(&self, row: &Row) -> String {
        let width = self.names.len();
        let source = match self.line {
            Some(line) => format!("the header on line {line}"),
            None => "--csv-columns".to_owned(),
        };

        format!(
            "{} fields, but {source} has {width}; quote values that contain the separator, \
             choose another --csv-separator or --csv-header, or name all columns with {}",
            row.fields.len(),
            self.naming_options()
        )
    }

    /// Returns the options with which the user can name the columns, as the end of a message.
    fn naming_options(&self) -> String {
        match self.line {
            Some(line) => format!("--csv-header {line} --csv-columns NAMES; {NO_HEADER_ADVICE}"),
            None => "--csv-columns NAMES".to_owned(),
        }
    }

    pub(super) fn is_repeated_by(&self, row: &Row) -> bool {
        row.fields.iter().take(self.names.len()).eq(&self.names)
    }

    /// Whether `row` repeats the column names, in any letter case.
    pub(super) fn is_echoed_by(&self, row: &Row) -> bool {
        let mut pairs = self.names.iter().zip(&row.fields);
        !self.is_longer_than(row) && pairs.all(|(name, value)| name.eq_ignore_ascii_case(value))
    }

    /// Whether the column names come from `--csv-columns` and most of them occur in `row`. Order,
    /// letter case and punctuation are ignored.
    pub(super) fn is_found_in(&self, row: &Row) -> bool {
        let letters = |text: &str| {
            text.to_lowercase()
                .replace(|character: char| !character.is_alphanumeric(), "")
        };

        let values: HashSet<String> = row.values().map(letters).collect();
        let found = self
            .names
            .iter()
            .filter(|name| values.contains(&letters(name)));
        self.line.is_none() && 2 * found.count() > self.names.len()
    }

    /// Returns the advice that ends the warning about rows with more fields than there are names.
    pub(super) fn surplus_advice(&self) -> String {
        let names = task::line(Vec::from_iter(&self.names).join(", ").as_bytes());
        format!(
            "; check the names ({names}). If the rows only end with a separator, ignore this, or \
             name that empty column too with {}",
            self.naming_options()
        )
    }

    /// Whether `row` ends before the last named column.
    pub(super) fn is_longer_than(&self, row: &Row) -> bool {
        let mut missing = self.names.iter().skip(row.fields.len());
        missing.any(|name| !name.is_empty())
    }

    /// Returns the number of fields in `row` after the last column.
    pub(super) fn surplus(&self, row: &Row) -> usize {
        row.fields.len().saturating_sub(self.names.len())
    }

    /// Encodes `row` as one line of JSON. Missing fields become empty strings. A column without a
    /// name appears only where it has a value.
    pub(super) fn encode(&self, row: &Row) -> io::Result<Vec<u8>> {
        /// The bytes of JSON punctuation per field: four quotes, a colon and a comma.
        const PUNCTUATION: usize = 6;
        let names = &self.names;
        let size = names.as_slice().len() + row.fields.as_slice().len() + PUNCTUATION * names.len();
        let mut body = Vec::with_capacity(size + 1);

        let values = row.fields.iter().chain(std::iter::repeat(""));
        let entries = names
            .iter()
            .zip(self.keys.iter().zip(values))
            .filter(|(name, (_, value))| !name.is_empty() || !value.is_empty())
            .filter_map(|(_, (key, value))| Some((key.as_ref()?, value)));
        serde_json::Serializer::new(&mut body).collect_map(entries)?;
        Ok(body)
    }
}

/// Skips blank rows, and returns the first row with content, which is the header. Fails if there is none.
fn read_first_filled_row(rows: &mut Rows<impl Read>) -> io::Result<Row> {
    let row = rows.read_filled()?;
    row.ok_or_else(|| malformed(rows.row_line(), "the input ends before its header"))
}

/// Returns the error for a header on `line` that has two columns called `name`.
fn duplicate_name(name: &str, line: u64) -> io::Error {
    let cause = format!(
        "the header has two columns named `{}`; if the header is missing, use --csv-columns \
         NAMES; to replace it, add --csv-header {line}",
        task::line(name.as_bytes())
    );
    malformed(line, cause)
}

/// Returns the key for the unnamed column at `index`: `column1` for the first, unless that name is taken.
fn generated_key(index: usize, names: &HashSet<&str>) -> String {
    let mut key = format!("column{}", index + 1);
    while names.contains(key.as_str()) {
        key.push('_');
    }
    key
}
