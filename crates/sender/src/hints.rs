//! Warnings for command lines that probably do not mean what they say.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use wq_base::escape;

/// Returns a warning if the `directory` of `--output-dir` seems to contain a placeholder.
pub fn for_output_dir(directory: &Path) -> Option<&'static str> {
    let name = directory.to_string_lossy();
    let (_, after_brace) = name.split_once('{')?;
    if !after_brace.contains('}') {
        return None;
    }

    Some(
        "--output-dir takes no placeholders, so all results go to a directory with exactly that \
         name; the files are named by task number, \
         and --joblog shows which task has which number",
    )
}

/// Returns a warning if the `words` of a single task suggest that the user meant something else, such as a list.
pub(crate) fn for_message(words: &[OsString]) -> Option<String> {
    const STDIN_HINT: &str =
        "--file - reads stdin (one task per line), and so does --body-file - (one task)";
    let is_file = |word: &OsString| Path::new(word).is_file();
    let has_typographic_dash = |word: &&OsString| {
        word.to_string_lossy()
            .starts_with(['\u{2013}', '\u{2014}', '\u{2212}'])
    };

    match words {
        [dash] if dash == "-" => Some(format!("sending `-` as it is; {STDIN_HINT}")),
        [_, _, ..] if words.iter().all(is_file) => Some(format!(
            "sending the names of {} files as one task; --each sends one task per file",
            words.len()
        )),
        _ => words.iter().find(has_typographic_dash).map(|word| {
            let word = escape(word.as_bytes());
            format!(
                "`{word}` begins with a typographic dash, not a hyphen, so it is sent \
                     as part of the task, not read as an option"
            )
        }),
    }
}
