//! Describes why a task failed, as a pattern that is equal for all tasks that failed in the same way.

use wq_base::stderr::error_line;
use wq_queue::task::{Task, headers};

/// The text that replaces the task-specific parts of an error message, such as a file name, so that
/// equal failures can be grouped.
const PLACEHOLDER: &str = "{}";

/// The maximum number of bytes of a task's body or error message that are compared, which bounds
/// the work per dead letter.
const MAX_TEXT: usize = 2048;

/// The maximum number of columns or words of a task's body that are searched for in its error message.
const MAX_FIELDS: usize = 32;

/// Errors that start like this describe an exit status, and never quote the task.
const STATUS_PREFIXES: [&str; 3] = ["exit code ", "ended by signal ", "took longer than "];

/// The cause of one task's failure.
#[derive(Clone)]
pub(super) struct Cause {
    /// The exit status as text, such as `exit code 1`. Empty if the task failed in another way.
    status: Box<str>,
    /// The error message, which may quote the task.
    message: Box<str>,
    /// The start of the task's body.
    body: Box<str>,
    id: Box<str>,
}

impl Cause {
    pub(super) fn of(task: &Task) -> Self {
        let header = |name| task.properties.header(name);
        let by_broker =
            header("x-first-death-reason").map(|why| format!("dead-lettered by the broker: {why}"));
        let error = header(headers::ERROR).or(by_broker);
        let error = error.as_deref().unwrap_or("no reason given");

        let stderr = header(headers::STDERR).unwrap_or_default();
        Self::new(error, &stderr, &task.body, task.id())
    }

    pub(super) fn new(error: &str, stderr: &str, body: &[u8], id: &str) -> Self {
        let mut message = bounded(error.as_bytes());
        let mut status = String::new();
        if STATUS_PREFIXES
            .iter()
            .any(|prefix| error.starts_with(prefix))
        {
            status = std::mem::take(&mut message);
        }

        // If the command was killed, its stderr is ignored, because it holds progress output, not an error message.
        let was_killed = !status.is_empty() && !status.starts_with(STATUS_PREFIXES[0]);
        let line = error_line(stderr.as_bytes());
        let line = line.as_deref().map(String::from_utf8_lossy);
        if let Some(line) = line.filter(|line| !was_killed && !error.contains(&**line)) {
            message = format!("{message}: {}", bounded(line.as_bytes()));
        }

        Self {
            status: status.into(),
            message: message.into(),
            body: bounded(body).into(),
            id: id.into(),
        }
    }

    pub(super) fn task_id(&self) -> &str {
        &self.id
    }

    /// Returns the exit status and the error message as they were recorded, without placeholders.
    pub(super) fn text(&self) -> String {
        format!("{}{}", self.status, self.message)
    }

    /// Returns the error text with `{}` in place of whatever varies between tasks: parts of the
    /// task's body or ID, memory addresses and timestamps.
    pub(super) fn pattern(&self) -> String {
        self.replace_variables(|_| PLACEHOLDER)
    }

    /// Returns one entry for each task-specific part of the error message, which `pattern` replaces with `{}`. The
    /// entry is that part's text if the text could also be an ordinary word of the message, such as a folder named
    /// `in`, or if it names a field of the task. Otherwise the entry is `None`.
    pub(super) fn words(&self) -> Vec<Option<Box<str>>> {
        let mut words = Vec::new();
        self.replace_variables(|text| {
            let is_word = text.chars().all(char::is_alphabetic) && text != self.body.trim();
            let may_be_shared = is_word || is_field_name(text, &self.body);
            words.push(if may_be_shared {
                Some(text.into())
            } else {
                None
            });
            ""
        });
        words
    }

    /// Returns the error text with `{}` placeholders, like `pattern`, but fills in each placeholder
    /// whose entry in `words` is `Some`. `words` has the form that [`Self::words`] returns.
    pub(super) fn pattern_with(&self, words: &[Option<Box<str>>]) -> String {
        let mut words = words.iter().map(Option::as_deref);
        self.replace_variables(|_| words.next().flatten().unwrap_or(PLACEHOLDER))
    }

    fn replace_variables<'a>(&self, mut replacement: impl FnMut(&str) -> &'a str) -> String {
        let fragments = fragments(&self.body, &self.id);
        let mut pattern = self.status.to_string();
        let mut rest = &*self.message;

        while let Some(next) = rest.chars().next() {
            let before = &self.message[..self.message.len() - rest.len()];
            let is_inside_word = next.is_alphanumeric() && before.ends_with(char::is_alphanumeric);
            let after_variable = if is_inside_word {
                None
            } else {
                skip_variable(rest, &fragments)
            };

            if let Some(after) = after_variable {
                pattern.push_str(replacement(&rest[..rest.len() - after.len()]));
                rest = after;
            } else {
                pattern.push(next);
                rest = &rest[next.len_utf8()..];
            }
        }
        pattern
    }

    /// Returns the index of the first of `patterns` that matches this error. Each pattern is another task's error, with
    /// `{}` for its task-specific parts. Comparing with this error's own pattern would miss matches: for a task with
    /// the body `2`, that pattern has a false `{}` in `[Errno 2]`.
    pub(super) fn first_fit<'a>(
        &self,
        mut patterns: impl Iterator<Item = &'a str>,
    ) -> Option<usize> {
        let fragments = fragments(&self.body, &self.id);
        patterns.position(|pattern| {
            let Some(pattern) = pattern.strip_prefix(&*self.status) else {
                return false;
            };

            let mut literals = pattern.split(PLACEHOLDER);
            let mut rest = self
                .message
                .strip_prefix(literals.next().unwrap_or_default());
            for literal in literals {
                rest = rest.and_then(|rest| skip_variable(rest, &fragments)?.strip_prefix(literal));
            }
            rest == Some("")
        })
    }
}

/// If `text` starts with one of `fragments`, a memory address or a timestamp, returns the text that follows.
fn skip_variable<'a>(text: &'a str, fragments: &[&str]) -> Option<&'a str> {
    let after_fragment = fragments
        .iter()
        .filter_map(|fragment| text.strip_prefix(fragment));
    after_fragment
        .chain(skip_address(text))
        .chain(skip_timestamp(text))
        .filter(|rest| !rest.starts_with(char::is_alphanumeric))
        .min_by_key(|rest| rest.len())
}

fn bounded(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.get(..MAX_TEXT).unwrap_or(bytes)).into_owned()
}

/// Returns the parts of a task that an error message may quote: the ID, the body, the body's fields, and the directory,
/// file name and stem of the body and of each field.
fn fragments<'a>(body: &'a str, id: &'a str) -> Vec<&'a str> {
    let columns = body
        .split(['\t', '\n', ',', ';', '|', '"'])
        .take(MAX_FIELDS);
    let words = body.split_whitespace().take(MAX_FIELDS);
    let quoted = body.split('"').take(4 * MAX_FIELDS);

    let mut fragments = vec![id];
    for field in columns
        .chain(words)
        .chain(quoted)
        .chain([body])
        .map(str::trim)
    {
        let (directory, name) = field.rsplit_once('/').unwrap_or(("", field));
        fragments.extend([field, stem(field), directory, name, stem(name)]);
    }

    fragments.retain(|fragment| fragment.contains(char::is_alphanumeric));
    fragments.sort_unstable();
    fragments.dedup();
    fragments
}

/// Whether `text` is a key in `body`, if that is JSON. The body is not parsed, because it may be cut short.
fn is_field_name(text: &str, body: &str) -> bool {
    let quoted = format!("\"{text}\"");
    let mut after_text = body.split(&quoted).skip(1);
    after_text.any(|rest| rest.trim_start().starts_with(':'))
}

fn stem(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(stem, _)| stem)
}

/// If `text` starts with a memory address, such as ffmpeg's `0x55d0c3a1b2c0`, returns the text
/// after it. A number of up to eight digits does not count, because it may be an error code.
fn skip_address(text: &str) -> Option<&str> {
    let digits = text.strip_prefix("0x")?;
    let rest = digits.trim_start_matches(|c: char| c.is_ascii_hexdigit());
    let is_address = digits.len() - rest.len() > 8;
    if is_address { Some(rest) } else { None }
}

/// If `text` starts with a time such as `10:21:40,123` or `2026-01-31T10:21:40Z`, returns the text after it.
fn skip_timestamp(text: &str) -> Option<&str> {
    const LONGEST: usize = "2026-01-31T10:21:40.123456789+01:00".len();
    let is_part = |byte: &u8| byte.is_ascii_digit() || b"-+:.,TZ".contains(byte);
    let length = text.bytes().take(LONGEST).take_while(is_part).count();
    let time = text[..length].trim_end_matches([':', '.', ',']);

    let is_time = time.starts_with(|c: char| c.is_ascii_digit()) && time.matches(':').count() >= 2;
    if is_time {
        Some(&text[time.len()..])
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn cause(body: &str, stderr: &str) -> Cause {
        Cause::new("exit code 1", stderr, body.as_bytes(), "id-7")
    }

    impl Cause {
        fn fits(&self, pattern: &str) -> bool {
            self.first_fit([pattern].into_iter()).is_some()
        }
    }

    #[test]
    fn patterns_leave_out_what_varies() {
        for (body, stderr, pattern) in [
            ("in/a b.mov", "in/a b.mov: bad data\n", "{}: bad data"),
            (
                "in/a.mov",
                "cannot write out/a_small.mp4",
                "cannot write out/{}_small.mp4",
            ),
            (r#"{"file":"Smith, J.txt"}"#, "no Smith, J.txt", "no {}"),
            ("1", "HTTP 501 for 1", "HTTP 501 for {}"),
            (
                r#"{"user":"bob"}"#,
                "bob is unknown (id-7)",
                "{} is unknown ({})",
            ),
            (
                "x",
                "10:21:40,5 [mov @ 0x55d0c3a1b2c0] 0x80004005",
                "{} [mov @ {}] 0x80004005",
            ),
            (
                "x",
                "Error: no\n    at f (a.js:1)\n}\n\nNode.js v20.1.0\n",
                "Error: no",
            ),
        ] {
            assert_eq!(
                cause(body, stderr).pattern(),
                format!("exit code 1: {pattern}")
            );
        }
    }

    #[test]
    fn a_coincidence_fits_the_pattern_of_other_tasks() {
        let pattern = cause("7", "[Errno 2] '7'").pattern();
        assert!(cause("2", "[Errno 2] '2'").fits(&pattern));
        assert!(!cause("2", "[Errno 13] '2'").fits(&pattern));
        assert!(!cause("2", "[Errno 2] 'config'").fits(&pattern));
    }

    #[test]
    fn fuzz_a_cause_fits_its_own_pattern() {
        let text = "[a0-2é世x:./ ,\n]{0,30}";
        wq_fuzz::check(&(text, text), |(body, stderr)| {
            let cause = cause(&body, &stderr);
            prop_assert!(cause.fits(&cause.pattern()));
            Ok(())
        });
    }
}
