//! The tag before each line of a task's output, for `worker run --tag`.

use super::{Arguments, Input, Syntax};
use crate::sink::Tag;
use work_queue::task::line;

pub struct TagTemplate(Option<Arguments>);

impl TagTemplate {
    /// Builds the template for the prefix that `--tag` prints before each output line. The prefix uses the command's
    /// placeholder `syntax`. If the command takes no placeholders (a persistent command), the prefix may still use the
    /// standard placeholders such as `{}`.
    pub fn new(tag: &Tag, syntax: &Syntax) -> Self {
        let syntax = match syntax.without_output() {
            Syntax::Literal => &Syntax::Standard,
            // The syntax of one input list adds `{%}` and `{1}` to the standard placeholders.
            Syntax::Standard => &Syntax::Lists {
                count: 1,
                separator: None,
                custom: None,
            },
            other => other,
        };

        let template = match tag {
            Tag::Template(text) => Some(Arguments::parse(&[unescaped(text).into()], syntax)),
            Tag::Input => match *syntax {
                // With several input lists, the task's body holds one quoted value from each list. Use the template
                // `{}`, which expands to the unquoted values, so that the tag shows no quotes.
                Syntax::Lists { count, .. } if count > 1 => {
                    let plain_lists = Syntax::Lists {
                        count,
                        separator: None,
                        custom: None,
                    };
                    Some(Arguments::parse(&["{}".into()], &plain_lists))
                }
                // The tag is the task's body, which needs no template.
                _ => None,
            },
        };
        Self(template)
    }

    /// Returns the tag for `input`. Control characters are escaped in the input, but not in the template's own text.
    /// If the input cannot fill the template, the input itself is the tag.
    pub fn fill(&self, input: Input<'_>) -> String {
        let filled = self
            .0
            .as_ref()
            .and_then(|template| template.as_text(input).ok());
        filled.unwrap_or_else(|| line(input.body))
    }
}

fn unescaped(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\033", "\x1b")
}
