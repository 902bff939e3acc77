//! One interpretation of the first lines of a CSV file: which row is the header, and how plausible that choice is.

use super::rows::{NO_HEADER_ADVICE, malformed};
use super::sample::{Cell, SampleRow};
use std::io;

/// The maximum number of rows below the presumed header of a CSV file that are searched for the real header. The search
/// is needed because a title with as many fields as the table looks like a header.
const MAX_WIDE_TITLE_ROWS: usize = 5;

/// The first rows of a CSV file, as parsed with one of the possible separators.
pub(super) struct Candidate {
    pub separator: u8,
    /// The rows above the header.
    title: Vec<SampleRow>,
    /// The header and the rows below it.
    table: Vec<SampleRow>,
}

impl Candidate {
    /// Creates a candidate whose header is the first of `rows`.
    pub(super) fn new(separator: u8, rows: Vec<SampleRow>) -> Self {
        Self {
            separator,
            title: Vec::new(),
            table: rows,
        }
    }

    pub(super) fn with_likeliest_header(separator: u8, mut rows: Vec<SampleRow>) -> Self {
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

    /// Returns the number of fields in the header.
    fn width(&self) -> usize {
        self.table.first().map_or(0, |header| header.cells.len())
    }

    /// Whether the separator cuts through parentheses in the header, as in `size (w,h)`.
    pub(super) fn splits_parentheses(&self) -> bool {
        self.table
            .first()
            .is_some_and(|header| header.has_open_parenthesis)
    }

    /// Rates this separator: returns the number of rows with as many fields as the header, or 0 if
    /// the header has only one field.
    pub(super) fn score(&self) -> usize {
        let fits = |row: &&SampleRow| row.cells.len() == self.width() && self.width() > 1;
        self.table.iter().filter(fits).count()
    }

    /// Fails if another row could also be the header, or if the chosen header has only numbers.
    pub(super) fn check_header(&self) -> io::Result<()> {
        let Some((header, below)) = self.table.split_first() else {
            return Ok(());
        };
        let line = header.line;

        // A rival is another row that could be the header. That is the first row above the chosen header, unless the
        // rows there are evidently a title, or else a later row.
        let rival = match self.title.first() {
            Some(first_row) if !self.has_evident_title() => Some(first_row),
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

        if header.values().all(Cell::is_number) {
            let cause = format!(
                "expected column names, found numbers; if the header is missing, use --csv-columns \
                 NAMES; --csv-header {line} takes the numbers as names and does not send them"
            );
            return Err(malformed(line, cause));
        }
        Ok(())
    }

    /// Returns the reason why the chosen header may be the wrong row, if there is one. The text
    /// continues a warning that begins with `using line N as the header`.
    pub(super) fn header_doubt(&self) -> Option<String> {
        let (header, below) = self.table.split_first()?;

        // The rows above the header are skipped as its title, but the first of them may be the real header.
        if let Some(first) = self.title.first() {
            let doubt = if is_sparse(below) {
                "although it may be a row of data with a remark beside it, \
                 and NOT SENDING the rows above it"
            } else {
                "skipping the title above it"
            };
            return Some(format!(
                "{doubt}; if line {0} is the header, use --csv-header {0}, or else confirm with \
                 --csv-header {1}; {NO_HEADER_ADVICE}",
                first.line, header.line
            ));
        }

        if header.is_comment
            && let Some(after_comments) = below.iter().find(|row| !row.is_comment)
        {
            return Some(format!(
                "although it looks like a comment; if it is one, use --csv-header {}",
                after_comments.line
            ));
        }

        if looks_like_data(header, below) {
            let doubt = "although it looks like data; to send it too, use --csv-columns NAMES";
            return Some(doubt.to_owned());
        }

        // An unnamed first column is normal above row numbers, as pandas writes them, but not above labels.
        let is_first_column_unnamed = header.cells.first() == Some(&Cell::Empty);
        let starts_with_label = |row: &SampleRow| {
            !matches!(row.cells[..], [Cell::Empty | Cell::Number | Cell::Year, ..])
        };
        if is_first_column_unnamed && below.iter().any(starts_with_label) {
            return Some(format!(
                "although its first column has no name; if it is data, use --csv-columns NAMES, or \
                 else confirm with --csv-header {}",
                header.line
            ));
        }

        None
    }

    /// Returns the line number of the first data row, if that row may be the real header: it has
    /// only words, and all later rows have numbers.
    pub(super) fn names_above_numbers(&self) -> Option<u64> {
        let [header, first, rest @ ..] = &self.table[..] else {
            return None;
        };

        let is_name = |cell| matches!(cell, Cell::Text | Cell::Path);
        let has_names = first.values().all(is_name) && first.value_count() >= header.value_count();
        let has_numbers = !rest.is_empty() && rest.iter().all(SampleRow::has_number);
        (has_names && has_numbers).then_some(first.line)
    }

    /// Whether the first row has only words, and at least one word stands above a column of numbers or paths.
    pub(super) fn starts_with_words(&self) -> bool {
        let [first, rest @ ..] = &self.table[..] else {
            return false;
        };

        let is_above_data = |column: usize| {
            let is_data = |cell: &Cell| cell.is_number() || *cell == Cell::Path;
            first.cells[column] == Cell::Text
                && rest
                    .iter()
                    .all(|row| row.cells.get(column).is_some_and(is_data))
        };

        !rest.is_empty()
            && first.values().all(|cell| cell == Cell::Text)
            && (0..first.cells.len()).any(is_above_data)
    }

    /// Returns, for each column, whether its values from the third row on are numbers.
    pub(super) fn number_columns(&self) -> Vec<bool> {
        let rows = self.table.get(2..).unwrap_or_default();
        let has_numbers = |column: usize| {
            let cells = rows.iter().filter_map(|row| row.cells.get(column));
            let mut values = cells
                .filter(|cell| !matches!(cell, Cell::Empty | Cell::Missing))
                .peekable();
            values.peek().is_some() && values.all(|cell| cell.is_number())
        };
        (0..self.width()).map(has_numbers).collect()
    }

    /// Whether the rows above the presumed CSV header are clearly a title that can be skipped. The alternative is that
    /// they are data in a one-column table, and that the presumed header is a data row that happens to have more
    /// fields.
    fn has_evident_title(&self) -> bool {
        let (Some(title), Some(above), [header, below @ ..]) =
            (self.title.first(), self.title.last(), &self.table[..])
        else {
            return false;
        };

        let is_padded = title.cells.len() > 2 && title.cells.len() == header.cells.len();
        let is_prose = self
            .title
            .iter()
            .all(|row| row.has_phrase || row.has_number());
        let is_sentence = title.has_phrase && is_prose && !header.is_spaced && !header.has_number();
        let is_table = 2 * self.score() > self.table.len() && (!below.is_empty() || is_padded);

        // If the supposed header and the row next to it both start with a path, or both with a number,
        // the header is probably a data row. Two rows that start with plain words prove nothing.
        let neighbour = below.first().unwrap_or(above);
        let is_value = matches!(header.cells[..], [Cell::Path | Cell::Number, ..])
            && header.cells.first() == neighbour.cells.first();
        let is_remark = is_value && is_sparse(below);

        is_table && !is_remark && (header.follows_blank || is_padded || is_sentence)
    }
}

/// Whether most rows have a single value, as in a list with a few remarks beside it.
fn is_sparse(rows: &[SampleRow]) -> bool {
    let filled = rows.iter().filter(|row| row.value_count() > 1).count();
    2 * filled <= rows.len()
}

/// Returns the index of the likeliest header: a row of names that follows a blank row and is wider than
/// everything above it, or else the first row with several columns.
fn find_header(rows: &[SampleRow]) -> usize {
    let mut widest = 0;
    for (index, pair) in rows.windows(2).enumerate() {
        let row = &pair[0];
        let starts_table = row.follows_blank && !row.has_number() && pair[1].value_count() > widest;
        if index > 0 && starts_table && row.value_count() > widest {
            return index;
        }
        widest = widest.max(row.value_count());
    }

    let has_unnamed_index = |index: usize| {
        let next = rows.get(index + 1).map(|row| &row.cells[..]);
        matches!(rows[index].cells[..], [Cell::Empty, _]) && matches!(next, Some([Cell::Number, _]))
    };
    (0..rows.len())
        .find(|index| rows[*index].value_count() > 1 || has_unnamed_index(*index))
        .unwrap_or(0)
}

/// Looks for another possible header: a row that follows a blank row near the top of the table.
/// `header` would then be part of a title that is as wide as the table.
fn later_header<'a>(header: &SampleRow, below: &'a [SampleRow]) -> Option<&'a SampleRow> {
    let gap = below
        .iter()
        .take(MAX_WIDE_TITLE_ROWS)
        .position(|row| row.follows_blank)?;
    let row = &below[gap];
    let next = below.get(gap + 1)?;

    let has_names = !row.has_number() && row.value_count() >= header.value_count();
    let is_title_like =
        header.has_phrase || header.value_count() == 1 || header.is_spaced && !row.is_spaced;
    let is_below_title = gap == 0 && is_title_like || header.has_number();
    (has_names && !next.follows_blank && (next.has_number() || is_below_title)).then_some(row)
}

/// Whether the presumed CSV `header` seems to be a data row, because one of its fields is a number or resembles the
/// values below it. A path-like field such as `km/h` counts as data only if its column typically holds paths. A year
/// counts as data only if its column typically holds years, or if it is the only year in `header`.
fn looks_like_data(header: &SampleRow, below: &[SampleRow]) -> bool {
    let years = header.values().filter(|cell| *cell == Cell::Year).count();
    header.cells.iter().enumerate().any(|(column, name)| {
        let alike = below
            .iter()
            .filter(|row| row.cells.get(column) == Some(name));
        let is_typical = 2 * alike.count() >= below.len().max(1);
        match name {
            Cell::Number => true,
            Cell::Year => is_typical || years == 1,
            Cell::Path => is_typical,
            Cell::Empty | Cell::Missing | Cell::Text => false,
        }
    })
}
