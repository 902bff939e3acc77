//! Detects shell scripts that would run a task's body as code, or would not receive it.

use crate::parse::Syntax;
use crate::path::file_name;
use memchr::memmem;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

const SHELLS: [&[u8]; 9] = [
    b"sh", b"bash", b"dash", b"zsh", b"ksh", b"mksh", b"ash", b"fish", b"busybox",
];

/// Programs that run a command given in their arguments.
const WRAPPERS: [&[u8]; 10] = [
    b"env", b"nice", b"ionice", b"nohup", b"setsid", b"stdbuf", b"sudo", b"doas", b"time",
    b"timeout",
];

/// A mistake in a shell's `-c` script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptMistake {
    /// The script contains a placeholder, so any sender could run arbitrary code.
    RunsTask,
    /// The task's body directly follows the script and so becomes `$0`, but the script reads `$1` or all its parameters.
    LacksName,
}

/// Checks a command line, from the program's name on, for a mistake in a shell's `-c` script.
pub fn script_mistake(words: &[OsString], syntax: &Syntax) -> Option<ScriptMistake> {
    let (name, arguments) = words.split_first()?;
    if is_one_of(name, &SHELLS) {
        return check_shell_arguments(arguments, syntax);
    }

    if !is_one_of(name, &WRAPPERS) {
        return None;
    }

    if has_task_in_split_string(arguments, syntax) {
        return Some(ScriptMistake::RunsTask);
    }
    shell_mistakes(arguments, syntax).next()
}

/// Whether the command `words` starts a shell with a placeholder in its script, which would run the task as code. The
/// shell may be started through any other program.
pub(super) fn runs_task_anywhere(words: &[OsString], syntax: &Syntax) -> bool {
    let env = words.iter().position(|word| is_one_of(word, &[b"env"]));
    env.is_some_and(|at| has_task_in_split_string(&words[at..], syntax))
        || shell_mistakes(words, syntax).any(|mistake| mistake == ScriptMistake::RunsTask)
}

/// Returns the index of the script, if the command `words` is a shell with `-c`, or a wrapper of such a shell.
pub fn inline_script(words: &[OsString]) -> Option<usize> {
    let shell = words.iter().position(|word| is_one_of(word, &SHELLS))?;
    if shell > 0 && !is_one_of(&words[0], &WRAPPERS) {
        return None;
    }

    let mut is_script_next = false;
    let mut at = shell + 1;
    while let Some(option) = words
        .get(at)
        .map(|word| word.as_bytes())
        .filter(|word| is_option(word))
    {
        // fish takes further code in the value of an option.
        if code_in_option(option, b"").is_some() {
            return None;
        }
        is_script_next |= announces_script(option);
        at += 1 + usize::from(takes_value(option));
    }
    (is_script_next && at < words.len()).then_some(at)
}

/// Whether `program` is a shell.
pub fn is_shell(program: &[u8]) -> bool {
    SHELLS.contains(&file_name(program))
}

pub(super) fn is_wrapper(program: &[u8]) -> bool {
    WRAPPERS.contains(&file_name(program))
}

/// Returns the mistakes in the scripts of all shells among `words`.
fn shell_mistakes(words: &[OsString], syntax: &Syntax) -> impl Iterator<Item = ScriptMistake> {
    let shells = (0..words.len()).filter(|at| is_one_of(&words[*at], &SHELLS));
    shells.filter_map(|at| check_shell_arguments(&words[at + 1..], syntax))
}

fn is_one_of(word: &OsString, names: &[&[u8]]) -> bool {
    names.contains(&file_name(word.as_bytes()))
}

/// Whether a placeholder is in the value of `env -S`, which is split into words and may hold a script.
fn has_task_in_split_string(arguments: &[OsString], syntax: &Syntax) -> bool {
    let mut before: &[u8] = b"";
    for word in arguments.iter().map(|word| word.as_bytes()) {
        let is_value = matches!(before, b"-S" | b"--split-string");
        let is_option = word.starts_with(b"-S") || word.starts_with(b"--split-string");
        if (is_value || is_option) && syntax.has_placeholder(word) {
            return true;
        }
        before = word;
    }
    false
}

/// Checks a shell's `arguments` for a mistake in its script. The script is the first argument after `-c` that is not an
/// option.
fn check_shell_arguments(arguments: &[OsString], syntax: &Syntax) -> Option<ScriptMistake> {
    let mut is_script_next = false;
    let mut words = arguments.iter().map(|word| word.as_bytes());

    while let Some(word) = words.next() {
        if is_option(word) {
            let value = if takes_value(word) {
                words.next().unwrap_or_default()
            } else {
                &[]
            };
            if code_in_option(word, value).is_some_and(|code| syntax.has_placeholder(code)) {
                return Some(ScriptMistake::RunsTask);
            }
            is_script_next |= announces_script(word);
            continue;
        }

        if is_script_next {
            let script_arguments: Vec<&[u8]> = words.collect();
            return check_script(word, &script_arguments, syntax);
        }

        // A word before `-c` names a script file, unless it is a shell's name, as in `busybox sh -c ...`.
        let is_script_file = !SHELLS.contains(&word);
        if is_script_file {
            return None;
        }
    }

    None
}

/// Whether `word` is an option of a shell, such as `-ec`, `+x` or `--login`.
fn is_option(word: &[u8]) -> bool {
    matches!(word, [b'-' | b'+', _, ..])
}

/// Whether `option` is a group of short options, such as `-ec` or `+x`, that includes `letter`.
fn has_letter(option: &[u8], letter: u8) -> bool {
    !option.starts_with(b"--") && option.contains(&letter)
}

/// Whether the word after a shell's `option` is its value, as in `-o pipefail`.
fn takes_value(option: &[u8]) -> bool {
    matches!(option, b"--rcfile" | b"--init-file")
        || b"oOC".iter().any(|letter| has_letter(option, *letter))
}

/// Whether a shell's `option` is `-c`, or the equivalent `--command` of fish.
fn announces_script(option: &[u8]) -> bool {
    option.starts_with(b"--command") || (option.starts_with(b"-") && has_letter(option, b'c'))
}

/// Returns the text that holds code, if `option` and its `value` are fish's `--command=SCRIPT` or `-C SCRIPT`.
fn code_in_option<'a>(option: &'a [u8], value: &'a [u8]) -> Option<&'a [u8]> {
    if option.starts_with(b"--command") {
        return option.strip_prefix(b"--");
    }
    has_letter(option, b'C').then_some(value)
}

/// Checks the `script` of `sh -c`, and the `arguments` that follow it.
fn check_script(script: &[u8], arguments: &[&[u8]], syntax: &Syntax) -> Option<ScriptMistake> {
    if syntax.has_placeholder(script) {
        return Some(ScriptMistake::RunsTask);
    }

    // The first word after the script becomes `$0`, so a placeholder there may have been meant as `$1`.
    let name = arguments.first().copied().unwrap_or_default();
    let lacks_name = syntax.has_placeholder(name) && is_off_by_one(script, arguments.len());
    lacks_name.then_some(ScriptMistake::LacksName)
}

/// Whether the `sh -c` `script` seems to assume that the `count` arguments after it start at `$1`. In fact the first
/// argument becomes `$0`, so the last parameter that the script reads would be unset.
fn is_off_by_one(script: &[u8], count: usize) -> bool {
    let uses = |parameter: &str| {
        let forms = [format!("${parameter}"), format!("${{{parameter}}}")];
        forms
            .iter()
            .any(|form| memmem::find(script, form.as_bytes()).is_some())
    };
    let uses_all =
        uses("@") || uses("*") || has_loop_over_parameters(&String::from_utf8_lossy(script));

    !uses("0") && (uses(&count.to_string()) || count == 1 && uses_all)
}

/// Whether `script` has `for NAME do`, with or without a semicolon.
pub(super) fn has_loop_over_parameters(script: &str) -> bool {
    let words = script.split(|c: char| c.is_whitespace() || ";&|(".contains(c));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    words
        .windows(3)
        .any(|loop_head| matches!(loop_head, ["for", _, "do"]))
}
