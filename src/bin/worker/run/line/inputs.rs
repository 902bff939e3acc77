//! Separates the command from its input lists, and builds the `new_task` arguments that send the inputs.

use super::request::RunRequest;
use std::ffi::OsString;
use work_queue::cli::parse_options;
use work_queue::new_task::NewTaskArgs;
use wq_job::record::source::is_separator;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_options::scope::{Scope, within};
use wq_sender::{CombinedList, Link, ValueSource};

/// Returns the command of `request`, and the lists of `-a`, `:::` and `::::` in GNU parallel's order.
pub fn split(request: &RunRequest) -> Result<(&[OsString], Vec<CombinedList>), String> {
    let mut parts = request.words.split(|word| is_separator(word));
    let command = parts.next().unwrap_or_default();

    // `--link` applies to all lists. Without it, only a separator that ends in `+` pairs a list with the one before.
    let (plain_link, paired_link) = if request.list.is_linked {
        (Link::Longest, Link::Longest)
    } else {
        (Link::Product, Link::Shortest)
    };

    // The files of `-a` come first.
    let mut lists = Vec::new();
    for file in &request.list.files {
        let source = ValueSource::File(file.clone());
        lists.push(CombinedList {
            source,
            link: plain_link,
        });
    }

    let separators = request.words.iter().filter(|word| is_separator(word));
    for (separator, words) in separators.zip(parts) {
        let separator = separator.to_string_lossy();
        let link = if separator.ends_with('+') {
            paired_link
        } else {
            plain_link
        };

        let are_file_names = separator.starts_with("::::");
        if are_file_names {
            if words.is_empty() {
                return Err(format!("the name of a file must follow `{separator}`"));
            }
            let files = words.iter().map(|name| ValueSource::File(name.into()));
            lists.extend(files.map(|source| CombinedList { source, link }));
        } else {
            let source = ValueSource::Words(words.to_vec());
            lists.push(CombinedList { source, link });
        }
    }

    Ok((command, lists))
}

/// Builds the `new_task` arguments that send the inputs, without the broker and the queue. Returns `None` if a `:::`
/// has no word after it, so that there are no inputs.
pub fn sender(
    given: &[GivenOption],
    lists: &[CombinedList],
) -> Result<Option<NewTaskArgs>, String> {
    let file_option = [Name::File, Name::Csv]
        .into_iter()
        .find(|name| name.is_in(given));
    if let (Some(option), [_, ..]) = (file_option, lists) {
        return Err(format!(
            "the inputs come from `:::`, `::::` and -a, or from --{}, not both",
            option.as_str()
        ));
    }

    let is_empty =
        |list: &CombinedList| matches!(&list.source, ValueSource::Words(words) if words.is_empty());
    if lists.iter().any(is_empty) {
        return Ok(None);
    }

    let mut options = within(given, &[Scope::List]);
    if file_option.is_none() {
        options.push(list_option(lists));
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
