//! Separates the command from its lists, and writes the sender's command line.

use super::args::RunArgs;
use super::scope::{Scope, find, within};
use std::ffi::{OsStr, OsString};
use work_queue::cli::{GivenOption, parse_options};
use work_queue::new_task::{CombinedList, Link, NewTaskArgs, ValueSource};

/// A broker that blocks the sender for a while, as during a memory alarm, must not cut the list short.
const CONFIRM_TIMEOUT: &str = "1year";

pub fn is_separator(word: &OsStr) -> bool {
    [":::", ":::+", "::::", "::::+"]
        .iter()
        .any(|it| word == *it)
}

/// The command, and the lists of `-a`, `:::` and `::::` in parallel's order.
pub fn split(args: &RunArgs) -> Result<(&[OsString], Vec<CombinedList>), String> {
    let mut parts = args.words.split(|it| is_separator(it));
    let command = parts.next().unwrap_or_default();
    let link = |is_paired| match (args.link, is_paired) {
        (true, _) => Link::Longest,
        (false, true) => Link::Shortest,
        (false, false) => Link::Product,
    };
    let files = args.arg_file.iter().cloned().map(ValueSource::File);
    let mut lists: Vec<_> = files.map(|source| (source, link(false))).collect();
    for (separator, words) in args.words.iter().filter(|it| is_separator(it)).zip(parts) {
        let separator = separator.to_string_lossy();
        let link = link(separator.ends_with('+'));
        if !separator.starts_with("::::") {
            lists.push((ValueSource::Words(words.to_vec()), link));
        } else if words.is_empty() {
            return Err(format!("the name of a file must follow `{separator}`"));
        } else {
            let files = words.iter().map(|name| ValueSource::File(name.into()));
            lists.extend(files.map(|source| (source, link)));
        }
    }
    let lists = lists.into_iter();
    let lists = lists.map(|(source, link)| CombinedList { source, link });
    Ok((command, lists.collect()))
}

/// The sender's command line, without the broker and the queue. `None` if no word follows a `:::`.
pub fn sender(
    given: &[GivenOption],
    lists: &[CombinedList],
) -> Result<Option<NewTaskArgs>, String> {
    let mut options = within(given, &[Scope::List]);
    let file = find(given, "file").or(find(given, "csv"));
    let is_empty =
        |it: &CombinedList| matches!(&it.source, ValueSource::Words(it) if it.is_empty());
    match (lists, file) {
        ([], Some(_)) => {}
        (_, Some(file)) => {
            return Err(format!(
                "the inputs come from `:::`, `::::` and -a, or from --{}, not both",
                file.name
            ));
        }
        _ if lists.iter().any(is_empty) => return Ok(None),
        ([only], None) => match &only.source {
            ValueSource::Words(words) => add_words(words, &mut options),
            ValueSource::File(path) => options.push(GivenOption::with_value("file", path)),
        },
        _ => options.push(GivenOption::with_value("file", "-")),
    }
    options.push(GivenOption::flag("history"));
    options.push(GivenOption::with_value("confirm-timeout", CONFIRM_TIMEOUT));
    let mut args: NewTaskArgs = parse_options(&options, &[])?;
    if lists.len() > 1 {
        args.combined = lists.to_vec();
    }
    Ok(Some(args))
}

/// Words are taken as they are. Only a group needs them as lines.
fn add_words(words: &[OsString], options: &mut Vec<GivenOption>) {
    let are_lines = find(options, "group").is_some() && find(options, "null").is_none();
    options.retain(|option| !["null", "keep-empty"].contains(&&*option.name));
    options.push(GivenOption::flag("keep-empty"));
    options.extend((!are_lines).then(|| GivenOption::flag("null")));
    for word in words {
        let mut option = GivenOption::with_value("each", word);
        // The sender drops one carriage return from the end of a line.
        if are_lines && word.as_encoded_bytes().ends_with(b"\r") {
            option.word.push("\r");
        }
        options.push(option);
    }
}
