//! Lays out the rows of a worker's progress display. No I/O.

use anstyle::{AnsiColor, Effects, Style};
use std::time::{Duration, Instant};
use unicode_width::UnicodeWidthChar;

/// The number of terminal rows that the progress display leaves free above itself, for the shell prompt and messages
/// about tasks.
const RESERVED_ROWS: usize = 4;

/// A running task.
pub(super) struct StartedTask {
    /// When the task started.
    pub(super) started_at: Instant,
    /// The task's body, escaped.
    pub(super) body: String,
    /// The task's total duration, if known.
    pub(super) expected: Option<Duration>,
}

/// Renders a worker's progress display for a terminal of the given size. Each of the worker's `slots` has a fixed row
/// that shows its running task. The slots that do not fit are summarized in a single row.
pub(super) fn rows(
    (height, columns): (usize, usize),
    slots: &[Option<StartedTask>],
    now: Instant,
    status: &str,
) -> Vec<String> {
    // The last column stays empty, because a full row moves the cursor to the next row in some terminals.
    let columns = columns.saturating_sub(1);
    let available_rows = height.saturating_sub(RESERVED_ROWS).max(1);
    let visible_slots = if slots.len() <= available_rows {
        slots.len()
    } else {
        // Leave one row for the summary of the other slots.
        available_rows - 1
    };

    let mut rows: Vec<String> = (slots.iter().take(visible_slots).enumerate())
        .map(|(slot, task)| row(slot + 1, task.as_ref(), now, columns))
        .collect();
    if visible_slots < slots.len() {
        let running = slots[visible_slots..].iter().flatten().count();
        let more = format!(
            "   + {} more, {running} running",
            slots.len() - visible_slots
        );
        rows.push(dim(&fit(&more, columns)));
    }

    rows.push(dim(&fit(status, columns)));
    rows
}

/// Renders the row of one slot in at most `columns` columns: the slot's number, a progress bar (or a spinner, if the
/// task has no expected duration), the elapsed time and the task's body.
fn row(slot: usize, task: Option<&StartedTask>, now: Instant, columns: usize) -> String {
    let Some(task) = task else {
        return dim(&fit(&format!("{slot:>4} idle"), columns));
    };

    let elapsed = now.saturating_duration_since(task.started_at);
    let (indicator, indicator_width) = indicator(elapsed, task.expected, columns);

    let head = format!("{slot:>4} ");
    let tail = format!(" {:>4} ", clock(elapsed));
    let used = head.len() + indicator_width + tail.len();
    if used > columns {
        return fit(&head, columns);
    }

    let body = fit(&task.body, columns - used);
    format!("{head}{indicator}{tail}{body}")
}

/// Renders a progress bar, or a spinner if no duration is `expected`. Returns the styled text and its width on screen.
fn indicator(elapsed: Duration, expected: Option<Duration>, columns: usize) -> (String, usize) {
    let green = Style::new().fg_color(Some(AnsiColor::Green.into()));
    let Some(expected) = expected else {
        return (format!("{green}{}{green:#}", spinner(elapsed)), 1);
    };

    // Shorten the bar on a narrow terminal.
    let cells = if columns < 50 { 8 } else { 20 };
    let bar = bar(elapsed, expected, cells);
    (format!("[{green}{bar}{green:#}]"), cells + "[]".len())
}

fn bar(elapsed: Duration, expected: Duration, cells: usize) -> String {
    let full = elapsed.as_millis() * cells as u128 / expected.as_millis().max(1);
    let full = usize::try_from(full).map_or(cells, |full| full.min(cells));
    let head = if full < cells { ">" } else { "" };
    format!("{:<cells$}", "=".repeat(full) + head)
}

fn spinner(elapsed: Duration) -> char {
    const FRAMES: [char; 10] = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];
    let tick = elapsed.as_millis() / super::TICK.as_millis();
    FRAMES[(tick % FRAMES.len() as u128) as usize]
}

/// Formats a duration as `7s`, `1:07` or `1:02:03`.
fn clock(elapsed: Duration) -> String {
    let seconds = elapsed.as_secs();
    let hours = seconds / 3600;
    let minutes = seconds / 60 % 60;
    let rest = seconds % 60;

    match (hours, minutes) {
        (0, 0) => format!("{rest}s"),
        (0, _) => format!("{minutes}:{rest:02}"),
        _ => format!("{hours}:{minutes:02}:{rest:02}"),
    }
}

fn dim(text: &str) -> String {
    let dim = Style::new().effects(Effects::DIMMED);
    format!("{dim}{text}{dim:#}")
}

/// Truncates `text` to `columns`, marking the cut with `…`. A path keeps its more informative end,
/// and any other text its start.
fn fit(text: &str, columns: usize) -> String {
    let Some(mut available) = columns.checked_sub(1) else {
        return String::new();
    };
    let mut fits = |c: &char| {
        let remaining = available.checked_sub(c.width().unwrap_or(0));
        available = remaining.unwrap_or(0);
        remaining.is_some()
    };

    if width(text) <= columns {
        text.to_owned()
    } else if text.contains('/') {
        let kept: usize = (text.chars().rev().take_while(&mut fits))
            .map(char::len_utf8)
            .sum();
        format!("…{}", &text[text.len() - kept..])
    } else {
        text.chars().take_while(&mut fits).chain(['…']).collect()
    }
}

/// The width of `text` in terminal cells.
fn width(text: &str) -> usize {
    text.chars().filter_map(UnicodeWidthChar::width).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const STATUS: &str = "done 3 · failed 2 · running 1 · prefetched 4 · in queue 0";

    fn plain(rows: &[String]) -> Vec<String> {
        let strip = |row: &String| console::strip_ansi_codes(row).into_owned();
        rows.iter().map(strip).collect()
    }

    fn running(body: &str, expected: Option<u64>) -> StartedTask {
        StartedTask {
            started_at: Instant::now(),
            body: body.to_owned(),
            expected: expected.map(Duration::from_secs),
        }
    }

    /// Renders the rows without colours after `seconds` have elapsed.
    fn render(size: (usize, usize), slots: &[Option<StartedTask>], seconds: u64) -> Vec<String> {
        let now = Instant::now() + Duration::from_secs(seconds);
        plain(&rows(size, slots, now, STATUS))
    }

    #[test]
    fn each_slot_keeps_its_row() {
        let size = (20, 60);
        let slots = [
            Some(running("photo.jpg....", Some(240))),
            None,
            Some(running(
                "/videos/2026/summer/holiday/at the sea/last day.mov",
                None,
            )),
        ];
        assert_eq!(
            render(size, &slots, 67),
            [
                "   1 [=====>              ] 1:07 photo.jpg....",
                "   2 idle",
                "   3 ⠋ 1:07 …os/2026/summer/holiday/at the sea/last day.mov",
                STATUS,
            ]
        );
    }

    #[test]
    fn nothing_is_wider_than_the_terminal() {
        let slots = [Some(running(&"世".repeat(200), Some(5000))), None];
        for columns in 1..200 {
            for row in render((5, columns), &slots, 4000) {
                assert!(console::measure_text_width(&row) < columns.max(2), "{row}");
            }
        }
    }

    #[test]
    fn summarizes_slots_that_do_not_fit() {
        let slots: Vec<_> = (0..30).map(|_| Some(running("x", None))).collect();
        let size = (24, 80);
        let rows = render(size, &slots, 0);
        assert_eq!(rows.len(), 21);
        assert_eq!(rows[19], "   + 11 more, 11 running");
        assert_eq!(rows[20], STATUS);
    }

    #[test]
    fn truncates_with_an_ellipsis() {
        assert_eq!(fit("resize photo", 12), "resize photo");
        assert_eq!(fit("resize photo", 8), "resize …");
        assert_eq!(fit("/videos/2026/holiday.mov", 12), "…holiday.mov");
        assert_eq!(fit("x", 0), "");
        assert_eq!(fit("xy", 1), "…");
    }

    #[test]
    fn wide_characters_take_two_cells() {
        assert_eq!(fit("世界世界", 6), "世界…");
    }

    #[test]
    fn fuzz_fit() {
        wq_fuzz::check(&(any::<String>(), 0..50_usize), |(text, columns)| {
            prop_assert!(width(&fit(&text, columns)) <= columns);
            Ok(())
        });
    }
}
