//! What stands for a task in a command's arguments, as in GNU parallel; and scripts of shells that would run a task's body
//! as code, so that anyone who may send a task could run anything, or would not find it.

use memchr::{memchr_iter, memmem};
use std::borrow::Cow;
use std::ffi::{CStr, CString, OsString};
use std::os::unix::ffi::OsStrExt as _;

/// What is taken of a path.
type Part = for<'a> fn(&'a [u8]) -> &'a [u8];

/// What may stand between the braces, alone or behind a column's number.
const PARTS: [(&[u8], Part); 5] = [
    (b"", |path| path),
    (b".", without_extension),
    (b"/", file_name),
    (b"//", folder),
    (b"/.", |path| without_extension(file_name(path))),
];

#[derive(Clone, Copy)]
enum Placeholder {
    /// The body.
    Body(Part),
    /// A column of it, from 1.
    Column(usize, Part),
    /// The task's place in its list.
    Number,
}

/// What placeholders of a task stand for.
pub(super) struct Values<'a> {
    pub(super) body: &'a [u8],
    pub(super) number: Option<u64>,
    /// What stands between the body's columns, if it has any.
    pub(super) colsep: Option<&'a str>,
}

impl Values<'_> {
    /// A word with these in place of its placeholders.
    ///
    /// # Errors
    /// Why one of them cannot stand there.
    pub(super) fn put_into<'w>(&self, word: &'w CStr) -> Result<Cow<'w, CStr>, String> {
        let mut rest = word.to_bytes();
        let mut whole = Vec::new();
        while let Some((before, placeholder, behind)) = find(rest, self.colsep) {
            whole.extend_from_slice(before);
            whole.extend_from_slice(&self.value(placeholder)?);
            rest = behind;
        }
        if rest.len() == word.count_bytes() {
            return Ok(Cow::Borrowed(word));
        }
        whole.extend_from_slice(rest);
        let whole = CString::new(whole).map_err(|_| {
            "the body contains a NUL byte, so it cannot replace {} in an argument".to_owned()
        })?;
        Ok(Cow::Owned(whole))
    }

    fn value(&self, placeholder: Placeholder) -> Result<Cow<'_, [u8]>, String> {
        match placeholder {
            Placeholder::Body(part) => Ok(part(self.body).into()),
            Placeholder::Column(number, part) => {
                let column = column(self.body, self.colsep.unwrap_or_default(), number);
                let column = column.ok_or_else(|| format!("the task has no column {number}"))?;
                Ok(part(column).into())
            }
            Placeholder::Number => match self.number {
                Some(number) => Ok(number.to_string().into_bytes().into()),
                None => Err("the task does not say its number, for {#}".to_owned()),
            },
        }
    }
}

/// Whether something of a task stands in a word; there are columns only where `colsep` separates them.
pub(super) fn has_any(word: &[u8], colsep: Option<&str>) -> bool {
    find(word, colsep).is_some()
}

/// Whether the body, or a part of it, stands in a word.
pub(super) fn has_body(word: &[u8], colsep: Option<&str>) -> bool {
    find(word, colsep).is_some_and(|(_, placeholder, behind)| {
        !matches!(placeholder, Placeholder::Number) || has_body(behind, colsep)
    })
}

/// The first placeholder in a word, with what stands before and behind it.
fn find<'a>(word: &'a [u8], colsep: Option<&str>) -> Option<(&'a [u8], Placeholder, &'a [u8])> {
    memchr_iter(b'{', word).find_map(|at| {
        let (before, rest) = (&word[..at], &word[at + 1..]);
        let end = memchr::memchr(b'}', rest)?;
        let placeholder = parse(&rest[..end], colsep)?;
        // `${1}` and `${#}` are the shell's own.
        let is_parameter = before.ends_with(b"$") && !matches!(placeholder, Placeholder::Body(_));
        (!is_parameter).then_some((before, placeholder, &rest[end + 1..]))
    })
}

fn parse(inside: &[u8], colsep: Option<&str>) -> Option<Placeholder> {
    if inside == b"#" {
        return Some(Placeholder::Number);
    }
    let digits = inside.iter().take_while(|byte| byte.is_ascii_digit());
    let (column, name) = inside.split_at(digits.count());
    let (_, part) = PARTS.into_iter().find(|(other, _)| *other == name)?;
    if column.is_empty() {
        return Some(Placeholder::Body(part));
    }
    let column = std::str::from_utf8(column).ok()?.parse().ok()?;
    (colsep.is_some() && column > 0).then_some(Placeholder::Column(column, part))
}

fn column<'a>(mut body: &'a [u8], colsep: &str, number: usize) -> Option<&'a [u8]> {
    for _ in 1..number {
        let at = memmem::find(body, colsep.as_bytes())?;
        body = &body[at + colsep.len()..];
    }
    let end = memmem::find(body, colsep.as_bytes());
    Some(&body[..end.unwrap_or(body.len())])
}

fn file_name(path: &[u8]) -> &[u8] {
    let slash = memchr::memrchr(b'/', path);
    &path[slash.map_or(0, |at| at + 1)..]
}

fn without_extension(path: &[u8]) -> &[u8] {
    let dot = memchr::memrchr(b'.', file_name(path));
    dot.map_or(path, |at| &path[..path.len() - file_name(path).len() + at])
}

fn folder(path: &[u8]) -> &[u8] {
    let name = without_slashes(path);
    let Some(slash) = memchr::memrchr(b'/', name) else {
        let is_root = name.is_empty() && !path.is_empty();
        return if is_root { b"/" } else { b"." };
    };
    match without_slashes(&name[..slash]) {
        b"" => b"/",
        folder => folder,
    }
}

fn without_slashes(mut path: &[u8]) -> &[u8] {
    while let Some(shorter) = path.strip_suffix(b"/") {
        path = shorter;
    }
    path
}

const SHELLS: [&[u8]; 9] = [
    b"sh", b"bash", b"dash", b"zsh", b"ksh", b"mksh", b"ash", b"fish", b"busybox",
];

/// Programs that run the command that their arguments name.
const WRAPPERS: [&[u8]; 10] = [
    b"env", b"nice", b"ionice", b"nohup", b"setsid", b"stdbuf", b"sudo", b"doas", b"time",
    b"timeout",
];

/// What is wrong with a shell's `-c` script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptMistake {
    /// What a task says would be run as code.
    RunsTask,
    /// A task's body is its name, `$0`, where it makes use of `$1`.
    LacksName,
}

/// What is wrong with a shell's `-c` script in `words`, where `colsep` separates a body's columns.
pub fn script_mistake(words: &[OsString], colsep: Option<&str>) -> Option<ScriptMistake> {
    let (name, arguments) = words.split_first()?;
    if is_one_of(name, &SHELLS) {
        return mistake_of_shell(arguments, colsep);
    }
    if !is_one_of(name, &WRAPPERS) {
        return None;
    }
    if has_task_in_split_string(arguments, colsep) {
        return Some(ScriptMistake::RunsTask);
    }
    (0..arguments.len()).find_map(|at| script_mistake(&arguments[at..], colsep))
}

fn is_one_of(word: &OsString, names: &[&[u8]]) -> bool {
    names.contains(&file_name(word.as_bytes()))
}

/// `env -S` splits its argument into words: a script may stand in it.
fn has_task_in_split_string(arguments: &[OsString], colsep: Option<&str>) -> bool {
    let mut before: &[u8] = b"";
    arguments.iter().map(|word| word.as_bytes()).any(|word| {
        let is_value = matches!(
            std::mem::replace(&mut before, word),
            b"-S" | b"--split-string"
        );
        let is_option = word.starts_with(b"-S") || word.starts_with(b"--split-string");
        (is_value || is_option) && has_any(word, colsep)
    })
}

/// The script is the first word behind `-c` that is no option.
fn mistake_of_shell(arguments: &[OsString], colsep: Option<&str>) -> Option<ScriptMistake> {
    let mut is_script_next = false;
    let mut words = arguments.iter().map(|word| word.as_bytes());
    while let Some(word) = words.next() {
        match word {
            [b'-', b'-', long @ ..] if long.starts_with(b"command") => {
                if has_any(long, colsep) {
                    return Some(ScriptMistake::RunsTask);
                }
                is_script_next = true;
            }
            // Both take a file.
            b"--rcfile" | b"--init-file" => {
                words.next();
            }
            [b'-', b'-', ..] => {}
            [b'-' | b'+', letters @ ..] if !letters.is_empty() => {
                is_script_next |= word[0] == b'-' && letters.contains(&b'c');
                // `-o pipefail`: the name of an option follows. `-C CODE` of fish is code as well.
                if letters.iter().any(|letter| b"oOC".contains(letter)) {
                    let value = words.next().unwrap_or_default();
                    if letters.contains(&b'C') && has_any(value, colsep) {
                        return Some(ScriptMistake::RunsTask);
                    }
                }
            }
            // busybox sh -c ...
            name if !is_script_next && SHELLS.contains(&name) => {}
            _ if !is_script_next => return None,
            script if has_any(script, colsep) => return Some(ScriptMistake::RunsTask),
            script => {
                let count = words.len();
                let name = words.next().unwrap_or_default();
                let lacks_name = has_any(name, colsep) && looks_behind(script, count);
                return lacks_name.then_some(ScriptMistake::LacksName);
            }
        }
    }
    None
}

/// Whether a script with `count` words behind it makes use of one more, and not of the first, `$0`.
fn looks_behind(script: &[u8], count: usize) -> bool {
    let uses = |parameter: &str| {
        let forms = [format!("${parameter}"), format!("${{{parameter}}}")];
        forms
            .iter()
            .any(|form| memmem::find(script, form.as_bytes()).is_some())
    };
    let uses_all = || count == 1 && (uses("@") || uses("*"));
    !uses("0") && (uses(&count.to_string()) || uses_all())
}

#[cfg(test)]
mod tests;
