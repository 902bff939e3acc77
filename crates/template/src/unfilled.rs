//! Recognises arguments that were meant as placeholders but were passed literally, so that the command did not get its
//! task.
//!
//! Finding such an argument may stop the worker, so false alarms must be rare. Braces that have a meaning in other
//! languages, such as Git's `HEAD@{1}`, are therefore ignored.

use crate::fields::Fields;
use crate::hints::braced_texts;
use crate::parse::{Syntax, column_number};
use crate::path::split_modifier;
use crate::shell::{ScriptMistake, script_mistake};
use memchr::memmem;
use std::ffi::OsString;

/// A command as the user has written it.
pub struct Invocation<'a> {
    pub program: &'a OsString,
    pub arguments: &'a [OsString],
    pub syntax: &'a Syntax,
    pub allows_body_as_code: bool,
}

impl Invocation<'_> {
    fn argument_bytes(&self) -> impl Iterator<Item = &[u8]> {
        self.arguments.iter().map(|word| word.as_encoded_bytes())
    }

    /// Whether the braces that this command passes literally are probably meant that way.
    fn has_intended_braces(&self) -> bool {
        // An option such as `-I` has set another syntax.
        if !matches!(self.syntax, Syntax::Standard | Syntax::Columns { .. }) {
            return true;
        }

        // The command already gets its task, through a placeholder or a variable such as `$TASK_ID`.
        let passes_task = |word| self.syntax.has_placeholder(word) || has_task_variable(word);
        if self.argument_bytes().any(passes_task) {
            return true;
        }

        self.argument_bytes().any(is_format_string)
    }
}

/// Whether `{0}` or `{{` reveals `word` as a format string of another language.
fn is_format_string(word: &[u8]) -> bool {
    memmem::find(word, b"{0}").is_some() || memmem::find(word, b"{{").is_some()
}

/// A text in braces that was probably meant as a placeholder, but that the worker passed literally.
#[derive(Debug, PartialEq, Eq)]
pub struct Unfilled {
    pub placeholder: String,
    /// The option, such as `--fields`, that would make the worker fill this placeholder. `None` if that option cannot
    /// be suggested, because the worker would then refuse the command.
    pub option: Option<&'static str>,
}

/// The texts in braces in a command that are passed literally, but would be placeholders with `--fields` or `--colsep`.
#[derive(Default)]
pub struct Suspects {
    names: Vec<String>,
    column: Option<String>,
    fields_option: Option<&'static str>,
    column_option: Option<&'static str>,
}

impl Suspects {
    /// Finds the texts in braces in `command` that are passed literally but may be meant as placeholders. The result is
    /// empty if the braces are probably intended.
    pub fn find(command: &Invocation) -> Self {
        if command.has_intended_braces() {
            return Self::default();
        }

        // Suggest an option only if the worker would accept the command with that option.
        let fields_option = match command.syntax {
            Syntax::Standard => "--fields",
            _ => "--fields instead of --colsep",
        };
        let columns = Syntax::Columns {
            separator: String::new(),
        };
        let mut suspects = Self {
            fields_option: is_accepted(command, &Syntax::Fields).then_some(fields_option),
            column_option: is_accepted(command, &columns).then_some("--colsep STR"),
            ..Self::default()
        };

        for (before, text) in command.argument_bytes().flat_map(braced_texts) {
            if is_other_tools_syntax(before, text) {
                continue;
            }
            suspects.names.push(text.to_owned());
            // In the middle of a word, only `{1}` is taken for a column. A higher number there is more likely a regular
            // expression's repeat count, as in `a{2}`.
            let number = column_number(split_modifier(text).0);
            if number.is_some_and(|number| number == 1 || before.is_empty()) {
                suspects.column.get_or_insert_with(|| text.to_owned());
            }
        }

        suspects
    }

    /// Finds the names in braces in a command whose only placeholder is the final `{}` that `worker run` appends.
    pub fn beside_appended_input(command: &[OsString], syntax: &Syntax) -> Self {
        let Some((last, words)) = command.split_last() else {
            return Self::default();
        };
        let line = words.join(" ".as_ref());
        let line = line.as_encoded_bytes();

        let is_appended = last == "{}" && !syntax.base().has_task_placeholder(line);
        if !is_appended || syntax.custom().is_some() || is_format_string(line) {
            return Self::default();
        }

        let texts =
            braced_texts(line).filter(|(before, text)| !is_other_tools_syntax(before, text));
        Self {
            names: texts.map(|(_, text)| text.to_owned()).collect(),
            ..Self::default()
        }
    }

    /// Returns the first literal text in braces that names a JSON field of `body`, or else the first that looks like a
    /// column number.
    pub fn unfilled(&self, body: &[u8]) -> Option<Unfilled> {
        let is_field =
            |name: &&String| Fields::parse(body).is_ok_and(|fields| fields.contains(name));
        let (text, option) = match self.names.iter().find(is_field) {
            Some(name) => (name, self.fields_option),
            None => (self.column.as_ref()?, self.column_option),
        };

        Some(Unfilled {
            placeholder: format!("{{{text}}}"),
            option,
        })
    }
}

/// Whether the worker would accept `command` if it used the placeholders of `syntax`, instead of refusing it for a
/// mistake in a shell script.
fn is_accepted(command: &Invocation, syntax: &Syntax) -> bool {
    let words = [std::slice::from_ref(command.program), command.arguments].concat();
    script_mistake(&words, syntax)
        .is_none_or(|mistake| mistake == ScriptMistake::RunsTask && command.allows_body_as_code)
}

/// Whether `argument` mentions an environment variable that describes the task, such as `TASK_ID`.
fn has_task_variable(argument: &[u8]) -> bool {
    let mut names = argument.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    names.any(|name| name.starts_with(b"TASK_"))
}

/// Whether the braces around `text`, which follow `before`, are the syntax of Git (`HEAD@{1}`), curl (`%{url}`) or Ruby
/// (`#{name}`).
fn is_other_tools_syntax(before: &[u8], text: &str) -> bool {
    match before.last() {
        Some(b'@') => text.starts_with(|c: char| c.is_ascii_digit()),
        Some(b'%' | b'#') => true,
        _ => false,
    }
}
