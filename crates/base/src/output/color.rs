//! Decides whether text is coloured.

use anstyle::{AnsiColor, Style};

/// When colours are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    /// Use colours if the output is a terminal and `NO_COLOR` is not set.
    Auto,
    /// Always use colours, even in files and pipes.
    Always,
    /// Never use colours.
    Never,
}

pub(super) fn style_of(when: Color, color: AnsiColor, is_terminal: bool) -> Style {
    let is_enabled = match when {
        Color::Always => true,
        Color::Never => false,
        // `NO_COLOR` disables colours only if it is set and not empty (https://no-color.org).
        Color::Auto => {
            is_terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
        }
    };

    if is_enabled {
        Style::new().bold().fg_color(Some(color.into()))
    } else {
        Style::new()
    }
}
