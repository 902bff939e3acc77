//! Describes the position of a placeholder in a shell command line, called a *hole*. The quotes around that position
//! determine which shell syntax inserts a value there unchanged.

use wq_base::quoted;

const UNSET: &str = "this shell lacks the input - pass it as an argument";

/// The innermost shell quotes or other construct around a placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quoting {
    None,
    /// Double quotes: `"…"`.
    Double,
    /// Single quotes: `'…'`.
    Single,
    /// Bash's quotes with backslash escapes: `$'…'`.
    AnsiC,
    /// The default, pattern or replacement of `${…}`. Quotes nest there, even within double quotes.
    Operand,
    /// Arithmetic or a here-document, where words are not split and quotes are not removed.
    Text,
    Comment,
}

/// The role, in its shell command, of the word that begins with a placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Program,
    /// An argument that does not follow `--`, so that the program may take it for an option.
    PossibleOption,
    Other,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Hole {
    pub quoting: Quoting,
    /// How many pairs of backquotes enclose the placeholder.
    pub backquotes: usize,
    pub place: Place,
    /// The kind of number that the placeholder's value must be, or `None` if the shell does not use it in arithmetic.
    pub number: Option<Number>,
    pub reader: Option<Reader>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Number {
    Whole,
    /// A number in another base, which may have letters as digits, as after `16#`.
    Digits,
}

/// The way in which a shell command line treats a placeholder's value as more than a plain argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Another shell, such as the remote shell of ssh, parses the value as a part of its command line.
    Shell,
    /// Another shell, such as the remote shell of ssh, parses the value within quotes in its command line.
    ShellInQuotes,
    /// The value is used as the name of the program to run.
    Program,
}

impl Hole {
    /// Returns the shell text that replaces this placeholder and expands to exactly the value of `variable`. The text
    /// also works within backquotes, because it has no byte that they would change.
    ///
    /// The text raises a shell error if `variable` is unset, which happens in a function that the command line exports
    /// to another shell. In a pipeline or `$(…)`, that error would end only a subshell. So if the command line defines
    /// functions (`has_functions`), the text also kills the whole shell.
    pub(super) fn reference(&self, variable: &str, has_functions: bool) -> String {
        let variable = if has_functions {
            format!("{variable}?$(echo {UNSET} >&2; kill $$)")
        } else {
            format!("{variable}?{UNSET}")
        };

        match self.quoting {
            Quoting::None | Quoting::Operand => format!(r#""${{{variable}}}""#),
            Quoting::Double | Quoting::Text | Quoting::Comment => format!("${{{variable}}}"),
            Quoting::Single => format!(r#"'"${{{variable}}}"'"#),
            Quoting::AnsiC => format!(r#"'"${{{variable}}}"$'"#),
        }
    }

    /// Returns `value` quoted as a user would type it at this placeholder's position. The text is only printed, and
    /// never run.
    pub(super) fn literal(&self, value: &[u8]) -> String {
        let word = quoted_value(value);
        if word.as_bytes() == value {
            return word;
        }

        let text = match self.quoting {
            Quoting::None | Quoting::Comment => word,
            Quoting::Double => format!("\"{word}\""),
            Quoting::Single => format!("'{word}'"),
            Quoting::AnsiC => format!("'{word}$'"),
            Quoting::Operand => format!("\"$(printf %s {word})\""),
            Quoting::Text => format!("$(printf %s {word})"),
        };

        (0..self.backquotes).fold(text, |text, _| {
            text.replace('\\', r"\\").replace('`', r"\`")
        })
    }
}

/// Quotes `value` as one shell word, in the same way as GNU parallel's `--dry-run` does. Only values with control
/// characters are quoted differently.
pub(crate) fn quoted_value(value: &[u8]) -> String {
    let word = quoted(value);
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-./_".contains(byte);
    if word.starts_with(['\'', '$']) || value.iter().all(is_plain) {
        word.replace(r"'\''", r#"'"'"'"#)
    } else {
        format!("'{word}'")
    }
}
