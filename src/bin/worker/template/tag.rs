//! The tag before each line of a task's output, for `worker run --tag`.

use super::{Arguments, Input, Syntax};
use crate::sink::Tag;
use work_queue::task::line;

pub struct TagTemplate(Option<Arguments>);

impl TagTemplate {
    /// `syntax` is that of the command. A persistent command has none, but its tag may have `{}`.
    pub fn new(tag: &Tag, syntax: &Syntax) -> Self {
        let syntax = match syntax.without_output() {
            Syntax::Literal => &Syntax::Standard,
            Syntax::Standard => &Syntax::Lists {
                count: 1,
                separator: None,
                custom: None,
            },
            other => other,
        };
        Self(match (tag, syntax) {
            // The body has the values in quotes.
            (
                Tag::Input,
                &Syntax::Lists {
                    count: count @ 2.., ..
                },
            ) => {
                let syntax = Syntax::Lists {
                    count,
                    separator: None,
                    custom: None,
                };
                Some(Arguments::parse(&["{}".into()], &syntax))
            }
            (Tag::Input, _) => None,
            (Tag::Template(text), _) => Some(Arguments::parse(&[unescaped(text).into()], syntax)),
        })
    }

    /// Only the input's control characters are escaped. An input that cannot fill the template is its own tag.
    pub fn fill(&self, input: Input<'_>) -> String {
        let filled = self.0.as_ref().and_then(|it| it.as_text(input).ok());
        filled.unwrap_or_else(|| line(input.body))
    }
}

fn unescaped(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\033", "\x1b")
}
