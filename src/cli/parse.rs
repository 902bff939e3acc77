//! Parses the command line, and improves clap's error messages.

use super::arguments::secrets;
use super::definition::{CommandLine, command, command_for_help};
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgMatches, Command, Error};
use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Write as _};
use std::process;
use wq_base::command_text::{Destination, Part};
use wq_base::output::fit_to_terminal;
use wq_base::{escape, redact, stdio};
use wq_options::{GivenOption, is_given};

/// The hyphen, and the dashes that web pages replace it with.
const DASHES: [char; 4] = ['-', '\u{2013}', '\u{2014}', '\u{2212}'];

/// Options that other AMQP clients have, and what to do instead.
const ROUTING_OPTIONS: [&str; 2] = ["--exchange", "--routing-key"];
const ROUTING_TIP: &str = "name a queue with -q, and bind it with RabbitMQ's own tools; commands then get \
    TASK_ROUTING_KEY. See \"An application's queue\" in the manual (docs/reference/application-queue.md)";

/// Returns the parsed options, and a note if an option is probably a mistake. Exits the process after
/// printing help or a usage error.
pub(super) fn parse<P: CommandLine>(arguments: &[OsString]) -> (P, Option<String>) {
    let mut command = command::<P>();
    let try_parse = |words: &[OsString]| read::<P>(&mut command, words).map(|(parsed, _)| parsed);
    let (arguments, ambiguity) = match P::disambiguate(arguments, try_parse) {
        Ok(words) => (words, None),
        Err(text) => (arguments.to_vec(), Some(text)),
    };

    match read_and_check::<P>(&mut command, &arguments, ambiguity) {
        Ok((parsed, matches)) => (parsed, month_note(&matches, &command)),
        Err(error) => exit_with_help_or_error::<P>(error, &command, &arguments),
    }
}

/// Parses `arguments`, and fails with the first of these mistakes: the `ambiguity` that `disambiguate` has found,
/// clap's own error, or a mistake that clap's declarations cannot detect.
fn read_and_check<P: CommandLine>(
    command: &mut Command,
    arguments: &[OsString],
    ambiguity: Option<String>,
) -> Result<(P, ArgMatches), Error> {
    let clap_result = read::<P>(command, arguments);
    if let Some(text) = ambiguity {
        return Err(usage_error(text, command));
    }
    let (parsed, matches) = clap_result?;

    let mistake = misplaced_option(&matches, command).or_else(|| parsed.mistake());
    if let Some(text) = mistake {
        return Err(usage_error(text, command));
    }
    Ok((parsed, matches))
}

fn usage_error(text: String, command: &Command) -> Error {
    Error::raw(ErrorKind::ValueValidation, text + "\n").with_cmd(command)
}

/// Prints the help if `error` is a request for help, and otherwise the clarified error. Then exits.
fn exit_with_help_or_error<P: CommandLine>(
    error: Error,
    command: &Command,
    arguments: &[OsString],
) -> ! {
    if error.kind() == ErrorKind::DisplayHelp {
        // Parse again with the command that is laid out for help. clap returns the help text as an error.
        let help = command_for_help::<P>(arguments).try_get_matches_from(arguments);
        exit_with(&help.err().unwrap_or(error), arguments);
    }

    let mut error = clarified::<P>(error, command, arguments);
    if runs_commands(command) {
        name_words_by_position(&mut error, arguments);
    }
    exit_with(&error, arguments)
}

fn runs_commands(command: &Command) -> bool {
    command.get_positionals().any(Arg::is_last_set)
}

/// Replaces the word that `error` is about by its position among the `arguments`, if the word may not be quoted. It may
/// be the user's command, if `--` is missing before it, or if an option has taken it for its value, as in `-j $UNSET`.
fn name_words_by_position(error: &mut Error, arguments: &[OsString]) {
    let context = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    let Some(word) = context_text(error, context).filter(|word| !may_quote(word)) else {
        return;
    };

    let has_word = |argument: &OsString| argument.to_string_lossy().contains(word);
    let stand_in = match arguments.iter().position(has_word) {
        Some(position) => format!("<argument {position}>"),
        None => "<argument>".to_owned(),
    };
    error.insert(context, ContextValue::String(stand_in));
}

/// Whether a usage error may quote `word`, which may be the first word of the user's command.
fn may_quote(word: &str) -> bool {
    Part::Program.may_quote(word.as_bytes(), Destination::Stderr)
}

/// Prints the error and exits. A usage error may quote the arguments, so passwords are redacted and control
/// characters are escaped. On a terminal, its lines break between words.
fn exit_with(error: &Error, arguments: &[OsString]) -> ! {
    let text = error.render().to_string();
    let is_plain = text.lines().all(|line| escape(line.as_bytes()) == line);
    let secrets = secrets(arguments);

    // clap's own printing would not wait for a non-blocking stream.
    if error.use_stderr()
        && (!is_plain || !secrets.is_empty() || stdio::is_nonblocking(io::stderr()))
    {
        let text = redact(text, &secrets);
        let lines = text.lines().map(|line| escape(line.as_bytes()));
        let _ = stdio::stderr().write_all(fit_lines(lines).as_bytes());
        process::exit(error.exit_code());
    }
    if error.use_stderr() && io::stderr().is_terminal() {
        // As in clap's own printing, anstream removes the colours where they are not wanted.
        let coloured = error.render().ansi().to_string();
        let lines = coloured.lines().map(str::to_owned);
        let _ = anstream::stderr().write_all(fit_lines(lines).as_bytes());
        process::exit(error.exit_code());
    }
    if !error.use_stderr() && stdio::is_nonblocking(io::stdout()) {
        let _ = stdio::stdout().write_all(text.as_bytes());
        process::exit(error.exit_code());
    }
    error.exit()
}

fn fit_lines(lines: impl Iterator<Item = String>) -> String {
    lines.map(|line| fit_to_terminal(line) + "\n").collect()
}

fn read<P: CommandLine>(
    command: &mut Command,
    words: &[OsString],
) -> Result<(P, ArgMatches), Error> {
    let matches = command.try_get_matches_from_mut(words)?;
    let mut parsed = P::from_arg_matches(&matches)?;
    parsed.keep_options(|| GivenOption::all(&matches, command));
    Ok((parsed, matches))
}

/// Returns an error message if an option of the main command precedes a subcommand, which would ignore the option.
fn misplaced_option(matches: &ArgMatches, command: &Command) -> Option<String> {
    let subcommand = matches.subcommand_name()?;
    let mut local = command.get_arguments().filter(|arg| !arg.is_global_set());
    let option = local
        .find(|arg| is_given(matches, arg.get_id().as_str()))?
        .get_long()?;

    let name = command.get_name();
    Some(format!(
        "--{option} cannot be used before `{subcommand}`; see `{name} {subcommand} --help`"
    ))
}

/// Improves clap's usage `error`: removes the usage line, which would repeat all options, and replaces clap's advice
/// about an unexpected word.
fn clarified<P: CommandLine>(mut error: Error, command: &Command, arguments: &[OsString]) -> Error {
    error.insert(ContextKind::Usage, ContextValue::None);

    let invalid_option = context_text(&error, ContextKind::InvalidArg);
    if invalid_option.is_some_and(|option| ROUTING_OPTIONS.contains(&option)) {
        error.remove(ContextKind::SuggestedArg);
        return with_tip(error, Some(ROUTING_TIP.to_owned()));
    }

    // Only an error about an unexpected word gets other advice. `word_context` is where clap stores that word.
    let word_context = match error.kind() {
        ErrorKind::UnknownArgument if runs_commands(command) => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => return error,
    };

    let word = context_text(&error, word_context).map(str::to_owned);
    with_advice::<P>(error, word.as_deref(), command, arguments)
}

/// Replaces clap's advice in an `error` about the unexpected `word`.
fn with_advice<P: CommandLine>(
    mut error: Error,
    word: Option<&str>,
    command: &Command,
    arguments: &[OsString],
) -> Error {
    let subcommand = given_subcommand(command, arguments);

    // The program's own tip comes first, and also replaces the "similar option" that clap suggests.
    if let Some(tip) = word.and_then(|word| P::tip(word, subcommand.as_deref(), arguments)) {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedSubcommand);
        return with_tip(error, Some(tip));
    }

    if let Some(subcommand) = subcommand {
        // After `run`, the word may be an option of another program, so clap's "similar option" only helps with a typo.
        let is_typo = word.is_some_and(|word| is_typo_of_similar_option(word, &error));
        if subcommand == "run" && !is_typo {
            error.remove(ContextKind::SuggestedArg);
        }
        return with_tip(error, None);
    }

    let stray_word = word.filter(|word| !word.starts_with(DASHES));
    with_tip(error, stray_word.map(|word| stray_word_tip(command, word)))
}

/// Whether `word` is a typo of the "similar option" that clap suggests in `error`.
fn is_typo_of_similar_option(word: &str, error: &Error) -> bool {
    context_text(error, ContextKind::SuggestedArg).is_some_and(|option| is_typo_of(word, option))
}

fn context_text(error: &Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text),
        _ => None,
    }
}

/// Returns the subcommand in `arguments`, even if they have errors.
fn given_subcommand(command: &Command, arguments: &[OsString]) -> Option<String> {
    let lenient = command.clone().ignore_errors(true);
    let matches = lenient.try_get_matches_from(arguments).ok()?;
    matches.subcommand_name().map(str::to_owned)
}

fn is_typo_of(word: &str, option: &str) -> bool {
    option.starts_with(word) || strsim::osa_distance(word, option) == 1
}

/// Replaces or removes clap's own tip, which is to put `--` before the unknown word. Following that tip would make the
/// worker run a mistyped option as its command.
fn with_tip(mut error: Error, tip: Option<String>) -> Error {
    let tip = tip.map_or(ContextValue::None, |text| {
        ContextValue::StyledStrs(vec![StyledStr::from(text)])
    });
    error.insert(ContextKind::Suggested, tip);
    error
}

/// The tip for a word that is neither an option nor a subcommand.
fn stray_word_tip(command: &Command, word: &str) -> String {
    let name = command.get_name();
    match similar_subcommand(command, word) {
        Some(similar) => format!("did you mean `{name} {similar}`?"),
        None if may_quote(word) => {
            format!("put `--` before the command: {name} [OPTIONS] -- {word}")
        }
        None => format!("put `--` before the command: {name} [OPTIONS] -- COMMAND"),
    }
}

/// Returns the subcommand that is one typo away from `word`.
fn similar_subcommand<'a>(command: &'a Command, word: &str) -> Option<&'a str> {
    let mut names = command.get_subcommands().map(Command::get_name);
    names.find(|name| strsim::osa_distance(name, word) == 1)
}

/// Returns a note if a duration is given in months, as in `1M`, because other tools read that unit as minutes.
fn month_note(matches: &ArgMatches, command: &Command) -> Option<String> {
    let is_duration = |arg: &&Arg| arg.get_value_names().is_some_and(|names| names == ["DUR"]);
    let note = command.get_arguments().filter(is_duration).find_map(|arg| {
        let text = matches.get_raw(arg.get_id().as_str())?.next()?.to_str()?;
        text.strip_suffix('M')?.parse::<f64>().ok()?;
        let option = arg.get_long()?;
        Some(format!("--{option} {text} is a month; a minute is `1m`"))
    });

    note.or_else(|| {
        let (name, matches) = matches.subcommand()?;
        month_note(matches, command.find_subcommand(name)?)
    })
}
