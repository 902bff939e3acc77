//! Decides how the command is read: directly or by a shell, and with which placeholders.
//!
//! A command runs without a shell whenever it can, and `{1}` is a placeholder only where it has to be one; elsewhere it
//! stays plain text.

use super::advice::PERL_TIP;
use super::job_args::JobArgs;
use crate::consume::CommandArgs;
use std::ffi::OsString;
use std::path::Path;
use wq_job::record::work::Work;
use wq_options::name::{Name, is_one_of};
use wq_slots::{exported_function, find_program};

/// Commands that only a shell has.
const BUILTINS: &str = ". [[ ! case cd command declare eval exec exit export for if let read set source \
    time type ulimit umask until while";

const NO_PLACE: &str = "COMMAND has no placeholder, and the input cannot be appended to its end; write {} where the \
    input belongs";

/// Completes the `command` that the user typed: decides whether it needs a shell, and appends a placeholder if it has
/// none. `work` gets the words that record these decisions. `lists` is the number of input lists, such as two in
/// `::: a b ::: 1 2`. Fails with a usage error.
pub fn interpret(command: &mut CommandArgs, work: &mut Work, lists: usize) -> Result<(), String> {
    if wants_numbered_values(command, lists) {
        command.number_values(lists);
    }

    let uses_shell = work.command.is_empty() || needs_shell(command, work.has_hosts());
    if uses_shell {
        // A shell command line gets `{1}`, `{2}` and `{%}` in any case.
        command.number_values(lists);
        command.use_shell();
    }

    refuse_literal_placeholders(command)?;
    append_placeholder(work, command)?;

    record_placeholders(work, command);
    if uses_shell {
        work.options.push(Name::InternalShell.flag());
    }
    Ok(())
}

/// Whether `command` needs the placeholders `{1}`, `{2}` and `{%}`, because an input has several values or the
/// command seems to use them.
fn wants_numbered_values(command: &CommandArgs, lists: usize) -> bool {
    // Beside a placeholder that works, `{1}` may be meant literally.
    let has_several_values = command.has_columns() || command.lacks_positions();
    let needs_positions = has_several_values && command.missing_placeholder().is_some();
    lists > 1 || needs_positions || unfilled_placeholder(command).is_some()
}

/// Appends the placeholder that `command` lacks, if any. Fails if a shell would not take it as an argument.
fn append_placeholder(work: &mut Work, command: &mut CommandArgs) -> Result<(), String> {
    let Some(placeholder) = command.missing_placeholder() else {
        return Ok(());
    };
    work.command.push(placeholder.into());
    command.set_words(work.command.clone());

    let line = command.line().unwrap_or_default();
    if line.is_some_and(|line| !line.is_input() && !line.ends_with_argument()) {
        return Err(NO_PLACE.to_owned());
    }
    Ok(())
}

/// Writes the options for the job's record that say which placeholders `command` has.
fn record_placeholders(work: &mut Work, command: &CommandArgs) {
    if command.custom_placeholder().is_none() {
        Name::Replace.remove_from(&mut work.options);
    }

    if let (Some(lists), false) = (command.lists(), work.has(Name::InternalLists)) {
        work.options
            .push(Name::InternalLists.with_value(lists.to_string()));
    }
}

/// Replaces the job's command with `words`, and interprets them for the job's existing inputs. Returns the job's
/// options. Fails with a usage error.
pub fn replace_command(work: &mut Work, words: &[OsString]) -> Result<JobArgs, String> {
    let lists = Name::InternalLists.value(&work.options);
    let lists = lists.and_then(|count| count.to_str()?.parse().ok());

    let of_old_command = [
        Name::InternalShell,
        Name::InternalLists,
        Name::InternalFormat15,
        Name::InternalFormat16,
    ];
    work.options
        .retain(|option| !is_one_of(option, &of_old_command));
    work.command = words.to_vec();
    work.keeps_retries = false;

    let mut args = JobArgs::parse(work, &[])?;
    interpret(&mut args.worker.command, work, lists.unwrap_or(1))?;
    args.worker.mistake().map_or(Ok(args), Err)
}

/// Whether the command has one of GNU parallel's Perl expressions: `{= … =}`, or `{1= … =}` for one of several lists.
fn has_perl(command: &CommandArgs) -> bool {
    let text = command.words().join(" ".as_ref());
    let text = text.to_string_lossy();

    let is_position = |c: char| c.is_ascii_digit() && command.lists().is_some();
    let mut after_braces = text.split('{').skip(1);
    let opens = after_braces.any(|rest| rest.trim_start_matches(is_position).starts_with('='));
    opens && text.contains("=}") && command.has_placeholder(&"{}".into())
}

/// Returns advice if the command has text such as `{%}` that is meant as a placeholder but would not be filled in.
fn unfilled_placeholder(command: &CommandArgs) -> Option<&'static str> {
    let has_slot = |word: &OsString| word.to_string_lossy().contains("{%}");
    let lacks_slot = command.lists().is_none() && command.words().iter().any(has_slot);
    let is_doubtful = command.missing_placeholder().is_some() || lacks_slot;
    if !is_doubtful {
        return None;
    }

    command.hint()
}

fn needs_shell(command: &CommandArgs, has_hosts: bool) -> bool {
    let Some(program) = command.words().first() else {
        return false;
    };

    let name = program.to_string_lossy();
    let is_line =
        !Path::new(program).exists() && (is_line(&name) || command.has_placeholder(program));

    // With `-S`, `time` does not count as a shell builtin, because a host may have a program of that name.
    let is_builtin = BUILTINS
        .split(' ')
        .any(|builtin| builtin == name && !(has_hosts && builtin == "time"));
    let is_of_shell = is_builtin || exported_function(&name).is_some();

    is_line || has_operator(command) || (is_of_shell && find_program(program).is_err())
}

/// Whether `text`, the first word of a command, looks like a shell command line rather than the name of a program.
fn is_line(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    // An absolute path with a space may name a program even if it does not exist here, because the hosts of `-S` may
    // have it.
    let may_be_path = text.starts_with('/') && !text.contains(" -") && !Path::new(first).is_file();
    let is_assignment = text
        .split_once('=')
        .is_some_and(|(name, _)| !name.contains('/'));

    (first != text && !may_be_path)
        || is_assignment
        || text.contains(['|', '>', '<', ';', '&', '$'])
        || text.starts_with(['(', '{', '`', '~', '"', '\''])
}

/// Whether the command has a shell operator as a separate word after a placeholder, as in `gzip -c {} '>' {}.gz`. Words
/// before the first placeholder do not count, because they may be search patterns, as in `grep '>' {}`.
fn has_operator(command: &CommandArgs) -> bool {
    let Some((_, words)) = command.words().split_last() else {
        return false;
    };

    let pairs = words.windows(2);
    let pairs = pairs.skip_while(|pair| !command.has_placeholder(&pair[0]));
    // A word that follows an option is that option's value, as in `cut {} -d '|' -f 1`.
    let mut candidates = pairs.filter(|pair| !pair[0].as_encoded_bytes().starts_with(b"-"));
    let is_operator = |word: &OsString| {
        [">", ">>", "2>", "|", "&&"]
            .iter()
            .any(|operator| word == *operator)
    };
    candidates.any(|pair| is_operator(&pair[1]))
}

/// Fails if `command` has text that looks like a placeholder, but would be passed literally.
fn refuse_literal_placeholders(command: &CommandArgs) -> Result<(), String> {
    if has_perl(command) {
        return Err(PERL_TIP.to_owned());
    }
    match unfilled_placeholder(command) {
        Some(hint) => Err(hint.to_owned()),
        None => Ok(()),
    }
}
