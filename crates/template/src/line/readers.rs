//! Finds the placeholders whose value is parsed by another shell or names a program. Such a use can lead to a warning,
//! but this module never refuses a command.

use super::MARK;
use super::findings::{Findings, Word};
use super::hole::Reader;
use crate::shell::is_wrapper;

/// The letters of the options of ssh that take a value.
const SSH_OPTIONS: &[u8] = b"BbcDEeFIiJLlmOoPpQRSWw";

/// Records in `found` which placeholders of `command` are parsed by another shell or name the program. `has_script`
/// says whether the command passes a script with a placeholder to another shell.
pub(super) fn mark_readers(command: &[Word], has_script: bool, found: &mut Findings) {
    for word in words_parsed_again(command, has_script) {
        let reader = if is_placeholder_in_quotes(word) {
            Reader::ShellInQuotes
        } else {
            Reader::Shell
        };
        for index in &word.holes {
            found.holes[*index].reader = Some(reader);
        }
    }

    // A placeholder that is the whole first word names the program.
    let bare_program = command
        .first()
        .filter(|program| is_lone_placeholder(program));
    if let Some(index) = bare_program.and_then(|program| program.leading) {
        found.holes[index].reader = Some(Reader::Program);
    }
}

/// Returns the words of `command` that another shell parses: the remote command of ssh, or the words of a command that
/// passes a script.
fn words_parsed_again(command: &[Word], has_script: bool) -> Vec<&Word> {
    if let Some(remote_words) = remote_command(command) {
        // A placeholder that is the whole remote command of ssh is meant as code, so it needs no warning.
        if matches!(remote_words, [word] if is_lone_placeholder(word)) {
            return Vec::new();
        }
        return remote_words.iter().collect();
    }

    if !has_script {
        return Vec::new();
    }
    command
        .iter()
        .filter(|word| !is_lone_placeholder(word))
        .collect()
}

fn is_lone_placeholder(word: &Word) -> bool {
    word.text == [MARK]
}

/// Whether a shell that parses `word` again sees its first placeholder within quotes. That is assumed if an odd number
/// of single or double quotes precedes the placeholder.
fn is_placeholder_in_quotes(word: &Word) -> bool {
    let mut parts = word.text.split(|byte| *byte == MARK);
    let before = parts.next().unwrap_or_default();
    let is_open = |quote| memchr::memchr_iter(quote, before).count() % 2 == 1;
    is_open(b'\'') || is_open(b'"')
}

/// Returns the words that ssh joins into a line for the remote shell, or `None` if `command` does not run ssh.
fn remote_command(command: &[Word]) -> Option<&[Word]> {
    let is_ssh = |word: &Word| word.text == b"ssh" || word.text.ends_with(b"/ssh");
    let at = command.iter().position(is_ssh)?;
    if at > 0 && !is_wrapper(&command[0].text) {
        return None;
    }

    let (_host, rest) = after_options(&command[at + 1..]).split_first()?;
    Some(after_options(rest))
}

fn after_options(mut words: &[Word]) -> &[Word] {
    while let Some([b'-', letters @ ..]) = words.first().map(|word| &word.text[..]) {
        let valued = letters
            .iter()
            .position(|letter| SSH_OPTIONS.contains(letter));
        let takes_next = valued.is_some_and(|at| at + 1 == letters.len());
        words = words.get(1 + usize::from(takes_next)..).unwrap_or_default();
    }
    words
}
