//! The options that say how a list is read. `new_task` and `worker run` share them.

use clap::{Args, ValueHint};
use std::collections::HashSet;
use std::num::{NonZeroU32, NonZeroU64};
use std::path::PathBuf;
use wq_base::positive;
use wq_sender::{CsvOptions, EmptyRecords, LineFormat, ListSource, Quotes};

// A job's record has these options in this order, and compares them in that order.
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Send each line of FILE as a task; `-` is stdin
    ///
    /// Empty lines are skipped without --keep-empty, and so are lines of only whitespace, except in a group. A
    /// carriage return before the newline is dropped. Lines of stdin are sent as they arrive.
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath, group = "list", help_heading = "Bulk")]
    pub file: Option<PathBuf>,

    /// Send up to N lines as one task, which succeeds or fails as a whole
    ///
    /// A command reads its group on stdin, or gets the lines as arguments under `worker -X`. A group of several
    /// lines cannot be passed to the command of `worker --lines`.
    ///
    /// Each line of a group ends with a newline, or with NUL under --null. A group is sent with fewer than N lines
    /// if it reaches 8 MiB, or if no line has arrived from a pipe for a second. Counts, results and the job log
    /// refer to groups, not to lines. When you resend the file of --unsent, give --group again.
    #[arg(value_parser = positive::<NonZeroU32>, short = 'n', long, value_name = "N", requires = "list", conflicts_with = "csv", help_heading = "Bulk")]
    pub group: Option<NonZeroU32>,

    /// Also send the empty lines, words or rows of a list, so that each task's number matches its position in the
    /// list
    #[arg(long, requires = "list", help_heading = "Bulk")]
    pub keep_empty: bool,

    /// Send each row of a CSV file as a JSON object; `-` is stdin
    ///
    /// The header row supplies the keys, and all values are strings. The separator (comma, semicolon or tab) is
    /// detected, and title lines above the header row are skipped. A file whose header could be data is refused.
    /// If FILE is a regular file, it is checked for errors before anything is sent. See `worker --fields`.
    ///
    /// The spaces around a value are removed, unless the value is in quotes.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, group = "list", help_heading = "Bulk")]
    pub csv: Option<PathBuf>,

    /// With --csv: split fields at CHAR, or `tab` [default: detected]
    #[arg(value_parser = csv_separator, long, value_name = "CHAR", requires = "csv", conflicts_with = "file", help_heading = "Bulk")]
    csv_separator: Option<u8>,

    /// With --csv: read the header from line N and ignore the lines above it [default: detected]
    #[arg(value_parser = csv_header, long, value_name = "N", requires = "csv", conflicts_with = "file", help_heading = "Bulk")]
    csv_header: Option<NonZeroU64>,

    /// With --csv: name the columns of a file without a header, as in `file,width`
    ///
    /// With --csv-header, the names replace those in the file.
    #[arg(value_parser = csv_columns, long, value_name = "NAMES", requires = "csv", conflicts_with = "file", help_heading = "Bulk")]
    csv_columns: Option<ColumnNames>,

    /// With --csv: treat quotes as ordinary characters, as in the output of `paste` or awk
    ///
    /// Every value then loses the spaces around it. To keep them, use --file and the worker's --colsep instead.
    #[arg(long, requires = "csv", conflicts_with = "file", help_heading = "Bulk")]
    csv_no_quotes: bool,

    /// With --csv: accept a quoted value with both tabs and line breaks, which may also be rows between stray quotes
    #[arg(long, requires = "csv", conflicts_with_all = ["file", "csv_no_quotes"], help_heading = "Bulk")]
    csv_quotes: bool,
}

impl ListArgs {
    /// The IDs of these options in clap.
    pub(super) const IDS: [&str; 9] = [
        "file",
        "group",
        "keep_empty",
        "csv",
        "csv_separator",
        "csv_header",
        "csv_columns",
        "csv_no_quotes",
        "csv_quotes",
    ];

    /// Returns the list of `--file`, whose records have this `format`, or of `--csv`, whose header has the
    /// `used_columns` of the command.
    pub fn source(&self, format: LineFormat, used_columns: Vec<String>) -> Option<ListSource> {
        if let Some(path) = self.file.clone() {
            return Some(ListSource::Lines { path, format });
        }

        let options = CsvOptions {
            separator: self.csv_separator,
            header_line: self.csv_header.map(u64::from),
            columns: self.csv_columns.clone().map(|names| names.0),
            quotes: if self.csv_no_quotes {
                Quotes::Literal
            } else if self.csv_quotes {
                Quotes::Enclose
            } else {
                Quotes::Checked
            },
            used_columns,
        };
        let path = self.csv.clone()?;
        Some(ListSource::Csv { path, options })
    }

    pub fn empty_records(&self) -> EmptyRecords {
        if self.keep_empty {
            EmptyRecords::Keep
        } else {
            EmptyRecords::Skip
        }
    }
}

fn csv_separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" | b"\t" => Ok(b'\t'),
        [byte] if byte.is_ascii_punctuation() && *byte != b'"' => Ok(*byte),
        _ => Err("it must be `tab` or one punctuation character other than a quote".to_owned()),
    }
}

/// The value of `--csv-columns`: distinct names, none of them empty.
#[derive(Clone, Debug)]
struct ColumnNames(Vec<String>);

fn csv_header(text: &str) -> Result<NonZeroU64, String> {
    positive(text)
        .map_err(|error| format!("{error}; for a file without a header, use --csv-columns NAMES"))
}

fn csv_columns(text: &str) -> Result<ColumnNames, &'static str> {
    let names: Vec<String> = text.split(',').map(|name| name.trim().to_owned()).collect();

    let mut seen = HashSet::new();
    for name in &names {
        if name.is_empty() || !seen.insert(name) {
            return Err("it must be distinct names, separated by commas");
        }
    }

    Ok(ColumnNames(names))
}
