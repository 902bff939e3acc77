//! Compiles a shell command line with placeholders, so that the values need no quoting. Nothing here does I/O.
//!
//! No value is pasted into the line. Each placeholder becomes a reference to a variable, and the values are passed as
//! the shell's arguments. `scanner` and `words` follow the line's syntax, to find the quoting around each placeholder
//! (its `hole`). `usage` and `readers` find the common commands that evaluate a value once more. No scan can find them
//! all. `guard` uses the scan's `token`s to make a failure before a pipe fail the line. `repetition` prepares a line for
//! groups of inputs.

mod findings;
mod fixed_redirection;
mod guard;
mod hole;
mod readers;
mod repetition;
mod scanner;
mod token;
mod usage;
mod word_texts;
mod words;

pub use fixed_redirection::{FixedRedirection, fixed_redirections};
pub use guard::{
    Dialect, EXECUTABLE_VARIABLE, GuardedScript, UNNAMED_PIPE_FAILURE, Variable, guard, is_guarded,
    take_pipe_failure,
};
pub(super) use hole::{Reader, quoted_value};
pub(super) use word_texts::word_texts;

use findings::{Exposure, Findings, is_name};
use hole::Number;

use crate::parse::{Segment, Syntax};
use crate::values::{ARGUMENT_OVERHEAD, NO_INPUT, Values};
use hole::{Hole, Place, Quoting};
use std::ffi::OsString;
use std::ops::Range;
use wq_base::{escape, quoted};

/// The prefix of the shell variables that hold the placeholders' values. A number follows it, as in `_wq1`.
const VARIABLE: &str = "_wq";

/// The byte that stands for a placeholder while a shell command line is scanned. It is NUL, which no argument can
/// contain.
const MARK: u8 = 0;

/// The maximum number of characters of a placeholder's value that an error message shows.
const MAX_SHOWN: usize = 40;

/// Whether the shell may run a task's body as code, which `--body-as-code` allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evaluation {
    Refused,
    Allowed,
}

pub struct Line {
    segments: Vec<Segment>,
    /// The quoting and role of each placeholder, in their order. `None` if the command is a lone `{}`, so that each
    /// input is itself a shell command line.
    holes: Option<Vec<Hole>>,
    /// The position in a shell arithmetic expression that a placeholder's value may reach, even indirectly through
    /// variables or substitutions. If this is set, values that could run a command there, such as `a[$(cmd)]`, are
    /// refused.
    exposure: Option<Exposure>,
    has_functions: bool,
    program: Option<Vec<u8>>,
    /// The words that are repeated for each input of a group, as ranges of `segments`.
    repeated: Vec<Range<usize>>,
}

/// A piece of a shell command line: literal text, or a placeholder with its quoting and role.
type Part<'a> = (&'a Segment, Option<&'a Hole>);

/// Returns the command line that `segments` make up, with `MARK` in place of each placeholder.
fn marked(segments: &[Segment]) -> Vec<u8> {
    let parts = segments.iter().map(|segment| match segment {
        Segment::Text(text) => &text[..],
        _ => &[MARK],
    });
    parts.flatten().copied().collect()
}

fn scan_segments(segments: &[Segment]) -> Result<Findings, String> {
    let placeholders = segments
        .iter()
        .filter(|segment| !matches!(segment, Segment::Text(_)));
    let are_inputs = placeholders.map(Segment::is_input).collect();

    scanner::scan(&marked(segments), are_inputs)
        .map_err(|why| format!("cannot parse the quoting of COMMAND: {why}"))
}

/// Drops the checks that keep a value from running as code in the shell's arithmetic.
fn drop_arithmetic_checks(found: &mut Findings) {
    found.exposure = None;
    for hole in &mut found.holes {
        hole.number = None;
    }
}

impl Line {
    /// Compiles the shell command line `text`. Fails with a usage error if its quoting cannot be understood, or if a
    /// placeholder's value would be run as code and `evaluation` refuses that.
    pub fn compile(text: &[u8], syntax: &Syntax, evaluation: Evaluation) -> Result<Self, String> {
        // If the command is a lone `{}`, each input is itself a command line, so there is no quoting to follow.
        if text.trim_ascii() == syntax.whole_body().as_bytes() && *syntax != Syntax::Literal {
            return Ok(Self {
                segments: syntax.parse(text.trim_ascii()),
                holes: None,
                exposure: None,
                has_functions: false,
                program: None,
                repeated: Vec::new(),
            });
        }

        let segments = syntax.parse(text);
        let mut found = scan_segments(&segments)?;

        if evaluation == Evaluation::Allowed {
            drop_arithmetic_checks(&mut found);
        } else if let Some(evaluator) = found.evaluator {
            return Err(evaluator.refusal().to_owned());
        }

        Ok(Self {
            segments,
            holes: Some(found.holes),
            exposure: found.exposure,
            has_functions: !found.functions.is_empty(),
            program: found.program.map(|(_depth, name)| name),
            repeated: Vec::new(),
        })
    }

    /// Compiles the command `words` in order to examine it. Unless it `is_line`, its words are quoted for that.
    pub(crate) fn of_words(
        words: &[OsString],
        is_line: bool,
        syntax: &Syntax,
    ) -> Result<Self, String> {
        let as_typed = |word: &OsString| match word.as_encoded_bytes() {
            bytes if is_line => bytes.to_vec(),
            bytes => quoted(bytes).into_bytes(),
        };
        let text = words.iter().map(as_typed).collect::<Vec<_>>().join(&b' ');
        Self::compile(&text, syntax, Evaluation::Allowed)
    }

    /// Lets the line take groups of inputs. Fails with a usage error if a placeholder cannot stand for several inputs.
    pub fn for_groups(mut self) -> Result<Self, String> {
        self.repeated = repetition::isolate_arguments(&mut self.segments)?;
        Ok(self)
    }

    /// Returns the line as it was typed, with NUL in place of each placeholder.
    pub fn without_placeholders(&self) -> Vec<u8> {
        marked(&self.segments)
    }

    /// Puts [`guard`]s into the line, and returns the environment variables that it then needs.
    pub fn guard(&mut self, functions: &[Variable], dialect: Dialect) -> Vec<Variable> {
        let Some(guarded) = guard(&marked(&self.segments), functions, dialect) else {
            return Vec::new();
        };

        let mut placeholders = self
            .segments
            .iter()
            .filter(|segment| !matches!(segment, Segment::Text(_)));
        let mut segments = Vec::new();
        for text in guarded.text.split(|byte| *byte == MARK) {
            segments.push(Segment::Text(text.to_vec()));
            segments.extend(placeholders.next().cloned());
        }

        // The guards have moved the words. Like any line that cannot be scanned, the line otherwise stays without guards.
        if !self.repeated.is_empty() {
            let Ok(repeated) = repetition::isolate_arguments(&mut segments) else {
                return Vec::new();
            };
            self.repeated = repeated;
        }

        self.segments = segments;
        guarded.variables
    }

    /// Whether the command is a lone `{}`, so that each input is itself a shell command line.
    pub fn is_input(&self) -> bool {
        self.holes.is_none()
    }

    /// Returns the name of the main program of this shell command line. That is its first program, apart from commands
    /// that only prepare the work, such as `cd` and `for`.
    pub fn program(&self) -> Option<&[u8]> {
        self.program.as_deref()
    }

    /// Whether the last placeholder is an unquoted argument of a command. When `{}` is appended to a command line that
    /// has no placeholder, this checks that the input will be passed as an argument.
    pub fn ends_with_argument(&self) -> bool {
        let last = self.holes.iter().flatten().next_back();
        last.is_some_and(|hole| hole.quoting == Quoting::None && hole.place != Place::Program)
    }

    /// Returns the shell script with variable references in place of the placeholders, so that its syntax can be
    /// checked without a task.
    pub fn skeleton(&self) -> Vec<u8> {
        let parts = self.parts().map(|part| match part {
            (Segment::Text(text), _) => text.clone(),
            (_, Some(hole)) => hole.reference(VARIABLE, self.has_functions).into_bytes(),
            (_, None) => Vec::new(),
        });
        parts.flatten().collect()
    }

    pub(super) fn segments(&self) -> &[Segment] {
        &self.segments
    }

    /// Returns the placeholders whose value a program could take for an option.
    pub(super) fn possible_options(&self) -> impl Iterator<Item = &Segment> {
        self.parts()
            .filter(|(_, hole)| hole.is_some_and(|hole| hole.place == Place::PossibleOption))
            .map(|(segment, _)| segment)
    }

    /// Returns the placeholders whose value is more than a plain argument. Each comes with a `Reader`, which says
    /// whether another shell (as with ssh) parses the value, or the value is run as a program.
    pub(super) fn readers(&self) -> impl Iterator<Item = (&Segment, Reader)> {
        self.parts()
            .filter_map(|(segment, hole)| Some((segment, hole?.reader?)))
    }

    /// Returns the shell's arguments after `-c`: the script and, if there are values, the name for `$0` and the
    /// values.
    pub(super) fn arguments(&self, group: &[Values<'_>]) -> Result<Vec<Vec<u8>>, String> {
        let mut passed = Vec::new();
        let line = self.render(group, |hole, value| {
            passed.push(value);
            hole.reference(&format!("{VARIABLE}{}", passed.len()), self.has_functions)
        })?;
        if passed.is_empty() {
            return Ok(vec![line]);
        }

        // Start the script by copying its arguments into variables, because `$1` would change within functions and
        // after `shift` or `set`. Add no newline after these assignments, so that the line numbers in the shell's
        // errors match the user's script.
        let assignments = (1..=passed.len()).map(|n| format!("{VARIABLE}{n}=${{{n}}}"));
        let assignments = assignments.collect::<Vec<_>>().join(" ");
        let script = [assignments.as_bytes(), b"; set --; ", &line].concat();
        Ok([script, b"sh".to_vec()].into_iter().chain(passed).collect())
    }

    /// Returns the shell command line with the quoted values of `group` in place of its placeholders, for users to read.
    pub(super) fn display(&self, group: &[Values<'_>]) -> Result<Vec<u8>, String> {
        self.render(group, |hole, value| hole.literal(&value))
    }

    /// Returns how many bytes an input with these `values` adds to the shell's arguments, as one of a group.
    pub(super) fn size_in_group(&self, values: &Values<'_>) -> Result<usize, String> {
        // No group has so many values that their numbers have more digits.
        const ASSIGNMENT: &str = "_wq9999=${9999} ";

        let mut passed = 0;
        let mut write = |hole: &Hole, value: Vec<u8>| {
            passed += ASSIGNMENT.len() + value.len() + ARGUMENT_OVERHEAD;
            hole.reference("_wq9999", self.has_functions)
        };

        let parts: Vec<_> = self.parts().collect();
        let mut script = 0;
        for word in &self.repeated {
            script += self
                .render_parts(&parts[word.clone()], values, &mut write)?
                .len()
                + 1;
        }
        Ok(script + passed)
    }

    /// Returns the shell command line with each placeholder replaced by what `write` returns for its value. `group` has the
    /// values of each input. Fails if a value is missing, or is not safe in the shell's arithmetic.
    fn render(
        &self,
        group: &[Values<'_>],
        mut write: impl FnMut(&Hole, Vec<u8>) -> String,
    ) -> Result<Vec<u8>, String> {
        let first = group.first().ok_or(NO_INPUT)?;
        let parts: Vec<_> = self.parts().collect();

        let mut line = Vec::new();
        let mut rendered = 0;
        for word in &self.repeated {
            line.extend(self.render_parts(&parts[rendered..word.start], first, &mut write)?);

            let mut copies = Vec::new();
            for values in group {
                copies.push(self.render_parts(&parts[word.clone()], values, &mut write)?);
            }
            line.extend(copies.join(&b' '));
            rendered = word.end;
        }

        line.extend(self.render_parts(&parts[rendered..], first, &mut write)?);
        Ok(line)
    }

    fn render_parts(
        &self,
        parts: &[Part<'_>],
        values: &Values<'_>,
        write: &mut impl FnMut(&Hole, Vec<u8>) -> String,
    ) -> Result<Vec<u8>, String> {
        let mut line = Vec::new();
        for &(segment, hole) in parts {
            let mut words = values.of(segment)?;
            if let Some(hole) = hole {
                for word in &mut words {
                    if let Some(number) = hole.number {
                        check_number(word, number)?;
                    } else if let Some(exposure) = self.exposure {
                        check_substitutions(word, exposure)?;
                    }
                    *word = write(hole, std::mem::take(word)).into_bytes();
                }
            }
            line.extend(words.join(&b' '));
        }

        Ok(line)
    }

    fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        let mut holes = self.holes.iter().flatten();
        self.segments.iter().map(move |segment| match segment {
            Segment::Text(_) => (segment, None),
            _ => (segment, holes.next()),
        })
    }
}

/// Fails unless `value` is a number of the kind `number`. Bash evaluates any other operand of arithmetic as an
/// expression, which can run commands.
fn check_number(value: &[u8], number: Number) -> Result<(), String> {
    let ([b'-' | b'+', digits @ ..] | digits) = value.trim_ascii();
    let is_digit = |byte: &u8| match number {
        Number::Whole => byte.is_ascii_digit(),
        Number::Digits => byte.is_ascii_alphanumeric(),
    };
    if !digits.is_empty() && digits.iter().all(is_digit) {
        return Ok(());
    }

    Err(format!(
        "the shell's arithmetic needs a whole number, not `{:.MAX_SHOWN$}`; allow it with --body-as-code",
        escape(value)
    ))
}

fn check_substitutions(value: &[u8], exposure: Exposure) -> Result<(), String> {
    let opens = |pair: &[u8]| is_name(pair[0]) && pair[1] == b'[';
    let subscript = match exposure {
        Exposure::Operand => &value[value.windows(2).position(opens).unwrap_or(value.len())..],
        Exposure::Subscript => value,
    };

    let has_backquotes = memchr::memchr_iter(b'`', subscript).count() > 1;
    if !has_backquotes
        && !subscript
            .windows(2)
            .any(|pair| pair == b"$(" || pair == b"${")
    {
        return Ok(());
    }

    Err(format!(
        "`{:.MAX_SHOWN$}` could run a command in the shell's arithmetic; allow it with --body-as-code",
        escape(value)
    ))
}

#[cfg(test)]
mod tests;
