//! Finds the header among the first rows of a CSV file, if the command names no column. Where a row of data could be
//! lost, the file is refused.

use super::rows::{Row, malformed};
use super::sample::Cell;
use std::io;

/// The number of rows below the presumed header that are searched for another header. A title with as many cells as the
/// table looks like a header.
const MAX_WIDE_TITLE_ROWS: usize = 5;

/// The first non-blank rows of a CSV file, as parsed with one of the possible separators.
pub(super) struct Candidate {
    pub separator: u8,
    /// The rows above the header, each of which has fewer values than the header.
    pub title: Vec<Row>,
    /// The header and the rows below it.
    pub table: Vec<Row>,
}

impl Candidate {
    /// Creates a candidate whose header is the first of `rows`.
    pub(super) fn new(separator: u8, rows: Vec<Row>) -> Self {
        Self {
            separator,
            title: Vec::new(),
            table: rows,
        }
    }

    pub(super) fn with_likeliest_header(separator: u8, mut rows: Vec<Row>) -> Self {
        let table = rows.split_off(find_header(&rows));
        Self {
            separator,
            title: rows,
            table,
        }
    }

    pub(super) fn header_line(&self) -> Option<u64> {
        self.table.first().map(|header| header.line)
    }

    /// Whether the separator cuts through parentheses in the header, as in `size (w,h)`.
    pub(super) fn splits_parentheses(&self) -> bool {
        let mut names = self.table.iter().take(1).flat_map(Row::values);
        names.any(|name| name.rfind('(') > name.rfind(')'))
    }

    /// Rates this separator: returns the number of rows with as many fields as the header, or 0 if
    /// the header has only one field.
    pub(super) fn score(&self) -> usize {
        let width = self.table.first().map_or(0, |header| header.fields.len());
        let fits = |row: &&Row| row.fields.len() == width && width > 1;
        self.table.iter().filter(fits).count()
    }

    /// Fails if another row could also be the header, or if the header could be data.
    pub(super) fn check_header(&self) -> io::Result<()> {
        let Some((header, below)) = self.table.split_first() else {
            return Ok(());
        };
        let line = header.line;

        let rival = match self.title.first() {
            Some(first) if !is_title(&self.title, header, below) => Some(first),
            _ => later_header(header, below),
        };
        if let Some(rival) = rival {
            let cause = format!(
                "the header could be this line or line {}; choose with --csv-header N, which \
                 ignores the lines above N, or use --csv-columns NAMES if there is no header",
                rival.line
            );
            return Err(malformed(line, cause));
        }

        if looks_like_data(header, below) {
            let cause = format!(
                "this line could be the header or data; if it has the column names, confirm that \
                 with --csv-header {line}; to send it too, name the columns with --csv-columns NAMES"
            );
            return Err(malformed(line, cause));
        }
        Ok(())
    }
}

/// Returns the index of the likeliest header: a row of names that follows a blank row and is wider than
/// everything above it, or else the first row with several columns.
fn find_header(rows: &[Row]) -> usize {
    let mut widest = 0;
    for (index, [row, next]) in rows.array_windows().enumerate() {
        let starts_table = row.follows_blank && !has_number(row) && next.value_count() > widest;
        if index > 0 && starts_table && row.value_count() > widest {
            return index;
        }
        widest = widest.max(row.value_count());
    }

    // pandas and R leave the column of row numbers unnamed.
    let has_unnamed_index = |index: usize| {
        let next = rows.get(index + 1);
        rows[index].cell(0).is_empty()
            && next.is_some_and(|next| Cell::of(next.cell(0)) == Cell::Number)
    };
    let first = (0..rows.len())
        .find(|index| rows[*index].value_count() > 1 || has_unnamed_index(*index))
        .unwrap_or(0);

    match &rows[first..] {
        [groups, names, below @ ..] if is_above_header(groups, names, below) => first + 1,
        _ => first,
    }
}

/// Whether `row` leaves columns unnamed that the next row `names`, like the merged cells above groups of columns.
fn is_above_header(row: &Row, names: &Row, below: &[Row]) -> bool {
    let is_gap = |column| row.cell(column).is_empty() && !names.cell(column).is_empty();
    let gaps: Vec<_> = (0..names.fields.len())
        .filter(|column| is_gap(*column))
        .collect();

    // A single gap may be a column without a name, unless it has its name in the next row.
    let has_merged_cells = match gaps[..] {
        [] | [0] => false,
        [column] => is_typical(below, column, is_value),
        _ => true,
    };
    has_merged_cells && row.value_count() < names.value_count() && names_values(names, below)
}

/// Whether the rows `above` the presumed `header` are clearly a title. They could also be the start of a single column,
/// in which `header` is a row with a remark beside it.
fn is_title(above: &[Row], header: &Row, below: &[Row]) -> bool {
    if below.is_empty() {
        return header.follows_blank;
    }

    let is_wider = |row: &Row| {
        above.iter().all(|title| {
            row.value_count() > title.value_count() || row.fields.len() > title.fields.len()
        })
    };
    let is_table = 2 * below.iter().filter(|row| is_wider(row)).count() >= below.len();

    let is_padded = above.iter().all(|title| title.fields.len() > 2);
    let is_prose = above
        .iter()
        .all(|title| has_phrase(title) || has_number(title));
    let is_set_apart = header.follows_blank || is_padded || is_prose && !header.is_spaced;

    is_table && (is_set_apart || names_values(header, below))
}

/// Looks for another possible header near the top of the table. `header` would then be part of a title or a comment
/// that is as wide as the table.
fn later_header<'a>(header: &Row, below: &'a [Row]) -> Option<&'a Row> {
    let has_names = |row: &Row| !has_number(row) && row.value_count() >= header.value_count();
    if is_comment(header) {
        let further_comments = below.iter().position(|row| !is_comment(row))?;
        let row = &below[further_comments];
        return (further_comments > 0 || has_only_words(row)).then_some(row);
    }

    let top = below.iter().take(MAX_WIDE_TITLE_ROWS);
    let gap = top.clone().position(|row| row.follows_blank);
    let (row, rest) = below[gap.unwrap_or(0)..].split_first()?;
    let next = rest.first().filter(|next| !next.follows_blank)?;

    let is_title_like = header.value_count() == 1 || header.is_spaced && !row.is_spaced;
    let is_rival = match gap {
        None => is_title_like && names_values(row, rest),
        Some(0) if is_title_like || has_phrase(header) => true,
        Some(_) => has_number(next) || has_number(header),
    };
    (has_names(row) && is_rival).then_some(row)
}

/// Whether `row` has only words, and one of them stands above a column of numbers or paths.
pub(super) fn names_values(row: &Row, below: &[Row]) -> bool {
    let is_above_values =
        |column| !row.cell(column).is_empty() && is_typical(below, column, is_value);

    has_only_words(row) && (0..row.fields.len()).any(is_above_values)
}

/// Whether the presumed `header` seems to be a row of data, because one of its cells is a number or looks like the
/// cells below it. A year is a name, unless it stands above years or, as the only year, above numbers.
fn looks_like_data(header: &Row, below: &[Row]) -> bool {
    let is_year = |value: &str| matches!(value.parse(), Ok(1900..2100_u16));
    let has_years = header.values().filter(|name| is_year(name)).count() > 1;
    let without_digits = |value: &str| value.replace(char::is_numeric, "");
    let is_capitalized = |value: &str| value.starts_with(char::is_uppercase);

    let is_single_column = header.value_count() == 1 && !header.cell(0).is_empty();
    header.fields.iter().enumerate().any(|(column, name)| {
        let kind = Cell::of(name);
        let is_same_kind = |value: &str| Cell::of(value) == kind;
        match kind {
            Cell::Number if has_years && is_year(name) => is_typical(below, column, is_year),
            Cell::Number if is_year(name) => is_typical(below, column, is_same_kind),
            Cell::Number => true,
            Cell::Path if below.is_empty() => column == 0,
            Cell::Path => is_typical(below, column, is_same_kind),
            Cell::Code if is_single_column => is_typical(below, column, is_same_kind),
            Cell::Code => is_typical(below, column, |value| {
                without_digits(value) == without_digits(name)
            }),
            Cell::Text if is_single_column => is_typical(below, column, |value| {
                is_same_kind(value) && is_capitalized(value) == is_capitalized(name)
            }),
            Cell::Missing | Cell::Text => false,
        }
    })
}

/// Whether `column` has values in `rows`, and at least half of them pass `test`.
pub(super) fn is_typical(rows: &[Row], column: usize, test: impl Fn(&str) -> bool) -> bool {
    let cells = rows.iter().map(|row| row.cell(column));
    let values = cells.filter(|value| Cell::of(value) != Cell::Missing);
    2 * values.clone().filter(|value| test(value)).count() >= values.count().max(1)
}

fn is_value(cell: &str) -> bool {
    matches!(Cell::of(cell), Cell::Number | Cell::Path)
}

pub(super) fn has_only_words(row: &Row) -> bool {
    row.values()
        .all(|value| matches!(Cell::of(value), Cell::Code | Cell::Text))
}

fn has_number(row: &Row) -> bool {
    row.values().any(|value| Cell::of(value) == Cell::Number)
}

pub(super) fn has_phrase(row: &Row) -> bool {
    row.values().any(|value| value.contains(' '))
}

/// Whether `row` starts with `#` followed by text. A `#` alone is a common column name.
fn is_comment(row: &Row) -> bool {
    row.cell(0).starts_with('#') && row.cell(0) != "#"
}
