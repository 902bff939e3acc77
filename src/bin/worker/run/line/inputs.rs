//! Separates the command from its input lists, and builds the `new_task` arguments that send the inputs.

use super::name::Name;
use super::request::{RunRequest, is_separator};
use super::scope::{Scope, within};
use std::ffi::OsString;
use work_queue::cli::{GivenOption, parse_options};
use work_queue::new_task::{CombinedList, Link, NewTaskArgs, ValueSource};

/// Returns the command of `request`, and the lists of `-a`, `:::` and `::::` in GNU parallel's order.
pub fn split(request: &RunRequest) -> Result<(&[OsString], Vec<CombinedList>), String> {
    let mut parts = request.words.split(|word| is_separator(word));
    let command = parts.next().unwrap_or_default();

    let link_for = |is_paired| match (request.list.is_linked, is_paired) {
        (true, _) => Link::Longest,
        (false, true) => Link::Shortest,
        (false, false) => Link::Product,
    };
    let files = request.list.files.iter().cloned().map(ValueSource::File);
    let mut lists: Vec<_> = files.map(|source| (source, link_for(false))).collect();

    let separators = request.words.iter().filter(|word| is_separator(word));
    for (separator, words) in separators.zip(parts) {
        let separator = separator.to_string_lossy();
        let link = link_for(separator.ends_with('+'));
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

/// Builds the `new_task` arguments that send the inputs, without the broker and the queue. Returns `None` if a `:::`
/// has no word after it, so that there are no inputs.
pub fn sender(
    given: &[GivenOption],
    lists: &[CombinedList],
) -> Result<Option<NewTaskArgs>, String> {
    let mut options = within(given, &[Scope::List]);
    let file_option = [Name::File, Name::Csv]
        .into_iter()
        .find(|name| name.is_in(given));
    let is_empty =
        |list: &CombinedList| matches!(&list.source, ValueSource::Words(words) if words.is_empty());

    match (lists, file_option) {
        ([], Some(_)) => {}
        (_, Some(file_option)) => {
            return Err(format!(
                "the inputs come from `:::`, `::::` and -a, or from --{}, not both",
                file_option.as_str()
            ));
        }
        _ if lists.iter().any(is_empty) => return Ok(None),
        (_, None) => options.push(list_option(lists)),
    }

    let mut args: NewTaskArgs = parse_options(&options, &[])?;
    args.send_for_job(lists);
    Ok(Some(args))
}

/// Returns the option of `new_task` for this kind of `lists`. Its parser needs that option to check the user's other
/// options: `-0` and `-n` require a list, and the `--csv-…` options conflict with any list but `--csv`.
fn list_option(lists: &[CombinedList]) -> GivenOption {
    match lists {
        [only] => match &only.source {
            ValueSource::Words(_) => GivenOption::with_value("each", ""),
            ValueSource::File(path) => Name::File.with_value(path),
        },
        // Without a list, the inputs come from stdin. Several lists take the place of this file.
        _ => Name::File.with_value("-"),
    }
}
