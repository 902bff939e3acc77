//! Decides from the command's options which placeholders are in effect.

use super::CommandArgs;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use wq_template::{Evaluation, Line, OutputTemplate, Rules, Syntax};

impl CommandArgs {
    /// Returns the number of input lists, if the placeholders `{1}`, `{2}` and so on stand for their values.
    pub fn lists(&self) -> Option<NonZeroUsize> {
        self.lists
    }

    /// Enables the placeholders `{1}`, `{2}` and so on for the values of `lists` input lists, and `{%}` for the slot.
    /// Does nothing if they are enabled already, or with `--fields`, `--lines` or `--json-lines`.
    pub fn number_values(&mut self, lists: usize) {
        if self.lists.is_some() || self.fields || self.is_persistent() {
            return;
        }

        // Drop `-I {}`, because `-I` would turn off all other placeholders. Users add this option out of habit from
        // xargs, and in GNU parallel it has no effect.
        if self.replace.as_deref() == Some("{}") {
            self.replace = None;
        }
        self.lists = NonZeroUsize::new(lists.max(1));
    }

    /// Returns the placeholder of `-I`, if that option is in effect.
    pub fn custom_placeholder(&self) -> Option<&str> {
        self.replace.as_deref()
    }

    /// Whether `word` contains a placeholder.
    pub fn has_placeholder(&self, word: &OsString) -> bool {
        self.syntax().has_placeholder(word.as_encoded_bytes())
    }

    /// Returns the placeholder that the command lacks: the one for the whole body, `{}` or the value of `-I`. Returns
    /// `None` if the command already has a placeholder for its task, or if an option passes the task on stdin.
    pub fn missing_placeholder(&self) -> Option<&str> {
        let syntax = self.syntax();
        let has_placeholder =
            |word: &OsString| syntax.has_task_placeholder(word.as_encoded_bytes());
        if self.stdin || self.protocol().is_some() || self.command.iter().any(has_placeholder) {
            return None;
        }

        Some(self.replace.as_deref().unwrap_or("{}"))
    }

    /// Returns the words after the program. Under `-X`, they get the placeholder that they lack.
    pub(super) fn arguments(&self) -> Vec<OsString> {
        let mut arguments = self.command.get(1..).unwrap_or_default().to_vec();
        if self.xargs {
            arguments.extend(self.missing_placeholder().map(OsString::from));
        }
        arguments
    }

    /// Returns the named placeholders of the command and of `--output`, without their braces.
    pub fn field_names(&self) -> Vec<String> {
        let syntax = self.syntax();
        let words = self.command.iter().chain(&self.output);
        words
            .flat_map(|word| syntax.field_names(word.as_encoded_bytes()))
            .collect()
    }

    /// Returns the parsed template of `--output`, if that option is given.
    pub fn output(&self) -> Option<OutputTemplate> {
        let text = self.output.as_ref()?.as_encoded_bytes();
        Some(OutputTemplate::new(text, self.input_syntax()))
    }

    /// Compiles the command into a shell line. Returns `None` if no shell runs the command, and the text of a usage
    /// error if the line is invalid.
    pub fn line(&self) -> Result<Option<Line>, String> {
        if !self.shell {
            return Ok(None);
        }

        let evaluation = if self.body_as_code {
            Evaluation::Allowed
        } else {
            Evaluation::Refused
        };
        let text = self.command.join(" ".as_ref());
        let line = Line::compile(text.as_encoded_bytes(), &self.syntax(), evaluation)?;

        if self.takes_groups() {
            return line.for_groups().map(Some);
        }
        Ok(Some(line))
    }

    /// Returns the syntax of all placeholders.
    pub fn syntax(&self) -> Syntax {
        match self.output().filter(|_| self.protocol().is_none()) {
            Some(template) => Syntax::WithOutput(template.into()),
            None => self.input_syntax(),
        }
    }

    /// Returns the syntax of the placeholders that are filled from the task. That leaves out only `{out}`, the
    /// placeholder for the output file.
    pub fn input_syntax(&self) -> Syntax {
        let rules = if self.has_format_15 {
            Rules::Format15
        } else if self.has_format_16 {
            Rules::Format16
        } else {
            return self.syntax_of_options();
        };
        Syntax::Stored(rules, self.syntax_of_options().into())
    }

    fn syntax_of_options(&self) -> Syntax {
        if self.protocol().is_some() {
            Syntax::Literal
        } else if self.fields {
            Syntax::Fields
        } else if let Some(count) = self.lists {
            Syntax::Lists {
                count: count.get(),
                separator: self.colsep.clone(),
                custom: self.replace.clone(),
            }
        } else if let Some(placeholder) = self.replace.clone() {
            Syntax::Custom(placeholder)
        } else if let Some(separator) = self.colsep.clone() {
            Syntax::Columns { separator }
        } else {
            Syntax::Standard
        }
    }
}
