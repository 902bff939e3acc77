//! GNU parallel's spellings of options, and the short options that mean something else there.

use super::advice;
use clap::Arg;
use std::ffi::{OsStr, OsString};
use std::num::NonZeroU32;
use wq_base::positive;
use wq_consumer::concurrency;
use wq_options::GivenOption;
use wq_options::name::{Name, is_one_of};
use wq_slots::{exported_function, find_program};
use wq_ssh::parse_workdir;

/// The number of commands that run at once with `-j 0`. In GNU parallel, `-j 0` means as many as possible, which is
/// about this number under the usual limit on open files.
const MANY_SLOTS: &str = "250";

pub const QUOTE_TIP: &str = "-q names the job, but a program's name follows it; if you meant parallel's --quote, \
    leave -q out, or else choose another name";

pub const UNGROUP_TIP: &str =
    "-u takes the URL of the broker, such as amqp://HOST, and is not parallel's --ungroup";

pub const WORKDIR_WARNING: &str = "unlike in GNU parallel, --workdir only places the scratch directories, so commands do \
    not see the files in that directory; name those files by absolute paths, or send them with --basefile";

/// GNU parallel's value of `--workdir` for a temporary directory, which `--transfer` always gives.
pub const TEMPORARY_DIRECTORY: &str = "...";

/// Adds GNU parallel's aliases and accepted values to `arg`, an option that is borrowed from `worker` or `new_task`.
pub fn extended(arg: Arg) -> Arg {
    let slots = |text: &str| concurrency(if text == "0" { MANY_SLOTS } else { text });
    let directory = |text: &str| match text {
        TEMPORARY_DIRECTORY => Ok(text.into()),
        _ => parse_workdir(text),
    };

    match arg.get_long().unwrap_or_default() {
        "concurrency" => arg
            .short_alias('P')
            .aliases(["jobs", "max-procs"])
            .value_parser(slots),
        "group" => arg
            .short_alias('N')
            .aliases(["max-args", "max-replace-args"])
            .value_parser(group_size),
        "colsep" => arg.short_alias('C').alias("col-sep"),
        "workdir" => arg.alias("work-dir").value_parser(directory),
        "basefile" => arg.alias("bf"),
        // Let the value of `-u` (`--url`) start with a hyphen. A GNU parallel user may write `-u -j 4` and mean
        // `--ungroup`. Taking `-j` as the URL avoids clap's error, so that our own error can explain the difference.
        "url" => arg.allow_hyphen_values(true),
        _ => arg,
    }
}

fn group_size(text: &str) -> Result<NonZeroU32, String> {
    if text == "0" {
        let tip = advice::tip("-N0").unwrap_or_default();
        return Err(format!("-n must be at least 1; {tip}"));
    }
    positive(text)
}

/// Rewrites the option values that only [`extended`] accepts, and removes the options that change nothing.
pub fn normalized(mut options: Vec<GivenOption>) -> Vec<GivenOption> {
    if Name::Spread.is_in(&options) && !Name::Xargs.is_in(&options) {
        options.push(Name::Xargs.flag());
    }

    let has_stdin = Name::Stdin.is_in(&options);
    let has_colsep = Name::Colsep.is_in(&options);
    let has_single_inputs =
        Name::Group.value(&options).is_some_and(|size| size == "1") && !has_stdin;
    options.retain(|option| {
        let is_single =
            has_single_inputs && is_one_of(option, &[Name::Group, Name::Xargs, Name::Spread]);
        let is_default = Name::Replace.matches(option) && option.value() == "{}" && has_colsep;
        !is_single && !is_default
    });

    for option in &mut options {
        if Name::Concurrency.matches(option) && option.value() == "0" {
            *option = Name::Concurrency.with_value(MANY_SLOTS);
        }
    }

    with_own_transfer_options(options)
}

/// Replaces `--trc`, `--return` and `--cleanup`. GNU parallel makes every output again, so they imply `--force`.
fn with_own_transfer_options(given: Vec<GivenOption>) -> Vec<GivenOption> {
    let has_trc = Name::Trc.is_in(&given);
    let has_output = has_trc || Name::Return.is_in(&given);
    let implies_transfer = has_trc || Name::Transferfile.is_in(&given);
    let transfers = implies_transfer || Name::Transfer.is_in(&given);

    let mut options = Vec::new();
    for option in given {
        let is_default_directory =
            transfers && Name::Workdir.matches(&option) && option.value() == TEMPORARY_DIRECTORY;
        if is_one_of(&option, &[Name::Trc, Name::Return]) {
            options.push(Name::Output.with_value(option.value()));
        } else if !Name::Cleanup.matches(&option) && !is_default_directory {
            options.push(option);
        }
    }

    for (flag, is_implied) in [
        (Name::Transfer, implies_transfer),
        (Name::Force, has_output),
    ] {
        if is_implied && !flag.is_in(&options) {
            options.push(flag.flag());
        }
    }
    options
}

/// Whether the job name that `-q` gives in `options` is the name of a program other than `own`, the program that the
/// job runs. This suggests that the user meant GNU parallel's flag `-q`, which has no value, and that our `-q` has
/// swallowed the command's first word.
pub fn names_program(options: &[GivenOption], own: &OsStr) -> bool {
    Name::Queue
        .value(options)
        .is_some_and(|name| name != own && is_program(name))
}

/// Whether `--url` has a value without a colon, which cannot be meant as a URL.
pub fn lacks_url(options: &[GivenOption]) -> bool {
    Name::Url.value(options).is_some_and(is_no_url)
}

/// Returns advice for the unknown `option`. If `-q` or `-u` in `arguments` has taken the program's name as its value,
/// the advice says so, because `option` was then meant for that program.
pub fn tip(option: &str, arguments: &[OsString]) -> Option<&'static str> {
    let mut pairs = arguments.windows(2).take_while(|pair| pair[0] != option);
    let taken = pairs.find_map(|pair| match pair[0].to_str()? {
        "-q" if is_program(&pair[1]) => Some(QUOTE_TIP),
        "-u" if is_no_url(&pair[1]) => Some(UNGROUP_TIP),
        _ => None,
    });
    advice::tip(option).or(taken)
}

pub fn is_program(name: &OsStr) -> bool {
    find_program(name).is_ok() || exported_function(&name.to_string_lossy()).is_some()
}

fn is_no_url(value: &OsStr) -> bool {
    !value.as_encoded_bytes().contains(&b':')
}
