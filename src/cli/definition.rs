//! The trait by which a binary describes its command line, and the clap commands that are built from it.

use super::common::Common;
use anstyle::Style;
use clap::{Arg, Args as _, Command, Parser};
use std::ffi::OsString;
use wq_options::GivenOption;

/// The options of the main command that the help of each subcommand repeats.
const REPEATED_OPTIONS: [&str; 4] = ["url", "queue", "job", "log_format"];

/// The command line of a binary.
pub trait CommandLine: Parser {
    /// The field names of the options that the short help (`-h`) shows, separated by spaces. These options should fit
    /// on one screen.
    const COMMON_OPTIONS: &str;

    /// The subcommands that only `--help` lists.
    const RARE_SUBCOMMANDS: &[&str] = &[];

    /// A few example command lines, indented, with which the short help ends, so that they stay on a small screen.
    const FIRST_EXAMPLES: &str;

    /// The long options that subcommands accept in addition to those of [`Common`].
    const GLOBAL_OPTIONS: &[&str] = &[];

    /// The subcommands whose help lists only their own options.
    const STANDALONE_SUBCOMMANDS: &[&str] = &[];

    /// Preformatted sections that follow the options in `--help` and in the manual page.
    const HELP: &'static str;

    /// Returns the options that both binaries share.
    fn common(&self) -> &Common;

    /// Adds descriptions to `command` for the help, the manual page and the completions. This function is not called
    /// for merely parsing the arguments.
    fn describe(command: Command) -> Command {
        command
    }

    /// Rewrites ambiguous `arguments` into the form that clap should parse, or fails with a usage
    /// error. An implementation can call `parse` to test how clap would read a list of arguments.
    fn disambiguate(
        arguments: &[OsString],
        _parse: impl FnMut(&[OsString]) -> Result<Self, clap::Error>,
    ) -> Result<Vec<OsString>, String> {
        Ok(arguments.to_vec())
    }

    /// Returns the message for a usage error that clap's declarations cannot detect, if there is such an error.
    fn mistake(&self) -> Option<String>;

    /// Returns advice on what to write instead of `word`, which clap did not expect among the `arguments`.
    fn tip(_word: &str, _subcommand: Option<&str>, _arguments: &[OsString]) -> Option<String> {
        None
    }

    /// Called after parsing, with a closure that lists the options that the user gave. An implementation can store the
    /// options in order to pass them on to another process.
    fn keep_options(&mut self, _options: impl FnOnce() -> Vec<GivenOption>) {}

    /// Whether this invocation starts child processes, and so must reap orphans if it is PID 1.
    fn runs_commands(&self) -> bool {
        false
    }
}

/// Builds the clap command for parsing and completions. Shared options may precede or follow a subcommand.
pub(super) fn command<P: CommandLine>() -> Command {
    let command = P::command();
    if !command.has_subcommands() {
        return command;
    }

    let common = Common::augment_args(Command::new("common"));
    let mut global: Vec<&str> = common.get_arguments().filter_map(Arg::get_long).collect();
    global.extend(P::GLOBAL_OPTIONS);

    command.mut_args(|arg| {
        let is_global = arg.get_long().is_some_and(|long| global.contains(&long));
        arg.global(is_global)
    })
}

/// Builds the clap command for printing help, in which `-h` and the help of subcommands leave out most options.
pub(super) fn command_for_help<P: CommandLine>(arguments: &[OsString]) -> Command {
    let is_long_help = arguments.iter().any(|word| word == "--help");
    // `-h` must fit on one screen, so only `--help` has headings between the options.
    let adjust_heading = |arg: Arg| {
        if is_long_help {
            arg
        } else {
            arg.help_heading(None)
        }
    };

    let command = with_help_texts::<P>(P::describe(command::<P>()))
        .mut_args(adjust_heading)
        .mut_args(hide_in_short_help_unless_common::<P>)
        .mut_subcommands(|subcommand| {
            let is_rare = P::RARE_SUBCOMMANDS.contains(&subcommand.get_name());
            subcommand.hide(is_rare && !is_long_help)
        });
    with_shared_options_in_subcommands::<P>(command, adjust_heading)
}

/// Adds what follows the options: the first examples for `-h`, and the long help text for `--help`.
fn with_help_texts<P: CommandLine>(command: Command) -> Command {
    let style = *command.get_styles().get_header();
    let examples = P::FIRST_EXAMPLES;

    command
        .after_help(format!("{style}Examples:{style:#}\n{examples}"))
        .after_long_help(with_styled_headings(P::HELP, style))
}

fn hide_in_short_help_unless_common<P: CommandLine>(arg: Arg) -> Arg {
    let is_common = P::COMMON_OPTIONS.split(' ').any(|id| id == arg.get_id());
    arg.hide_short_help(!is_common)
}

/// Gives each subcommand its own copies of the shared options, so that its help can abridge or hide them.
/// `adjust_heading` is applied to the options of the standalone subcommands.
fn with_shared_options_in_subcommands<P: CommandLine>(
    command: Command,
    adjust_heading: impl Fn(Arg) -> Arg,
) -> Command {
    let global = command.get_arguments().filter(|arg| arg.is_global_set());
    let inherited: Vec<Arg> = global.cloned().map(abridged).collect();
    let hint = format!(
        "For TLS and other shared options, see `{} --help`.",
        command.get_name()
    );

    command.mut_subcommands(|subcommand| {
        let missing = missing_from(&subcommand, &inherited);
        let lists_only_own_options = P::STANDALONE_SUBCOMMANDS.contains(&subcommand.get_name());
        if lists_only_own_options {
            let hidden = missing.into_iter().map(|arg| arg.hide(true));
            subcommand.mut_args(&adjust_heading).args(hidden)
        } else {
            subcommand.args(missing).after_help(&hint)
        }
    })
}

/// Returns copies of the `options` that `subcommand` does not define itself.
fn missing_from(subcommand: &Command, options: &[Arg]) -> Vec<Arg> {
    let is_defined = |option: &Arg| {
        subcommand
            .get_arguments()
            .any(|own| own.get_id() == option.get_id())
    };
    let missing = options.iter().filter(|option| !is_defined(option));
    missing.cloned().collect()
}

fn with_styled_headings(help: &str, style: Style) -> String {
    let lines = help.lines().map(|line| match line {
        heading if is_heading(heading) => format!("{style}{heading}{style:#}\n"),
        line => format!("{line}\n"),
    });
    lines.collect::<String>().trim_end().to_owned()
}

/// Adapts the global option `arg` for a subcommand's help: the options in `REPEATED_OPTIONS` get only their short
/// description, and all others are hidden.
fn abridged(arg: Arg) -> Arg {
    let is_repeated = REPEATED_OPTIONS.contains(&arg.get_id().as_str());
    arg.hide(!is_repeated)
        .hide_short_help(false)
        .long_help(None)
        .help_heading("Shared options")
}

/// Whether this line of [`CommandLine::HELP`] starts a section.
pub(super) fn is_heading(line: &str) -> bool {
    line.starts_with(|c: char| !c.is_whitespace())
}
