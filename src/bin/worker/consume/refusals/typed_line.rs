//! The command line of this process, to be corrected and shown in an error.

use std::env;
use std::ffi::{OsStr, OsString};
use wq_base::{Fault, Kind};
use wq_job::record::source::is_separator;
use wq_job::record::word::{Word, display};
use wq_job::shown_command::{PLACEHOLDER, shown};
use wq_options::GivenOption;

/// The maximum number of words of the lists that a line shows. A glob may have produced thousands.
const MAX_LIST_WORDS: usize = 10;

/// What a line has in place of inputs that are not shown. A shell rejects that line.
const INPUTS: &str = "<INPUTS>";

#[derive(Clone, Debug)]
pub struct TypedLine {
    /// The words between `worker` and the command, quoted for a shell.
    options: Vec<String>,
    command: Vec<OsString>,
    /// The words after the command, quoted for a shell.
    lists: Vec<String>,
    /// Whether a correction changes more than the command, so that it shows even if the command does not.
    has_visible_change: bool,
}

impl TypedLine {
    /// Reads the arguments of this process. They end with the words of the `command` and then of the `lists`, whose
    /// numbers are given.
    pub fn new(command: usize, lists: usize) -> Self {
        let arguments: Vec<_> = env::args_os().skip(1).collect();
        let (rest, lists) = arguments.split_at(arguments.len().saturating_sub(lists));
        let (options, command) = rest.split_at(rest.len().saturating_sub(command));

        Self {
            options: options.iter().map(|word| for_shell(word)).collect(),
            command: command.to_vec(),
            lists: describe_lists(lists),
            has_visible_change: false,
        }
    }

    /// Returns the command as it was typed, without a `{}` that `worker run` appends.
    pub fn command(&self) -> &[OsString] {
        &self.command
    }

    pub fn with_command(self, command: Vec<OsString>) -> Self {
        Self { command, ..self }
    }

    /// Replaces `old` in each word of the command.
    pub fn with_replaced(mut self, old: &str, new: &str) -> Self {
        for word in &mut self.command {
            if let Some(text) = word.to_str() {
                *word = text.replace(old, new).into();
            }
        }
        self
    }

    /// Replaces the lists with those of `words`, which begin with a separator.
    pub fn with_lists(self, words: &[OsString]) -> Self {
        Self {
            lists: describe_lists(words),
            has_visible_change: true,
            ..self
        }
    }

    /// Adds a list whose inputs the user must fill in.
    pub fn with_unknown_inputs(self) -> Self {
        Self {
            lists: vec![":::".to_owned(), INPUTS.to_owned()],
            has_visible_change: true,
            ..self
        }
    }

    /// Adds the `words` of options after the other options.
    pub fn with_options(mut self, words: &[impl AsRef<OsStr>]) -> Self {
        let has_dashes = self.options.last().is_some_and(|word| word == "--");
        let at = self.options.len() - usize::from(has_dashes);
        let words = words.iter().map(|word| for_shell(word.as_ref()));
        self.options.splice(at..at, words);
        self.has_visible_change = true;
        self
    }

    /// Removes an option with its value. Returns `None` unless the option was typed by itself, under one of its `names`.
    pub fn without_option(mut self, names: &[&str]) -> Option<Self> {
        let has_joined_value = |word: &str, name: &str| {
            let value = word.trim_start_matches(['$', '\'']).strip_prefix(name);
            value.is_some_and(|value| value.starts_with('=') || !name.starts_with("--"))
        };

        let mut words = self.options.iter().enumerate();
        let removed = words.find_map(|(at, word)| {
            if names.contains(&word.as_str()) {
                return Some(at..self.options.len().min(at + 2));
            }
            let is_option = names.iter().any(|name| has_joined_value(word, name));
            is_option.then_some(at..at + 1)
        })?;

        self.options.drain(removed);
        self.has_visible_change = true;
        Some(self)
    }

    /// Replaces the value of `option` with `new`, which is not quoted. The option may have been typed under an alias.
    pub fn with_value(mut self, option: &GivenOption, new: &str) -> Self {
        let separate = for_shell(option.value());
        let joined = |name: &str| {
            let word = [name.as_ref(), option.value()].join(OsStr::new("="));
            for_shell(&word)
        };

        let name = format!("--{}", option.name);
        let named_at = self.options.iter().position(|word| *word == name);
        for word in &mut self.options[named_at.unwrap_or(0)..] {
            let typed_name = word.trim_start_matches(['$', '\'']).split('=').next();
            let typed_name = typed_name.unwrap_or_default();
            if *word == separate {
                new.clone_into(word);
                break;
            } else if *word == joined(typed_name) {
                *word = format!("{typed_name} {new}");
                break;
            }
        }

        self.has_visible_change = true;
        self
    }

    /// Returns the line for a message. The command may hold a key, so it shows only on a terminal. Elsewhere, there is
    /// no line if only the command was corrected.
    pub fn text(&self) -> Option<String> {
        let words: Vec<_> = self.command.iter().cloned().map(Word::from).collect();
        let command = match shown(&words) {
            _ if words.is_empty() => None,
            Some(command) => Some(command),
            None if self.has_visible_change => Some(PLACEHOLDER.to_owned()),
            None => return None,
        };

        let words = self.options.iter().chain(&command).chain(&self.lists);
        Some(words.fold("worker".to_owned(), |line, word| line + " " + word))
    }

    /// Returns the usage error `text`, followed by this corrected line. `text` must describe the correction itself,
    /// and must not quote the command, because the line may not show.
    pub fn refusal(&self, text: &str) -> Fault {
        match self.text() {
            Some(line) if line.contains(PLACEHOLDER) => {
                let text = format!("{text} (replace {PLACEHOLDER} with your command):");
                Fault::new(Kind::Usage, text).with_commands(vec![line])
            }
            Some(line) => Fault::new(Kind::Usage, format!("{text}:")).with_commands(vec![line]),
            None => Fault::new(Kind::Usage, text),
        }
    }
}

fn for_shell(word: &OsStr) -> String {
    display(&[word.to_owned().into()])
}

/// Quotes the `words` of the lists. The inputs after `:::` become `<INPUTS>` if they are many, or may end up in a log.
fn describe_lists(words: &[OsString]) -> Vec<String> {
    let shows_inputs = words.len() <= MAX_LIST_WORDS && shown(&[]).is_some();

    let mut described = Vec::new();
    for list in words.chunk_by(|_, next| !is_separator(next)) {
        match list {
            [separator, _, ..] if !shows_inputs && (separator == ":::" || separator == ":::+") => {
                described.extend([for_shell(separator), INPUTS.to_owned()]);
            }
            _ => described.extend(list.iter().map(|word| for_shell(word))),
        }
    }
    described
}
