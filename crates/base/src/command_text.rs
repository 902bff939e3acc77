//! Decides which text of the user's command a message may quote.
//!
//! The shell may have put an API key into any word of the command. Stderr is often a log that other people read, and a
//! task's error is stored in the broker. So only a terminal shows such text, and elsewhere a message gives its position.
//! The exceptions are the *plain* texts of each [`Part`], whose form leaves no room for a key beside them.

use crate::escape;
use std::io::{self, IsTerminal as _};

/// The limits of a plain [`Part::Name`]. Names seldom exceed them, and generated keys nearly always do.
const MAX_NAME_LENGTH: usize = 32;
const MAX_NAME_DIGITS: usize = 4;

/// What a text is within the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The whole command, which is never plain.
    Command,
    /// An argument, or a piece of a shell line. Only an operator such as `2>&1` is plain.
    Argument,
    /// The word where the program belongs. A name or a path is plain, because a shell prints it too, and because jobs are
    /// named after it. A whole line, an assignment and a URL are not plain.
    Program,
    /// The name of a field or a variable. Any text in braces can be taken for a field, so only a short name is plain.
    Name,
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Only to this process's stderr.
    Stderr,
    /// Also to the broker, a file or an event, as the error of a task does.
    Stored,
}

impl Part {
    /// Whether a message for `destination` may quote `text`.
    pub fn may_quote(self, text: &[u8], destination: Destination) -> bool {
        let is_private = destination == Destination::Stderr && io::stderr().is_terminal();
        is_private || self.is_plain(&String::from_utf8_lossy(text))
    }

    /// Returns `text` in backquotes, or else the `position` of its word in the command. The program has position 1.
    pub fn describe(self, text: &[u8], position: usize, destination: Destination) -> String {
        if self.may_quote(text, destination) {
            format!("`{}`", escape(text))
        } else {
            word_at(position)
        }
    }

    fn is_plain(self, text: &str) -> bool {
        let is_word_with = |signs: &str| {
            text.chars()
                .all(|c| c.is_alphanumeric() || signs.contains(c))
        };

        match self {
            Self::Command => false,
            Self::Argument => text.chars().all(|c| ";&|<>(){}12".contains(c)),
            Self::Program => is_word_with("_-./+,%@~$[]{}"),
            Self::Name => {
                is_word_with("_-./ ")
                    && text.chars().count() <= MAX_NAME_LENGTH
                    && text.chars().filter(char::is_ascii_digit).count() <= MAX_NAME_DIGITS
            }
        }
    }
}

/// Names the word of the command that has this `position`, counted from 1.
pub fn word_at(position: usize) -> String {
    format!("word {position} of COMMAND")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_message_quotes_only_plain_text() {
        for (part, plain, others) in [
            (Part::Command, &[][..], &["true"][..]),
            (Part::Argument, &[";", "2>&1"], &["key", "123456", ">o/{}"]),
            (
                Part::Program,
                &["g++", "./übersetze", "/opt/v1.2.3/bin/[", "--option"],
                &["post key", "KEY=key", "https://host/key", "post;key"],
            ),
            (
                Part::Name,
                &["File name", "items.0.url", "sales_2024", "API_KEY"],
                &[r#""key":"x""#, "key: x", "sk-01234", &"x".repeat(33)],
            ),
        ] {
            for text in plain {
                let described = part.describe(text.as_bytes(), 3, Destination::Stored);
                assert_eq!(described, format!("`{text}`"));
            }
            for text in others {
                let described = part.describe(text.as_bytes(), 3, Destination::Stored);
                assert_eq!(described, "word 3 of COMMAND", "{text}");
            }
        }
    }
}
