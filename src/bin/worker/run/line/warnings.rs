//! Warnings for a command line that runs, but very probably not as the user means. `refusals` has the certain cases.
//!
//! No common right line may draw a warning, because that teaches users to ignore the others.

use crate::consume::CommandArgs;
use wq_base::escape;
use wq_job::record::work::Work;
use wq_sender::{CombinedList, ValueSource};
use wq_slots::{exported_function, functions_in};
use wq_template::unquoted_text;

const NO_SLOT: &str =
    "with -I %, `{%}` is the input in braces, not the slot; write {} for the input instead";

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

/// Returns a warning if the command or one of its functions has a `~` before a placeholder.
pub fn about_home(work: &Work, command: &CommandArgs) -> Option<String> {
    let line = work.command.join(" ".as_ref());
    let bodies = functions_in(line.clone())
        .into_values()
        .map(|(_, body)| body);
    let text = bodies.chain([line]).collect::<Vec<_>>().join(" ".as_ref());

    // Collect the command's unquoted text, because a shell would not expand a quoted `~` either. If the command runs
    // without a shell, keep each argument only up to its first space, because the rest must have been quoted.
    let words = if work.runs_in_shell() {
        unquoted_text(&text.to_string_lossy())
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

/// Returns a warning if `-I` or `--lines` makes a placeholder in `command` behave unlike in GNU parallel.
pub fn about_placeholders(command: &CommandArgs) -> Option<String> {
    let text = command.words().join(" ".as_ref());
    let text = text.to_string_lossy();

    if text.contains("{%}") && command.has_placeholder(&"%".into()) {
        return Some(NO_SLOT.to_owned());
    }

    // Beside a literal `{}`, the others are meant for the same program, as in `-I @@ fd . @@ -x mv {} {.}`.
    if text.contains("{}") {
        return None;
    }

    let mut others = ["{.}", "{/}", "{//}", "{/.}", "{#}"].into_iter();
    let literal =
        others.find(|other| text.contains(other) && !command.has_placeholder(&other.into()))?;
    Some(format!(
        "`{literal}` is passed as it is, because of -I or --lines"
    ))
}

/// Returns a warning if `command`, which runs without a shell, has a program with the name of an exported function.
pub fn about_function(command: &CommandArgs) -> Option<String> {
    let name = command.words().first()?.to_string_lossy();
    exported_function(&name)?;

    let name = escape(name.as_bytes());
    Some(format!(
        "running the program `{name}`, not the exported function; for the function, write '{name} {{}}'"
    ))
}
