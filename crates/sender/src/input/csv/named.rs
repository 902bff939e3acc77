//! Finds the header of a CSV file by the columns that the command names.

use super::candidate::{Candidate, has_only_words, has_phrase, names_values};
use super::options::CsvOptions;
use super::rows::Row;
use super::sample::{SAMPLE_LINES, read_lines, sample_rows};
use std::collections::HashSet;
use std::io::{self, Read};

/// The separators that are tried. Unlike in a guess, `|` is among them, because the names confirm it.
const SEPARATORS: &[u8] = b",;\t|";

/// The number of lines that are searched for the header.
const MAX_HEADER_LINE: u64 = 1000;

/// Returns the first rows of the table whose header has all columns of the command, if the command names columns and
/// the header has to be found. Returns `None` if a name may be in a title or a value by chance. The bytes read from `input` are appended to `consumed`.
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
        let readings: Vec<_> = separators
            .iter()
            .map(|separator| Reading::new(sample, *separator, options))
            .collect();

        let with_header = readings
            .iter()
            .filter_map(|reading| Some((reading, *reading.matches.first()?)));
        let Some((reading, index)) =
            with_header.min_by_key(|(reading, index)| reading.rows[*index].line)
        else {
            continue;
        };

        let header = &reading.rows[index];
        if reading.may_be_data(index) || readings.iter().any(|other| other.has_rival_of(header)) {
            return Ok(None);
        }

        let rows = sample_rows(sample, reading.separator, options.quotes, header.line);
        let rows = rows.take_while(|row| row.line < header.line + SAMPLE_LINES);
        return Ok(Some(Candidate::new(reading.separator, rows.collect())));
    }
    Ok(None)
}

/// The start of the file, as one separator splits it.
struct Reading {
    separator: u8,
    rows: Vec<Row>,
    /// The indexes of the rows that have all columns of the command.
    matches: Vec<usize>,
    has_one_name: bool,
}

impl Reading {
    fn new(sample: &[u8], separator: u8, options: &CsvOptions) -> Self {
        let wanted: HashSet<String> = options.used_columns.iter().map(|name| key(name)).collect();
        let rows: Vec<_> = sample_rows(sample, separator, options.quotes, 1).collect();
        let matches = (0..rows.len())
            .filter(|index| keys(&rows[*index]).is_superset(&wanted))
            .collect();

        Self {
            separator,
            rows,
            matches,
            has_one_name: wanted.len() == 1,
        }
    }

    /// Whether the row at `index` may be a row of a table that lacks the column, and has its name as a value.
    fn may_be_data(&self, index: usize) -> bool {
        let (row, below) = (&self.rows[index], &self.rows[index + 1..]);
        if !self.has_one_name || names_values(row, below) {
            return false;
        }

        let continues_table = |[above, next]: &&[Row; 2]| {
            !next.follows_blank && above.value_count() >= row.value_count()
        };
        let table = self.rows[..=index]
            .array_windows()
            .rev()
            .take_while(continues_table);
        table
            .last()
            .is_some_and(|[top, _]| !has_only_words(row) || has_only_words(top) && !has_phrase(top))
    }

    /// Whether a later row also has the columns and starts a table, so that `header` may be a part of its title.
    fn has_rival_of(&self, header: &Row) -> bool {
        let mut rows = self.matches.iter().map(|index| &self.rows[*index]);
        rows.any(|row| {
            row.line > header.line && (row.follows_blank || keys(row).len() > keys(header).len())
        })
    }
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
