//! Fills the placeholders of a command's arguments. A value is never split or expanded again.

use super::fields::Fields;
use super::parse::{Segment, Syntax};
use memchr::memmem;
use std::cell::LazyCell;
use std::ffi::{CString, OsString};

const HAS_NUL: &str = "the body contains a NUL byte, so it cannot replace {} in an argument";
const NO_NUMBER: &str = "the task does not say its number, for {#}";

const SEVERAL_LINES: &str = "a task has several lines, but a placeholder takes them as one value, so \
    the command may miss some; read the groups of `new_task -n` from stdin, as with xargs";
const FINAL_NEWLINE: &str = "a task ends with a newline, which a placeholder passes on as part of \
    the value; `new_task --file` sends lines without it, unlike --body-file";

/// The parsed arguments of a command.
pub struct Arguments {
    templates: Vec<Vec<Segment>>,
    column_separator: Option<String>,
}

impl Arguments {
    pub fn parse(arguments: &[OsString], syntax: &Syntax) -> Self {
        let parse = |argument: &OsString| syntax.parse(argument.as_encoded_bytes());
        Self {
            templates: arguments.iter().map(parse).collect(),
            column_separator: match syntax {
                Syntax::Columns { separator } => Some(separator.clone()),
                _ => None,
            },
        }
    }

    /// Whether any argument contains the body or a part of it.
    pub fn contain_body(&self) -> bool {
        let mut segments = self.templates.iter().flatten();
        segments.any(|segment| !matches!(segment, Segment::Text(_) | Segment::Number))
    }

    /// The arguments for a task, or the reason why a placeholder cannot be filled.
    pub fn expand(&self, body: &[u8], number: Option<u64>) -> Result<Vec<CString>, String> {
        let fields = LazyCell::new(|| Fields::parse(body));
        let expand = |template: &Vec<Segment>| {
            let mut argument = Vec::new();
            for segment in template {
                match segment {
                    Segment::Text(text) => argument.extend(text),
                    Segment::Body(modifier) => argument.extend(modifier(body)),
                    Segment::Column(number, modifier) => {
                        let column = self.columns(body).nth(number - 1);
                        let column =
                            column.ok_or_else(|| format!("the task has no column {number}"))?;
                        argument.extend(modifier(column));
                    }
                    Segment::Field(name) => argument.extend(fields.as_ref()?.value(name)?),
                    Segment::Number => {
                        argument.extend(number.ok_or(NO_NUMBER)?.to_string().bytes());
                    }
                }
            }
            CString::new(argument).map_err(|_| HAS_NUL.to_owned())
        };
        self.templates.iter().map(expand).collect()
    }

    /// Whether `--colsep` is given and `body` appears to have a quoted CSV field.
    pub fn split_quoted_csv(&self, body: &[u8]) -> bool {
        let columns = self.columns(body).map(<[u8]>::trim_ascii);
        let mut from_quote = columns.skip_while(|column| !column.starts_with(b"\""));
        from_quote.any(|column| column.ends_with(b"\""))
    }

    /// A warning if `body` consists of terminated lines, and fills a placeholder meant for one value.
    /// A field is exempt, because one JSON document may span lines.
    pub fn terminator_warning(&self, body: &[u8]) -> Option<&'static str> {
        let mut segments = self.templates.iter().flatten();
        if !segments.any(|segment| matches!(segment, Segment::Body(_) | Segment::Column(..))) {
            return None;
        }
        match body {
            [rest @ .., end @ (b'\n' | b'\0')] if rest.contains(end) => Some(SEVERAL_LINES),
            [.., b'\n'] => Some(FINAL_NEWLINE),
            _ => None,
        }
    }

    /// The columns of `body`. There are none without a separator.
    fn columns<'a>(&'a self, body: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        let mut rest = Some(body);
        std::iter::from_fn(move || {
            let separator = self.column_separator.as_ref()?;
            let text = rest?;
            let end = memmem::find(text, separator.as_bytes());
            rest = end.map(|end| &text[end + separator.len()..]);
            Some(&text[..end.unwrap_or(text.len())])
        })
    }
}
