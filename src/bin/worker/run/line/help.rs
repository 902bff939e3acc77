//! The help of `worker run`, which has its own descriptions for the options that it shares with other commands.

use clap::builder::Styles;
use clap::{Arg, Command};

/// The layout of the help of `worker run`: headings, each followed by its options. `- NAME` is an option that only
/// `--help` shows, and `* NAME: TEXT` is an option that `-h` shows too, with TEXT. Indented lines below an option replace
/// its text in `--help`, and each line is a paragraph.
const OPTIONS: &str = include_str!("help.txt");

const TEMPLATE: &str =
    "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";

const EXAMPLES: &str = "  worker run gzip -kf ::: *.log
  find . -name '*.wav' | worker run -j 4 'flac -c {} > {.}.flac'
  worker run --output small/{/} convert {} -resize 800 {out} ::: *.jpg
  worker run -S node1,node2 --transfer --output {}.gz gzip ::: *.log
  worker run --resume -q sales ./import {} ::: *.csv >> log  # start or continue";

const PLACEHOLDERS: &str =
    "  {} the input    {.} without extension    {/} file name    {//} directory
  {/.} file name without extension         {#} the input's position in the list
  {%} number of the slot, from 1 to -j     {1} {2} columns, or values of lists";

/// Arranges the options of `run` under headings, and hides the options that [`OPTIONS`] does not list.
pub fn describe(run: Command) -> Command {
    let style = *Styles::default().get_header();
    let examples = format!("{style}Examples:{style:#}\n{EXAMPLES}");
    let placeholders = format!("{style}Placeholders:{style:#}\n{PLACEHOLDERS}");

    // `-h` ends with the examples, where they stay on the screen. `--help` is read from the top, and opens with them.
    let run = run
        .help_template(TEMPLATE)
        .after_help(format!("{placeholders}\n\n{examples}"))
        .before_long_help(format!("{examples}\n\n{placeholders}"))
        .after_long_help("");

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
    /// The option's text in `-h`, or `None` if only `--help` shows the option.
    short_text: Option<&'static str>,
    paragraphs: Vec<&'static str>,
}

impl Entry {
    fn apply(&self, arg: Arg) -> Arg {
        let mut arg = arg.hide(false).help_heading(self.heading);

        if let Some(summary) = self.paragraphs.first() {
            arg = arg
                .help(*summary)
                .long_help(self.paragraphs.join("\n\n"))
                .hide_default_value(summary.contains("[default: "))
                .hide_possible_values(self.name == "on-failure");
        }

        let Some(short_text) = self.short_text else {
            return arg.hide_short_help(true);
        };
        let long_text = arg.get_long_help().or(arg.get_help()).cloned();
        arg.hide_short_help(false)
            .help(short_text)
            .long_help(long_text.unwrap_or_default())
    }
}

fn entries() -> Vec<Entry> {
    let mut entries = Vec::<Entry>::new();
    let mut heading = "";

    for line in OPTIONS.lines() {
        match (line.split_once(' '), entries.last_mut()) {
            (Some(("*" | "-", option)), _) => {
                let (name, short_text) = option.split_once(": ").unzip();
                entries.push(Entry {
                    name: name.unwrap_or(option),
                    heading,
                    short_text,
                    paragraphs: Vec::new(),
                });
            }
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
    const UNLISTED: &str = "no-run-if-empty will-cite until-done fail history generate generate-to";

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
