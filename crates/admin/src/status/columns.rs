//! Aligns text in columns that fit a terminal.

use console::{Alignment, measure_text_width, pad_str};
use std::time::Duration;
use unicode_width::UnicodeWidthChar as _;
use wq_base::escape;
use wq_base::output::{without_end, without_middle};

const GAP: &str = "  ";

/// The number of lines above a table's rows: a blank line and the heading.
pub(crate) const TABLE_OVERHEAD: usize = 2;

/// How a column is aligned, and how it shrinks in a narrow terminal.
#[derive(Clone, Copy)]
pub enum Column {
    /// Right-aligned and never shortened.
    Number,
    /// Left-aligned, and cut at the end if necessary, but not below this width.
    Text(usize),
    /// Left-aligned, and cut in the middle if necessary, but not below this width. The end is kept because hosts and
    /// paths tend to differ there.
    Name(usize),
    /// The column is not shown.
    Hidden,
}

/// Renders a heading and one line per row, shrinking the columns towards a total of `width`. Escapes the cells.
pub fn render<const N: usize>(
    columns: [(&str, Column); N],
    rows: impl Iterator<Item = [String; N]>,
    width: usize,
) -> Vec<String> {
    let mut cells = vec![columns.map(|(title, _)| title.to_owned())];
    cells.extend(rows.map(|row| row.map(|cell| escape(cell.as_bytes()))));

    let columns = columns.map(|(_, column)| column);
    let widths = widths(columns, &cells, width);

    let line = |row: &[String; N]| {
        let padded = (0..N).filter_map(|at| fit(&row[at], columns[at], widths[at]));
        padded.collect::<Vec<_>>().join(GAP).trim_end().to_owned()
    };
    cells.iter().map(line).collect()
}

/// Whether `line` takes at most `width` columns of a terminal.
pub fn fits(line: &str, width: usize) -> bool {
    measure_text_width(line) <= width
}

/// Returns the width of each column. Repeatedly narrows the column that is furthest above its minimum, until the table
/// fits in `limit` or no column can shrink.
fn widths<const N: usize>(columns: [Column; N], cells: &[[String; N]], limit: usize) -> [usize; N] {
    let widest = |at: usize| cells.iter().map(|row| measure_text_width(&row[at])).max();
    let mut widths: [usize; N] = std::array::from_fn(|at| widest(at).unwrap_or(0));
    let shown = (0..N).filter(|at| !matches!(columns[*at], Column::Hidden));
    let total: usize = shown.map(|at| widths[at] + GAP.len()).sum();

    for _ in limit..total.saturating_sub(GAP.len()) {
        let slack = |at: &usize| match columns[*at] {
            Column::Number | Column::Hidden => 0,
            Column::Text(minimum) | Column::Name(minimum) => widths[*at].saturating_sub(minimum),
        };
        match (0..N).filter(|at| slack(at) > 0).max_by_key(slack) {
            Some(at) => widths[at] -= 1,
            None => break,
        }
    }
    widths
}

fn fit(cell: &str, column: Column, width: usize) -> Option<String> {
    let (text, alignment) = match column {
        Column::Hidden => return None,
        Column::Number => (cell.to_owned(), Alignment::Right),
        Column::Text(_) => (without_end(cell, width), Alignment::Left),
        Column::Name(_) => (without_middle(cell, width), Alignment::Left),
    };
    Some(pad_str(&text, width, alignment, None).into_owned())
}

/// Breaks `text` into lines of at most `width` columns.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    let mut used = 0;

    for c in text.chars() {
        let needed = c.width().unwrap_or(0);
        if used + needed > width && used > 0 {
            lines.push(std::mem::take(&mut line));
            used = 0;
        }
        line.push(c);
        used += needed;
    }

    lines.push(line);
    lines
}

/// Formats `duration` in its two largest units, such as `5m02s`.
pub fn compact(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h{:02}m", seconds / 3600, seconds / 60 % 60),
        _ => format!("{}d{:02}h", seconds / 86_400, seconds / 3600 % 24),
    }
}
