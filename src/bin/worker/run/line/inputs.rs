//! Separates the command from its input lists, and says how the sender reads them.

use super::job_args::JobArgs;
use super::request::RunRequest;
use std::ffi::OsString;
use wq_job::record::source::is_separator;
use wq_sender::{
    CombinedList, EmptyRecords, LineFormat, Link, ListConfig, ListSource, ValueSource,
};

/// Returns the command of `request`, and the lists of `-a`, `:::` and `::::` in GNU parallel's order.
pub fn split(request: &RunRequest) -> Result<(&[OsString], Vec<CombinedList>), String> {
    let mut parts = request.words.split(|word| is_separator(word));
    let command = parts.next().unwrap_or_default();

    // `--link` applies to all lists. Without it, only a separator that ends in `+` pairs a list with the one before.
    let (plain_link, paired_link) = if request.list.is_linked {
        (Link::Longest, Link::Longest)
    } else {
        (Link::Product, Link::Paired)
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

/// Returns how the inputs are read. `lists` are those of `-a`, `:::` and `::::`. Returns `None` if a `:::` has no word
/// after it, so that there are no inputs. Fails with a usage error.
pub fn list_config(args: &JobArgs, lists: Vec<CombinedList>) -> Result<Option<ListConfig>, String> {
    let format = line_format(args);
    let named_source = args
        .list
        .source(format.clone(), args.worker.command.field_names());
    if named_source.is_some() && !lists.is_empty() {
        let option = if args.list.csv.is_some() {
            "--csv"
        } else {
            "--file"
        };
        return Err(format!(
            "the inputs come from `:::`, `::::` and -a, or from {option}, not both"
        ));
    }
    if args.has_nul_list && args.list.csv.is_some() {
        return Err("--csv cannot be used with --null".to_owned());
    }

    let is_empty =
        |list: &CombinedList| matches!(&list.source, ValueSource::Words(words) if words.is_empty());
    // A list without words is an error if its partner has values, which shows only when the lists are loaded.
    let has_pairs = lists.iter().skip(1).any(|list| list.link == Link::Paired);
    let has_no_inputs = if has_pairs {
        lists.iter().all(is_empty)
    } else {
        lists.iter().any(is_empty)
    };
    if has_no_inputs {
        return Ok(None);
    }

    let lines = |path| ListSource::Lines {
        path,
        format: format.clone(),
    };
    let source = match &lists[..] {
        [] => named_source.unwrap_or_else(|| lines("-".into())),
        [only] => match &only.source {
            ValueSource::File(path) => lines(path.clone()),
            ValueSource::Words(words) => return Ok(Some(of_words(words.clone(), args))),
        },
        _ => ListSource::Combined { lists, format },
    };

    Ok(Some(ListConfig {
        source,
        group: args.stdin_group(),
        empty: args.list.empty_records(),
    }))
}

/// Returns how a list is split. Each line counts with `-0`, and in a group on stdin.
fn line_format(args: &JobArgs) -> LineFormat {
    if args.has_nul_list {
        return LineFormat::exact(b'\0');
    }
    if args.stdin_group().is_some() {
        return LineFormat::exact(b'\n');
    }
    LineFormat {
        separator: b'\n',
        blank: args.worker.command.blank_lines(),
    }
}

/// Makes `words` the inputs, even the empty words. They are read as NUL-terminated records, unless `-n` groups them
/// for stdin without `-0`, in which case they are read as lines.
fn of_words(mut words: Vec<OsString>, args: &JobArgs) -> ListConfig {
    let are_lines = args.stdin_group().is_some() && !args.has_nul_list;
    let separator = if are_lines { b'\n' } else { b'\0' };

    // One carriage return is dropped from the end of a line, so add a second one to keep the word intact.
    for word in &mut words {
        if are_lines && word.as_encoded_bytes().ends_with(b"\r") {
            word.push("\r");
        }
    }

    ListConfig {
        source: ListSource::Words { words, separator },
        group: args.stdin_group(),
        empty: EmptyRecords::Keep,
    }
}
