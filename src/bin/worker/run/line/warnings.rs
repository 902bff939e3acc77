//! Warnings for a command line that runs, but perhaps not as the user means. `refusals` has the certain cases.

use crate::consume::CommandArgs;
use std::path::Path;
use wq_base::command_text::{Destination, Part};
use wq_base::escape;
use wq_job::record::work::Work;
use wq_sender::{CombinedList, ValueSource};
use wq_slots::{exported_function, functions_in};
use wq_template::{is_shell, unquoted_text};

/// Options whose value is a separator, as in `cut -d ';'`.
const SEPARATOR_OPTIONS: [&str; 3] = ["-d", "-F", "-t"];

const QUOTE_ALL: &str =
    "to run the command in a shell, put the whole command in one pair of quotes";

/// The variables that only GNU parallel sets, each with the placeholder that has its value.
pub const PARALLEL_VARIABLES: [(&str, &str); 2] =
    [("PARALLEL_SEQ", "{#}"), ("PARALLEL_JOBSLOT", "{%}")];

const WHOLE_ROW: &str = "with --colsep, `{}` is the whole line; the columns are {1}, {2} and so on";

const NO_SLOT: &str =
    "with -I %, `{%}` is the input in braces, not the slot; write {} for the input instead";

/// A command that runs without a shell.
struct Direct<'a> {
    command: &'a CommandArgs,
    /// The file name of the program.
    program: String,
    arguments: Vec<String>,
}

/// Returns the warning that `-r` does not skip an empty word after `:::`, if `lists` has such a word.
pub fn about_empty_words(lists: &[CombinedList]) -> Option<String> {
    let has_empty = |list: &CombinedList| match &list.source {
        ValueSource::Words(words) => words.iter().any(|word| word.is_empty()),
        ValueSource::File(_) => false,
    };
    if lists.iter().any(has_empty) {
        return Some("an empty word after `:::` is an input, even with -r".to_owned());
    }
    None
}

/// Returns a warning if the command has text that only GNU parallel expands.
pub fn about_text(work: &Work, command: &CommandArgs) -> Option<String> {
    let line = work.command.join(" ".as_ref());
    let bodies = functions_in(line.clone())
        .into_values()
        .map(|(_, body)| body);
    let text = bodies.chain([line]).collect::<Vec<_>>().join(" ".as_ref());
    let text = text.to_string_lossy();

    about_variables(command, &text).or_else(|| about_home(work, command, &text))
}

/// Returns a warning if `text`, the command and its functions, reads a variable that only GNU parallel sets.
fn about_variables(command: &CommandArgs, text: &str) -> Option<String> {
    let slot_variable = command.slot_variable();

    for (name, own) in PARALLEL_VARIABLES {
        let is_set = text.contains(&format!("{name}="))
            || slot_variable.is_some_and(|variable| variable == name);
        if text.contains(name) && !is_set {
            return Some(format!("${name} is not set; write {own}"));
        }
    }
    None
}

/// Returns a warning if `text`, the command and its functions, has a `~` before a placeholder.
fn about_home(work: &Work, command: &CommandArgs, text: &str) -> Option<String> {
    // Collect the command's unquoted text, because a shell would not expand a quoted `~` either. If the command runs
    // without a shell, keep each argument only up to its first space, because the rest must have been quoted.
    let words = if work.runs_in_shell() {
        unquoted_text(text)
    } else {
        let words = work.command.iter().map(|word| word.to_string_lossy());
        let starts = words.filter_map(|word| Some(word.split(' ').next()?.to_owned()));
        starts.collect::<Vec<_>>().join(" ")
    };

    let mut homes = words
        .split([' ', '='])
        .filter_map(|word| word.strip_prefix('~'));
    if homes.any(|rest| rest.starts_with('{') && command.has_placeholder(&rest.into())) {
        return Some("`~` before a placeholder is not expanded; for a user's home, write $(getent passwd {} \
            | cut -d: -f6)".to_owned());
    }
    None
}

/// Returns a warning if `-I`, `--lines` or `--colsep` makes a placeholder in `command` behave unlike in GNU parallel.
pub fn about_placeholders(command: &CommandArgs) -> Option<String> {
    let text = command.words().join(" ".as_ref());
    let text = text.to_string_lossy();

    if command.has_whole_row() && text.contains("{}") {
        return Some(WHOLE_ROW.to_owned());
    }
    if text.contains("{%}") && command.has_placeholder(&"%".into()) {
        return Some(NO_SLOT.to_owned());
    }

    let mut others = ["{.}", "{/}", "{//}", "{/.}", "{#}"].into_iter();
    let literal =
        others.find(|other| text.contains(other) && !command.has_placeholder(&other.into()))?;
    Some(format!(
        "`{literal}` is passed as it is, because of -I or --lines"
    ))
}

/// Returns a warning if `command`, which runs without a shell, seems to have been written for a shell.
pub fn about_arguments(command: &CommandArgs) -> Option<String> {
    let (program, arguments) = command.words().split_first()?;
    let name = program.to_string_lossy();
    if exported_function(&name).is_some() {
        let name = escape(name.as_bytes());
        return Some(format!(
            "running the program `{name}`, not the exported function; for the function, write '{name} {{}}'"
        ));
    }

    let direct = Direct {
        command,
        program: Path::new(program).file_name()?.to_string_lossy().into(),
        arguments: arguments
            .iter()
            .map(|argument| argument.to_string_lossy().into())
            .collect(),
    };
    direct.script_without_input().or_else(|| {
        let mut positions = 0..direct.arguments.len();
        positions.find_map(|at| direct.about_argument(at))
    })
}

impl Direct<'_> {
    /// Returns a warning for a command such as `bash -c f {}`, whose script names none of the arguments after it.
    fn script_without_input(&self) -> Option<String> {
        let at = (0..self.arguments.len()).find(|at| self.is_script(*at))?;
        let (script, rest) = self.arguments[at..].split_first()?;

        let mut parameters = script
            .split('$')
            .skip(1)
            .map(|name| name.trim_start_matches(['{', '!']));
        let is_argument = |c: char| c.is_ascii_digit() || "@*".contains(c);
        let reads =
            parameters.any(|name| name.starts_with(is_argument) || name.starts_with("TASK_"));

        let is_given = rest.iter().any(|word| self.has_placeholder(word));
        if !is_given || reads || self.has_placeholder(script) {
            return None;
        }
        Some(
            "the script after -c may never see its input; leave out the shell and its -c, and write {} \
             where the input belongs".to_owned())
    }

    fn about_argument(&self, at: usize) -> Option<String> {
        let word = &self.arguments[at];
        let what = if self.program == "find" || self.is_script(at) {
            return None;
        } else if self.is_operator(at) {
            "an argument, not an operator"
        } else if self.has_shell_syntax(word) {
            "passed as it is"
        } else if self.is_several(word) {
            "a single argument"
        } else {
            return None;
        };

        // The program is the first word.
        let word = Part::Argument.describe(word.as_bytes(), at + 2, Destination::Stderr);
        Some(format!("{word} is {what}; {QUOTE_ALL}"))
    }

    /// Whether the argument at index `at` follows the `-c` of a shell.
    fn is_script(&self, at: usize) -> bool {
        let before = &self.arguments[..at];
        let is_option =
            |word: &String| word.starts_with('-') && !word.starts_with("--") && word.contains('c');
        let mut programs = before.iter().chain([&self.program]);
        before.last().is_some_and(is_option) && programs.any(|program| is_shell(program.as_bytes()))
    }

    fn is_operator(&self, at: usize) -> bool {
        let word = &self.arguments[at];
        let before = &self.arguments[..at];
        if before
            .last()
            .is_some_and(|option| SEPARATOR_OPTIONS.contains(&option.as_str()))
        {
            return false;
        }

        let is_filled = self.has_placeholder(word);
        // The first argument that is no option may be a pattern, as in `grep -c '>' {}`.
        let is_pattern = !is_filled && before.iter().all(|earlier| earlier.starts_with('-'));
        let redirects = word.trim_start_matches(['1', '2', '&']).starts_with('>');

        match &**word {
            ";" | "<" | "&" | "&&" | "||" | "2>&1" => true,
            _ if word.starts_with('<') => is_filled && !word.contains('>'),
            _ if word.ends_with(';') => is_filled && !word.contains(' '),
            _ => (redirects || word == "|") && !is_pattern,
        }
    }

    /// Whether `word` has quotes, escapes or substitutions that only make sense if a shell reads the word again.
    fn has_shell_syntax(&self, word: &str) -> bool {
        let substitutes = word.contains("$(") || word.contains('`');
        match word.as_bytes() {
            [first @ (b'"' | b'\''), .., last] => first == last,
            [b'\\', second, ..] => b"<>|;&'\"".contains(second),
            [b'`', ..] | [b'$', b'(' | b'{' | b'A'..=b'Z' | b'a'..=b'z', ..] => true,
            _ => substitutes && self.has_placeholder(word),
        }
    }

    fn is_several(&self, word: &str) -> bool {
        let Some((first, _)) = word.trim().split_once(' ') else {
            return false;
        };

        let is_option = first.starts_with('-') && !first.contains('=');
        // `echo`, `printf` and `ssh` get no warning about an argument with spaces, because they join their arguments
        // anyway. For `has_input`, only a placeholder that has no space in it counts: the space in `{first name}`
        // belongs to a field's name.
        let is_text = ["echo", "printf", "ssh"].contains(&&*self.program);
        let has_input = word.split(' ').any(|part| self.has_placeholder(part));
        !is_text && (is_option || has_input)
    }

    fn has_placeholder(&self, word: &str) -> bool {
        self.command.has_placeholder(&word.into())
    }
}
