//! Warnings for an input that a command of `worker run` will treat differently from what users of GNU parallel expect.

use crate::line::{Line, Reader};
use crate::parse::Syntax;
use crate::values::{Input, Values};
use std::ffi::OsString;

const OTHER_SHELL: &str = "an input with spaces or shell syntax reaches another shell, which splits or runs it; write \
    the command as one shell line that quotes the input for that shell, as in: 'ssh HOST \"wc -l $(printf %q {})\"'";

const NO_PROGRAM: &str = "an input has spaces and is not a program, but the shell line uses it as a program name; to \
    run the input as a command, use eval, as in: --body-as-code 'eval {} | tee log'";

const PADDED: &str =
    "a column begins or ends with a space, which is kept; to remove the space, add it to --colsep";

const NO_PATTERN: &str =
    "an input does not contain the text of --colsep, which is not a regular expression";

pub struct Surprises {
    line: Line,
    syntax: Syntax,
}

/// Whether the `separator` of `--colsep` looks like a regular expression, and does not occur literally in `body`.
fn is_meant_as_pattern(separator: &str, body: &[u8]) -> bool {
    let looks_like_pattern =
        separator.len() > 1 && separator.contains(['[', '+', '*', '?', '|', '(', '{']);
    looks_like_pattern && memchr::memmem::find(body, separator.as_bytes()).is_none()
}

impl Surprises {
    /// Prepares to warn about inputs that the command `words` would misread. `is_line` says whether the words are a
    /// shell command line. Returns `None` if no input could cause a warning.
    pub fn new(words: &[OsString], is_line: bool, syntax: &Syntax) -> Option<Self> {
        let line = Line::of_words(words, is_line, syntax).ok()?;

        let may_surprise = line.readers().next().is_some() || syntax.column_separator().is_some();
        if !may_surprise {
            return None;
        }
        Some(Self {
            line,
            syntax: syntax.clone(),
        })
    }

    /// Returns a warning if the values of `input` probably do not have the effect that the user expects.
    pub fn warning(
        &self,
        input: Input<'_>,
        is_program: impl Fn(&[u8]) -> bool,
    ) -> Option<&'static str> {
        let values = Values::new(input, &self.syntax).ok()?;

        // Check the values that another shell parses again, or that name the program.
        for (segment, reader) in self.line.readers() {
            for value in values.of(segment).unwrap_or_default() {
                if let Some(warning) = warning_for_reader(reader, &value, &is_program) {
                    return Some(warning);
                }
            }
        }

        match self.syntax.column_separator() {
            Some(separator) if is_meant_as_pattern(separator, input.body) => Some(NO_PATTERN),
            Some(_) if self.has_padded_value(&values) => Some(PADDED),
            _ => None,
        }
    }

    /// Whether the line uses a part of the body that begins or ends with whitespace.
    fn has_padded_value(&self, values: &Values<'_>) -> bool {
        let segments = self.line.segments().iter();
        segments
            .filter(|segment| segment.is_body())
            .flat_map(|segment| values.of(segment).unwrap_or_default())
            .any(|value| value.trim_ascii().len() < value.len())
    }
}

/// Returns a warning if `reader` would take `value` as shell syntax, or as the name of a program that does not exist.
fn warning_for_reader(
    reader: Reader,
    value: &[u8],
    is_program: impl Fn(&[u8]) -> bool,
) -> Option<&'static str> {
    let has_any = |bytes: &[u8]| value.iter().any(|byte| bytes.contains(byte));
    match reader {
        Reader::Shell if has_any(b" \t\n;&|<>()$`'\"\\*?[") => Some(OTHER_SHELL),
        Reader::ShellInQuotes if has_any(b"$`'\"\\") => Some(OTHER_SHELL),
        Reader::Program if value.contains(&b' ') && !is_program(value) => Some(NO_PROGRAM),
        _ => None,
    }
}
