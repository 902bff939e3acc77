//! The tag before each line of a task's output, for `worker run --tag`.

use crate::{Arguments, Input, Syntax};
use serde::{Deserialize, Serialize};
use wq_base::line;

pub struct TagTemplate(Option<Arguments>);

impl TagTemplate {
    /// Builds the template for the prefix that `--tag` prints before each output line, for a command with this
    /// placeholder `syntax`.
    pub fn new(tag: &Tag, syntax: &Syntax) -> Self {
        let syntax = syntax.base();
        Self(match tag {
            Tag::Template(text) => Some(custom_template(text, syntax)),
            Tag::Input => input_template(syntax),
        })
    }

    /// Returns the tag for the `inputs` of one command. Control characters are escaped in the inputs, but not in the
    /// template's own text. If the inputs cannot fill the template, they themselves are the tag.
    pub fn fill(&self, inputs: &[Input<'_>]) -> String {
        let filled = self
            .0
            .as_ref()
            .and_then(|template| template.as_text(inputs).ok());
        filled.unwrap_or_else(|| {
            let bodies: Vec<_> = inputs.iter().map(|input| line(input.body)).collect();
            bodies.join(" ")
        })
    }
}

/// Parses the user's template `text`, which may use the placeholders of the command.
fn custom_template(text: &str, command_syntax: &Syntax) -> Arguments {
    let tag_syntax = match command_syntax {
        // A persistent command takes no placeholders, but its tag may still use `{}` and its relatives.
        Syntax::Literal => &Syntax::Standard,
        // The syntax of one input list adds `{%}` and `{1}` to the standard placeholders.
        Syntax::Standard => &plain_lists(1),
        other => other,
    };
    Arguments::parse(&[unescaped(text).into()], tag_syntax)
}

/// Returns the template that shows a task's input, or `None` if the task's body can be shown as it is.
fn input_template(command_syntax: &Syntax) -> Option<Arguments> {
    match *command_syntax {
        // With several input lists, the body holds one quoted value from each list. `{}` removes the quotes.
        Syntax::Lists { count, .. } if count > 1 => {
            Some(Arguments::parse(&["{}".into()], &plain_lists(count)))
        }
        _ => None,
    }
}

fn plain_lists(count: usize) -> Syntax {
    Syntax::Lists {
        count,
        separator: None,
        custom: None,
    }
}

fn unescaped(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\033", "\x1b")
}

/// The prefix that is printed before each line of a task's output (`--tag`).
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Tag {
    Input,
    /// A text whose placeholders are filled from the task's input.
    Template(String),
}
