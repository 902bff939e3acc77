//! Fills the placeholders of a command's arguments. A value that was filled in is never split into words or searched
//! for placeholders.

use crate::line::{Line, quoted_value};
use crate::parse::{Segment, Syntax};
use crate::path::Modifier;
use crate::values::{ARGUMENT_OVERHEAD, Input, NO_INPUT, Values, columns};
use std::ffi::{CString, OsString};
use wq_base::terms::Term;
use wq_base::{line, quoted};

const HAS_NUL: &str = "the body contains a NUL byte, so it cannot replace {} in an argument";

const SEVERAL_LINES: Term = Term(
    "a task has several lines, but a placeholder takes them as one value, so the command may miss some lines",
    "an input has several lines, but a placeholder takes them as one value, so the command may miss some lines",
);
const FINAL_NEWLINE: Term = Term(
    "a task ends with a newline, which a placeholder passes on as part of the value; `new_task --file` sends lines \
     without their newline, unlike --body-file",
    "an input ends with a newline, which a placeholder passes on as part of the value",
);

/// The parsed arguments of a command.
pub struct Arguments {
    form: Form,
    syntax: Syntax,
}

enum Form {
    /// The arguments of a program that is run without a shell, each split into text and placeholders.
    Words(Vec<Vec<Segment>>),
    /// A command line that a shell runs with `-c`.
    Line(Line),
}

impl Arguments {
    pub fn parse(arguments: &[OsString], syntax: &Syntax) -> Self {
        let parse = |argument: &OsString| syntax.parse(argument.as_encoded_bytes());
        Self {
            form: Form::Words(arguments.iter().map(parse).collect()),
            syntax: syntax.clone(),
        }
    }

    pub fn of_line(line: Line, syntax: &Syntax) -> Self {
        Self {
            form: Form::Line(line),
            syntax: syntax.clone(),
        }
    }

    /// Whether any argument has a placeholder for the task's body or a part of it.
    pub fn contain_body(&self) -> bool {
        self.has_segment(Segment::is_body)
    }

    pub fn contain_number(&self) -> bool {
        self.has_segment(|segment| matches!(segment, Segment::Number))
    }

    /// Returns the command's arguments with the placeholders filled, or the reason why a placeholder cannot be filled.
    /// A word with a placeholder for the input is repeated for each of the `inputs`.
    /// `{out}` becomes `staged`, the temporary path of the `--output` file, or that file's final path
    /// if `staged` is `None`.
    pub fn expand(
        &self,
        inputs: &[Input<'_>],
        staged: Option<&[u8]>,
    ) -> Result<Vec<CString>, String> {
        let values = self.values(inputs, staged)?;
        let arguments = match &self.form {
            Form::Words(words) => fill(words, &values, |_, value| value)?,
            Form::Line(line) => line.arguments(&values)?,
        };

        let c_string = |argument| CString::new(argument).map_err(|_| HAS_NUL.to_owned());
        arguments.into_iter().map(c_string).collect()
    }

    /// Returns the arguments or the shell line for a task, as a user would type them.
    pub fn display(&self, inputs: &[Input<'_>]) -> Result<Vec<u8>, String> {
        let values = self.values(inputs, None)?;
        let quote = |segment: &Segment, value: Vec<u8>| match segment {
            Segment::Text(_) => quoted(&value).into_bytes(),
            _ => quoted_value(&value).into_bytes(),
        };

        match &self.form {
            Form::Words(words) => {
                let mut words = fill(words, &values, quote)?;
                for word in words.iter_mut().filter(|word| word.is_empty()) {
                    word.extend(b"''");
                }
                Ok(words.join(&b' '))
            }
            Form::Line(line) => line.display(&values),
        }
    }

    /// Returns the arguments for a task joined into one line, with control characters escaped in the placeholders'
    /// values.
    pub(super) fn as_text(&self, inputs: &[Input<'_>]) -> Result<String, String> {
        let Form::Words(words) = &self.form else {
            return Ok(line(&self.display(inputs)?));
        };

        let escape = |segment: &Segment, value: Vec<u8>| match segment {
            Segment::Text(_) => value,
            _ => line(&value).into_bytes(),
        };
        let words = fill(words, &self.values(inputs, None)?, escape)?;
        Ok(String::from_utf8_lossy(&words.join(&b' ')).into_owned())
    }

    /// Returns how much of the system's room for arguments `input` takes as one of a group.
    pub fn size_in_group(&self, input: Input<'_>) -> Result<usize, String> {
        let values = Values::new(input, &self.syntax)?;
        let words = match &self.form {
            Form::Words(words) => words,
            Form::Line(line) => return line.size_in_group(&values),
        };

        let mut arguments = Vec::new();
        for word in words.iter().filter(|word| is_repeated(word)) {
            fill_word(word, None, &values, &|_, value| value, &mut arguments)?;
        }
        Ok(arguments
            .iter()
            .map(|argument| argument.len() + ARGUMENT_OVERHEAD)
            .sum())
    }

    /// Returns the inputs that the command could mistake for options: a placeholder's value begins with a dash, and
    /// starts an argument that does not follow `--`. For a placeholder such as `{.}`, the whole input is returned.
    pub fn inputs_like_options(&self, input: Input<'_>) -> Vec<Vec<u8>> {
        let leading: Vec<&Segment> = match &self.form {
            Form::Words(words) => {
                let is_end =
                    |word: &[Segment]| matches!(word, [Segment::Text(text)] if text == b"--");
                let words = words.iter().take_while(|word| !is_end(word));
                words.filter_map(|word| word.first()).collect()
            }
            Form::Line(line) => line.possible_options().collect(),
        };

        let Ok(values) = Values::new(input, &self.syntax) else {
            return Vec::new();
        };

        let mut inputs = Vec::new();
        for segment in leading.into_iter().filter(|segment| segment.is_body()) {
            let whole = match segment {
                Segment::Body(_) => values.of(&Segment::Body(Modifier::Whole)),
                Segment::Column(column, _) => values.of(&Segment::Column(*column, Modifier::Whole)),
                _ => values.of(segment),
            };
            let pairs = values
                .of(segment)
                .unwrap_or_default()
                .into_iter()
                .zip(whole.unwrap_or_default());
            let like_options = pairs.filter(|(value, _)| matches!(value[..], [b'-', _, ..]));
            inputs.extend(like_options.map(|(_, whole)| whole));
        }
        inputs
    }

    /// Whether `--colsep` is given and `body` appears to have a quoted CSV field.
    pub fn split_quoted_csv(&self, body: &[u8]) -> bool {
        let separator = self.syntax.column_separator();
        let columns = columns(body, separator).map(<[u8]>::trim_ascii);
        let mut from_quote = columns.skip_while(|column| !column.starts_with(b"\""));
        separator.is_some() && from_quote.any(|column| column.ends_with(b"\""))
    }

    /// Returns a warning if `body` ends with a newline or holds several terminated lines, because a placeholder would
    /// pass all of that on as a single value. The named placeholders of `--fields` cause no warning, because one JSON
    /// document may span lines.
    pub fn terminator_warning(&self, body: &[u8]) -> Option<&'static str> {
        if !self.has_segment(|segment| matches!(segment, Segment::Body(_) | Segment::Column(..))) {
            return None;
        }

        match body {
            [rest @ .., end @ (b'\n' | b'\0')] if rest.contains(end) => {
                Some(SEVERAL_LINES.as_str())
            }
            [.., b'\n'] => Some(FINAL_NEWLINE.as_str()),
            _ => None,
        }
    }

    fn values<'a>(
        &'a self,
        inputs: &[Input<'a>],
        staged: Option<&'a [u8]>,
    ) -> Result<Vec<Values<'a>>, String> {
        let of_input =
            |input: &Input<'a>| Ok(Values::new(*input, &self.syntax)?.with_staged(staged));
        inputs.iter().map(of_input).collect()
    }

    fn has_segment(&self, test: impl Fn(&Segment) -> bool) -> bool {
        match &self.form {
            Form::Words(words) => words.iter().flatten().any(test),
            Form::Line(line) => line.segments().iter().any(test),
        }
    }
}

/// Whether `word` stands once for each input of a group.
fn is_repeated(word: &[Segment]) -> bool {
    word.iter().any(Segment::is_body)
}

/// Builds the arguments by filling the placeholders in `words`. `group` has the values of each input. All text and all
/// values pass through `render`.
fn fill(
    words: &[Vec<Segment>],
    group: &[Values<'_>],
    render: impl Fn(&Segment, Vec<u8>) -> Vec<u8>,
) -> Result<Vec<Vec<u8>>, String> {
    let first = group.get(..1).ok_or(NO_INPUT)?;

    let mut arguments = Vec::new();
    // The program is the command's first word.
    for (position, word) in (2..).zip(words) {
        for values in if is_repeated(word) { group } else { first } {
            fill_word(word, Some(position), values, &render, &mut arguments)?;
        }
    }
    Ok(arguments)
}

/// Adds `word` to `arguments`, filled from `values`. If a placeholder has several values, each further value starts a new
/// argument.
fn fill_word(
    word: &[Segment],
    position: Option<usize>,
    values: &Values<'_>,
    render: &impl Fn(&Segment, Vec<u8>) -> Vec<u8>,
    arguments: &mut Vec<Vec<u8>>,
) -> Result<(), String> {
    let mut argument = Vec::new();
    for segment in word {
        for (index, value) in values.of_word(segment, position)?.into_iter().enumerate() {
            if index > 0 {
                arguments.push(std::mem::take(&mut argument));
            }
            argument.extend(render(segment, value));
        }
    }

    arguments.push(argument);
    Ok(())
}
