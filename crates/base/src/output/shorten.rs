//! Shortens text to a number of a terminal's columns.

use console::{measure_text_width, truncate_str};
use unicode_width::UnicodeWidthChar as _;

/// Shortens `text`, which may contain ANSI styles, to `width` columns by replacing its end with `…`.
pub fn without_end(text: &str, width: usize) -> String {
    if measure_text_width(text) <= width {
        return text.to_owned();
    }
    truncate_str(text, width.max(1), "…").into_owned()
}

/// Shortens `text` to `width` columns by cutting out its middle. Most of the remaining text is from the end.
pub fn without_middle(text: &str, width: usize) -> String {
    if measure_text_width(text) <= width {
        return text.to_owned();
    }

    let head = without_end(text, width / 4);
    let mut used = measure_text_width(&head);
    let tail = text.char_indices().rev().take_while(|(_, c)| {
        used += c.width().unwrap_or(0);
        used <= width
    });
    let start = tail.last().map_or(text.len(), |(at, _)| at);
    head + &text[start..]
}
