//! The options for reading a CSV file.

use super::rows::Quotes;

/// What the user has specified about the format of a CSV file, with the `--csv-*` options.
#[derive(Clone, Debug, Default)]
pub struct CsvOptions {
    pub separator: Option<u8>,
    pub header_line: Option<u64>,
    /// The column names from `--csv-columns`. If they are given without `header_line`, the file has no header.
    pub columns: Option<Vec<String>>,
    pub quotes: Quotes,
    /// The named placeholders of the command, without their braces.
    pub used_columns: Vec<String>,
}

impl CsvOptions {
    /// Whether the header has to be found, because the user has given neither its line nor the column names.
    pub(super) fn seeks_header(&self) -> bool {
        self.header_line.is_none() && self.columns.is_none()
    }
}
