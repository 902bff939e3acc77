//! The help of `worker run`, which has its own descriptions for the options that it shares with other commands.

use clap::builder::Styles;
use clap::{Arg, Command};

/// The layout of the help of `worker run`: headings, each followed by its options. `*` marks the options that `-h`
/// shows too, not just `--help`. Indented lines below an option replace its help text: the first is the summary, and
/// each further line is a paragraph for `--help`.
const OPTIONS: &str = include_str!("help.txt");

const TEMPLATE: &str = "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}";

const EXAMPLES: &str = "  worker run gzip -kf ::: *.log
  find . -name '*.wav' | worker run -j 4 'flac -c {} > {.}.flac'
  worker run --resume -q csv ./import {} ::: *.csv >> log   # start or continue";

const PLACEHOLDERS: &str =
    "  {} the input    {.} without extension    {/} file name    {//} directory
  {/.} file name without extension         {#} the input's position in the list
  {%} number of the slot, from 1 to -j     {1} {2} columns, or values of lists";

/// Arranges the options of `run` under headings, and hides the options that [`OPTIONS`] does not list.
pub fn describe(run: Command) -> Command {
    let style = *Styles::default().get_header();
    let opening = format!(
        "{style}Examples:{style:#}\n{EXAMPLES}\n\n{style}Placeholders:{style:#}\n{PLACEHOLDERS}"
    );
    let run = run.help_template(TEMPLATE).before_help(opening);

    let mut run = run.mut_args(|arg| {
        let is_option = !arg.is_positional();
        arg.hide(is_option).help_heading(None)
    });
    for (position, entry) in entries().iter().enumerate() {
        let is_this = |arg: &&Arg| arg.get_long() == Some(entry.name);
        let id = run.get_arguments().find(is_this).map(Arg::get_id).cloned();
        if let Some(id) = id {
            // `mut_arg` moves the option to the end of clap's list, so the headings also appear in the order of
            // `entries()`.
            run = run.mut_arg(id, |arg| entry.apply(arg).display_order(position));
        }
    }

    run
}

struct Entry {
    name: &'static str,
    heading: &'static str,
    is_common: bool,
    paragraphs: Vec<&'static str>,
}

impl Entry {
    fn apply(&self, arg: Arg) -> Arg {
        let arg = arg.hide(false).hide_short_help(!self.is_common);
        let arg = arg.help_heading(self.heading);

        match self.paragraphs.first() {
            Some(summary) => arg
                .help(*summary)
                .long_help(self.paragraphs.join("\n\n"))
                .hide_default_value(summary.contains("[default: "))
                .hide_possible_values(self.name == "on-failure"),
            None => arg,
        }
    }
}

fn entries() -> Vec<Entry> {
    let mut entries = Vec::<Entry>::new();
    let mut heading = "";

    for line in OPTIONS.lines() {
        match (line.split_once(' '), entries.last_mut()) {
            (Some((mark @ ("*" | "-"), name)), _) => entries.push(Entry {
                name,
                heading,
                is_common: mark == "*",
                paragraphs: Vec::new(),
            }),
            (Some(("", text)), Some(entry)) => entry.paragraphs.push(text.trim_start()),
            _ => heading = line.trim_end_matches(':'),
        }
    }

    entries
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunArgs;
    use clap::Args as _;

    /// The options that the help omits, because they change nothing in a run.
    const UNLISTED: &str = "no-run-if-empty bar until-done fail history generate generate-to";

    #[test]
    fn each_option_that_applies_is_listed_once() {
        let run = RunArgs::augment_args(Command::new("run"));
        let options = run.get_arguments();
        let mut accepted: Vec<_> = options.filter_map(Arg::get_long).collect();
        accepted.retain(|name| !name.starts_with("internal-"));
        let listed = entries().into_iter().map(|entry| entry.name);
        let mut declared: Vec<_> = listed.chain(UNLISTED.split(' ')).collect();
        accepted.sort_unstable();
        declared.sort_unstable();
        assert_eq!(accepted, declared);
    }
}
