//! Splits an argument into literal text and placeholders.

use crate::braces::{Braces, braced};
use crate::path::{Modifier, split_modifier};
use crate::rules::Rules;

/// Which placeholders are recognised in a command's arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// No placeholders: braces are plain text, as in the arguments of a persistent command.
    Literal,
    /// `{}` for the task's body, its path variants such as `{.}` and `{/}`, and `{#}` for the task's number.
    Standard,
    /// `--colsep`: the standard placeholders and `{1}`, `{2}` and so on.
    Columns { separator: String },
    /// `--fields`: the standard placeholders and `{name}`. The module `braces` says which braces are literal.
    Fields,
    /// `-I`: this non-empty string is the only placeholder.
    Custom(String),
    /// The syntax of `worker run`, where a task has one value from each of `count` input lists. Besides the standard
    /// placeholders, it has `{%}` for the slot number, and `{1}`, `{2}` and so on for the single values. `{}` expands
    /// to all values, each as a separate argument.
    Lists {
        count: usize,
        /// The value of `--colsep`, at which each input is split into columns.
        separator: Option<String>,
        /// The value of `-I`, which is then the only placeholder.
        custom: Option<String>,
    },
    /// `--output`: `{out}` is recognised in addition to the placeholders of `OutputTemplate::syntax`.
    WithOutput(Box<OutputTemplate>),
    /// Another syntax under the rules of a job that an earlier release has stored.
    Stored(Rules, Box<Self>),
}

/// A piece of a command's argument: literal text or a placeholder.
#[derive(Clone)]
pub(super) enum Segment {
    Text(Vec<u8>),
    Body(Modifier),
    /// A column of the body, counted from 1.
    Column(usize, Modifier),
    /// A field of a JSON body, as in `{name}`. The string is the whole text between the braces. A suffix such as the
    /// `.` of `{name.}` (remove the extension) is not split off yet, because a JSON key may itself end in a dot.
    Field(String),
    /// `{#}`: the task's position in the input list.
    Number,
    /// `{%}`: the number of the slot that runs the task, counted from 1.
    Slot,
    /// `{out}`: the file that the command writes under `--output`.
    Out(Modifier),
}

/// The name of the placeholder for the file that the command writes.
pub(super) const OUT: &str = "out";

/// The value of `--output`, which is a file name with placeholders, and the syntax of these placeholders. The module
/// `output_name` fills them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputTemplate {
    pub(super) text: Vec<u8>,
    pub(super) syntax: Syntax,
}

impl Segment {
    /// Whether this is a placeholder whose value the task's sender controls, unlike `{#}` and `{%}`.
    pub(crate) fn is_input(&self) -> bool {
        self.is_body() || matches!(self, Self::Out(_))
    }

    /// Whether this is a placeholder for the task's body or a part of the body.
    pub(crate) fn is_body(&self) -> bool {
        matches!(self, Self::Body(_) | Self::Column(..) | Self::Field(_))
    }
}

impl Syntax {
    /// Returns the syntax as it would be without `--output`, and under the current rules.
    pub(crate) fn base(&self) -> &Self {
        match self {
            Self::WithOutput(template) => template.syntax.base(),
            Self::Stored(_, syntax) => syntax,
            _ => self,
        }
    }

    pub(crate) fn rules(&self) -> Rules {
        match self {
            Self::WithOutput(template) => template.syntax.rules(),
            Self::Stored(rules, _) => *rules,
            _ => Rules::Current,
        }
    }

    /// Returns the template of `--output`, if that option is given.
    pub fn output(&self) -> Option<&OutputTemplate> {
        match self {
            Self::WithOutput(template) => Some(template),
            _ => None,
        }
    }

    /// Returns the placeholder for the whole body: `{}`, or the value of `-I`.
    pub(crate) fn whole_body(&self) -> &str {
        self.custom().unwrap_or("{}")
    }

    /// Returns the value of `-I`, if that option is given.
    pub(super) fn custom(&self) -> Option<&str> {
        match self.base() {
            Self::Custom(text) => Some(text),
            Self::Lists { custom, .. } => custom.as_deref(),
            _ => None,
        }
    }

    pub(super) fn column_separator(&self) -> Option<&str> {
        match self.base() {
            Self::Columns { separator } => Some(separator),
            Self::Lists { separator, .. } => separator.as_deref(),
            _ => None,
        }
    }

    pub(super) fn parse(&self, argument: &[u8]) -> Vec<Segment> {
        let mut braces = match self.base() {
            Self::Fields => Braces::beside_fields(argument, self.rules()),
            _ => Braces::Plain,
        };

        let mut segments = Vec::new();
        let mut at = 0;
        while at < argument.len() {
            let (before, rest) = argument.split_at(at);
            if !braces.starts_json(rest)
                && let Some((placeholder, length)) = self.placeholder(before, rest)
            {
                segments.push(placeholder);
                at += length;
                continue;
            }

            match segments.last_mut() {
                Some(Segment::Text(text)) => text.push(rest[0]),
                _ => segments.push(Segment::Text(vec![rest[0]])),
            }
            at += braces.literal_length(rest);
        }
        segments
    }

    pub fn has_placeholder(&self, argument: &[u8]) -> bool {
        self.parse(argument)
            .iter()
            .any(|segment| !matches!(segment, Segment::Text(_)))
    }

    /// Whether `argument` has a placeholder other than `{out}`. `{out}` does not count because it does not stand for
    /// the task.
    pub fn has_task_placeholder(&self, argument: &[u8]) -> bool {
        self.parse(argument)
            .iter()
            .any(|segment| !matches!(segment, Segment::Text(_) | Segment::Out(_)))
    }

    /// Returns the text between the braces of each named placeholder in `argument`.
    pub fn field_names(&self, argument: &[u8]) -> Vec<String> {
        let name = |segment| match segment {
            Segment::Field(name) => Some(name),
            _ => None,
        };
        self.parse(argument).into_iter().filter_map(name).collect()
    }

    /// Whether `argument` has the `{out}` of `--output`.
    pub fn has_out(&self, argument: &[u8]) -> bool {
        self.parse(argument)
            .iter()
            .any(|segment| matches!(segment, Segment::Out(_)))
    }

    /// Returns the placeholder at the start of `rest`, and its length in bytes. `before` is the text that precedes
    /// `rest`.
    fn placeholder(&self, before: &[u8], rest: &[u8]) -> Option<(Segment, usize)> {
        if *self.base() == Self::Literal {
            return None;
        }

        if let Some(template) = self.output() {
            let out = out_placeholder(rest).filter(|_| !before.ends_with(b"$"));
            return out.or_else(|| template.syntax.placeholder(before, rest));
        }
        if let Some(text) = self.custom() {
            if !rest.starts_with(text.as_bytes()) {
                return None;
            }
            return Some((Segment::Body(Modifier::Whole), text.len()));
        }

        let content = braced(rest)?;
        let segment = self.base().interpret(content)?;
        // After a `$`, the braces are a shell parameter such as `${1}`, `${#}` or `${HOME}`, and not a placeholder.
        if before.ends_with(b"$") && !matches!(segment, Segment::Body(_)) {
            return None;
        }
        Some((segment, content.len() + 2))
    }

    fn interpret(&self, content: &str) -> Option<Segment> {
        let (name, modifier) = split_modifier(content);
        match self {
            _ if content == "#" => Some(Segment::Number),
            _ if name.is_empty() => Some(Segment::Body(modifier)),
            Self::Columns { .. } => Some(Segment::Column(column_number(name)?, modifier)),
            Self::Lists { .. } if content == "%" => Some(Segment::Slot),
            Self::Lists {
                count, separator, ..
            } => {
                let number = column_number(name)?;
                if number > *count && separator.is_none() {
                    return None;
                }
                Some(Segment::Column(number, modifier))
            }
            Self::Fields => Some(Segment::Field(content.to_owned())),
            _ => None,
        }
    }
}

/// Returns the `{out}` at the start of `text`, with any path modifier, and its length in bytes.
fn out_placeholder(text: &[u8]) -> Option<(Segment, usize)> {
    let content = braced(text)?;
    match split_modifier(content) {
        (OUT, modifier) => Some((Segment::Out(modifier), content.len() + 2)),
        _ => None,
    }
}

pub(super) fn column_number(name: &str) -> Option<usize> {
    let is_digits = name.bytes().all(|byte| byte.is_ascii_digit());
    name.parse().ok().filter(|number| is_digits && *number > 0)
}
