//! The values that a task gives to placeholders.

use crate::fields::Fields;
use crate::parse::{OutputTemplate, Segment, Syntax};
use crate::path::{Modifier, file_name};
use crate::rules::Rules;
use memchr::memmem;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use wq_base::{escape, split_values};

/// What the system counts for each argument besides its bytes: a pointer and a NUL.
pub const ARGUMENT_OVERHEAD: usize = size_of::<usize>() + 1;

pub(crate) const NO_INPUT: &str = "the group is empty";

const NO_NUMBER: &str = "the task does not say its number, for {#}";

/// The maximum number of columns that `{}` may expand to. More would never fit into the arguments of a process.
const MAX_COLUMNS: usize = 1_000_000;

/// The limit on the length of a path, in bytes. No system takes a longer path.
pub(super) const MAX_PATH: usize = 4096;

/// The values of one task that placeholders can refer to.
#[derive(Clone, Copy)]
pub struct Input<'a> {
    pub body: &'a [u8],
    /// The task's position in the input list, counted from 1, for `{#}`.
    pub number: Option<u64>,
    /// The index of the slot that runs the task, counted from 0.
    pub slot: usize,
}

pub(super) struct Values<'a> {
    input: Input<'a>,
    syntax: &'a Syntax,
    rules: Rules,
    output: Option<&'a OutputTemplate>,
    /// The temporary path that replaces `{out}` when the command runs. If it is `None`, as in a command that is only
    /// shown, `{out}` is the output's final name.
    staged: Option<&'a [u8]>,
    /// The task's values: one from each input list if `worker run` has several lists, and otherwise only the body.
    items: Vec<Cow<'a, [u8]>>,
    fields: OnceCell<Result<Fields<'a>, String>>,
}

impl<'a> Values<'a> {
    pub(crate) fn new(input: Input<'a>, syntax: &'a Syntax) -> Result<Self, String> {
        let output = syntax.output();
        let rules = syntax.rules();
        let syntax = syntax.base();

        let items = match *syntax {
            Syntax::Lists { count, .. } if count > 1 => {
                let values = split_values(input.body, count);
                let values =
                    values.ok_or_else(|| format!("the task does not have {count} values"))?;
                values.into_iter().map(Cow::Owned).collect()
            }
            _ => vec![input.body.into()],
        };

        Ok(Self {
            input,
            syntax,
            rules,
            output,
            staged: None,
            items,
            fields: OnceCell::new(),
        })
    }

    pub(crate) fn with_staged(self, staged: Option<&'a [u8]>) -> Self {
        Self { staged, ..self }
    }

    /// Returns the text that `segment` (literal text or a placeholder) stands for in this task. The result has one
    /// element, except for `{}` under [`Syntax::Lists`], which gives an element for each of the task's values.
    pub(crate) fn of(&self, segment: &Segment) -> Result<Vec<Vec<u8>>, String> {
        self.of_word(segment, None)
    }

    /// Like [`Self::of`]. An error may refer to `word`, the position of the segment's word in the command.
    pub(crate) fn of_word(
        &self,
        segment: &Segment,
        word: Option<usize>,
    ) -> Result<Vec<Vec<u8>>, String> {
        let value = match segment {
            Segment::Body(modifier) if matches!(self.syntax, Syntax::Lists { .. }) => {
                return self.all_columns(*modifier);
            }
            Segment::Text(text) => text.clone(),
            Segment::Body(modifier) => self.part(self.input.body, *modifier),
            Segment::Column(number, modifier) => {
                let column = self.columns().nth(number - 1);
                let column = column.ok_or_else(|| format!("the task has no column {number}"))?;
                self.part(column, *modifier)
            }
            Segment::Field(name) => {
                let fields = self.fields.get_or_init(|| Fields::parse(self.input.body));
                fields.as_ref()?.value(name, word, self.rules)?
            }
            Segment::Number => self.input.number.ok_or(NO_NUMBER)?.to_string().into_bytes(),
            Segment::Slot => (self.input.slot + 1).to_string().into_bytes(),
            Segment::Out(modifier) => self.part(&self.out_path()?, *modifier),
        };

        Ok(vec![value])
    }

    fn part(&self, path: &[u8], modifier: Modifier) -> Vec<u8> {
        modifier.apply(path, self.rules).to_vec()
    }

    fn all_columns(&self, modifier: Modifier) -> Result<Vec<Vec<u8>>, String> {
        if self.columns().nth(MAX_COLUMNS).is_some() {
            return Err(format!("the task has more than {MAX_COLUMNS} columns"));
        }
        Ok(self
            .columns()
            .map(|column| self.part(column, modifier))
            .collect())
    }

    /// Returns the path for `{out}`: the temporary path of a running attempt, and otherwise the output's final name.
    fn out_path(&self) -> Result<Cow<'a, [u8]>, String> {
        if let Some(staged) = self.staged {
            return Ok(staged.into());
        }
        match self.output {
            Some(template) => Ok(self.output_name(template)?.into()),
            None => Ok(Cow::default()),
        }
    }

    /// Returns the body's JSON fields, if `--fields` is given and the body is a valid JSON object.
    pub(crate) fn fields(&self) -> Option<&Fields<'a>> {
        if *self.syntax != Syntax::Fields {
            return None;
        }

        let fields = self.fields.get_or_init(|| Fields::parse(self.input.body));
        fields.as_ref().ok()
    }

    /// Fills the `--output` `template` with the task's values, and fails unless the result is a file name. If `{}`
    /// stands for several columns, their values are joined by spaces.
    pub(super) fn output_name(&self, template: &OutputTemplate) -> Result<Vec<u8>, String> {
        let mut name = Vec::new();
        for segment in template.syntax.parse(&template.text) {
            name.extend(self.of(&segment)?.join(&b' '));
        }

        if name.len() >= MAX_PATH {
            return Err(format!("the name of its output has {} bytes", name.len()));
        }

        // Drop a final slash only if the template itself ends with one, which marks the output as a directory. If
        // `dir/{}` gets an empty value, the slash must stay, so that the check below refuses the name instead of taking
        // `dir`.
        if template.text.ends_with(b"/") {
            name.pop();
        }

        if name.contains(&0) || matches!(file_name(&name), b"" | b"." | b"..") {
            return Err(format!("its output `{}` is no file name", escape(&name)));
        }
        Ok(name)
    }

    pub(crate) fn columns(&self) -> impl Iterator<Item = &[u8]> {
        let separator = self.syntax.column_separator();
        let items = self.items.iter();
        items.flat_map(move |item| columns(item, separator))
    }
}

impl Syntax {
    /// Returns `body` and its columns, or its JSON fields, as paths. Values that are empty or too long for a path are
    /// left out.
    pub fn named_paths(&self, body: &[u8]) -> Vec<PathBuf> {
        let input = Input {
            body,
            number: None,
            slot: 0,
        };
        let Ok(values) = Values::new(input, self) else {
            return Vec::new();
        };

        if let Some(fields) = values.fields() {
            let texts = fields.texts();
            return texts
                .iter()
                .map(String::as_bytes)
                .filter_map(as_path)
                .collect();
        }

        let columns = values.columns().filter(|column| *column != body);
        as_path(body)
            .into_iter()
            .chain(columns.filter_map(as_path))
            .collect()
    }
}

fn as_path(value: &[u8]) -> Option<PathBuf> {
    if value.is_empty() || value.len() >= MAX_PATH {
        return None;
    }
    Some(PathBuf::from(OsStr::from_bytes(value)))
}

/// Splits `text` into columns at `separator`. Without a separator, the whole text is one column.
pub(super) fn columns<'a>(
    text: &'a [u8],
    separator: Option<&'a str>,
) -> impl Iterator<Item = &'a [u8]> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let found = separator.and_then(|separator| {
            Some((memmem::find(text, separator.as_bytes())?, separator.len()))
        });
        let Some((end, length)) = found else {
            return Some(text);
        };

        rest = Some(&text[end + length..]);
        Some(&text[..end])
    })
}
