//! The template of `--output`, which names the file that each input makes.

use crate::parse::{OUT, OutputTemplate, Segment, Syntax};
use crate::path::{Modifier, split_modifier};
use crate::values::{Input, Values};
use memchr::memmem;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::PathBuf;
use wq_base::escape;

/// An example that numbers the outputs without `{#}`, by making the number a column of the list.
const NUMBERED_LIST: &str = r"grep . urls | nl -w1 | worker run --colsep '\t' --output 'pages/{1}.html' curl -fsSLo {out} {2}";

pub const OUT_COLUMN: &str = "with --output, `{out}` is the file that the command writes, so no \
    column or field may be named `out`; rename it";

const OUT_WITHOUT_OUTPUT: &str = "without --output, `{out}` is plain text, so every input writes to one \
    file called `{out}`; name each input's file with --output, as in: --output {}.out";

/// Programs for which an argument `{out}` is text or code.
const TEXT_PROGRAMS: [&str; 13] = [
    "echo", "printf", "jq", "gojq", "yq", "awk", "gawk", "grep", "egrep", "fgrep", "zgrep", "rg",
    "sed",
];

/// Returns a warning if `command` seems to use `{out}` as a file, although `syntax` has no such placeholder.
pub fn unreplaced_out_warning(command: &[OsString], syntax: &Syntax) -> Option<&'static str> {
    if syntax.has_placeholder(b"{out}") {
        return None;
    }

    let line = command
        .join(" ".as_ref())
        .to_string_lossy()
        .replace('>', " > ");
    let mut commands = line.split(['|', ';', '&', '\n']);
    commands.any(has_out_as_file).then_some(OUT_WITHOUT_OUTPUT)
}

/// Whether the segment at index `at` is a whole word of a command, unlike the `{2}` of `{2}.log`.
fn stands_alone(segments: &[Segment], at: usize) -> bool {
    let is_boundary = |byte: Option<&u8>| byte.is_none_or(|byte| b" \t\n\"'=<;|&()".contains(byte));

    let starts_word = match segments[..at].last() {
        Some(Segment::Text(text)) => is_boundary(text.last()),
        neighbour => neighbour.is_none(),
    };
    let ends_word = match segments.get(at + 1) {
        Some(Segment::Text(text)) => is_boundary(text.first()),
        neighbour => neighbour.is_none(),
    };
    starts_word && ends_word
}

/// Whether the words of one simple `command` have `{out}` where a file would stand.
pub(crate) fn has_out_as_file(command: &str) -> bool {
    let words: Vec<_> = command
        .split_whitespace()
        .map(|word| word.trim_matches(['"', '\'']))
        .collect();
    let mut names = words.iter().filter_map(|word| word.rsplit('/').next());
    let takes_text = names.any(|name| TEXT_PROGRAMS.contains(&name));

    words.windows(2).any(|pair| {
        let has_out = ["{out}", "{out.}", "{out//}"]
            .iter()
            .any(|out| pair[1].contains(out));
        let is_code = pair[1].contains(['$', '(', ')', '"', '\'']);
        has_out && !is_code && (!takes_text || pair[0] == ">")
    })
}

impl OutputTemplate {
    /// Creates the template from `text`. `syntax` is the command's placeholder syntax, without `{out}`.
    pub fn new(text: &[u8], syntax: Syntax) -> Self {
        let text = text.to_vec();
        Self { text, syntax }
    }

    /// Returns a usage error unless the `--output` template gives each input a file name of its own, which stays the
    /// same when the command is run again.
    pub fn mistake(&self) -> Option<String> {
        let has = |text: &&str| memmem::find(&self.text, text.as_bytes()).is_some();
        if let Some(placeholder) = ["{#}", "{%}"].into_iter().find(has) {
            return Some(format!(
                "--output cannot have `{placeholder}`, because that number may belong to another input in the next \
                 run; name each file after its input, as in `pages/{}_page.html`, or number a list that will not change: \
                 `{NUMBERED_LIST}`",
                self.syntax.whole_body()
            ));
        }

        if self.is_written_by(OsStr::from_bytes(&self.text)) {
            let text = "--output cannot have `{out}`, which belongs in COMMAND";
            return Some(match self.syntax.base() {
                Syntax::Fields => format!("{text}; a column named `out` needs another name"),
                _ => text.to_owned(),
            });
        }

        if self.syntax.parse(&self.text).iter().any(Segment::is_body) {
            return None;
        }
        Some(format!(
            "--output `{}` is the same file for all inputs; it needs a placeholder, as in {}.out",
            escape(&self.text),
            self.syntax.whole_body()
        ))
    }

    /// Returns the output path for the input with this `body`, or the reason why the input has no output.
    pub fn path(&self, body: &[u8]) -> Result<PathBuf, String> {
        let name = self.values(body)?.output_name(self)?;
        Ok(OsString::from_vec(name).into())
    }

    /// Whether `body` has a field named `out`, which the `{out}` of `--output` would hide.
    pub fn hides_field(&self, body: &[u8]) -> bool {
        self.values(body)
            .is_ok_and(|values| values.fields().is_some_and(|fields| fields.has_key(OUT)))
    }

    /// Returns the values of `body` that may name files: the body itself, and its columns or JSON fields.
    pub fn named_paths(&self, body: &[u8]) -> Vec<PathBuf> {
        self.syntax.named_paths(body)
    }

    /// Whether `word` has the placeholder `{out}`, in any of its forms.
    pub fn is_written_by(&self, word: &OsStr) -> bool {
        Syntax::WithOutput(self.clone().into()).has_out(word.as_encoded_bytes())
    }

    /// Whether the shell `line` has `>>` before this template.
    pub fn is_appended_to_by(&self, line: &OsStr) -> bool {
        let line = line.as_encoded_bytes();
        memmem::find_iter(line, ">>").any(|start| {
            let word = line[start + ">>".len()..].trim_ascii_start();
            let word = word.strip_prefix(b"\"").unwrap_or(word);

            let rest = word.strip_prefix(self.text.as_slice());
            rest.is_some_and(|rest| {
                rest.first()
                    .is_none_or(|next| b" \t\n\";|&)".contains(next))
            })
        })
    }

    /// Whether the name is the same in every attempt at an input.
    pub fn depends_only_on_input(&self) -> bool {
        let has = |text: &str| memmem::find(&self.text, text.as_bytes()).is_some();
        !has("{#}") && !has("{%}") && !self.is_written_by(OsStr::from_bytes(&self.text))
    }

    /// Whether an input consists of several values.
    pub fn has_columns(&self) -> bool {
        match self.syntax.base() {
            Syntax::Lists { count: 2.., .. } | Syntax::Fields => true,
            _ => self.syntax.column_separator().is_some(),
        }
    }

    /// Whether `command` gets, unchanged, each value of the input from which this template builds its name.
    pub fn has_placeholders_of(&self, command: &[OsString]) -> bool {
        let line = command.join(" ".as_ref());
        let segments = self.syntax.parse(line.as_encoded_bytes());

        let positions = (0..segments.len()).filter(|at| stands_alone(&segments, *at));
        let passed: Vec<_> = positions.map(|at| &segments[at]).collect();

        let mut needed = self
            .syntax
            .parse(&self.text)
            .into_iter()
            .filter(Segment::is_body);
        needed.all(|value| {
            passed
                .iter()
                .any(|placeholder| self.passes(placeholder, &value))
        })
    }

    /// Whether the command's `placeholder` stands for the whole value of which `needed` is a part.
    fn passes(&self, placeholder: &Segment, needed: &Segment) -> bool {
        let is_whole = |modifier: &Modifier| *modifier == Modifier::Whole;
        match (placeholder, needed) {
            (Segment::Body(modifier), Segment::Body(_)) => is_whole(modifier),
            (Segment::Body(modifier), _) => {
                is_whole(modifier) && matches!(self.syntax.base(), Syntax::Lists { .. })
            }
            (Segment::Column(column, modifier), Segment::Column(other, _)) => {
                column == other && is_whole(modifier)
            }
            (Segment::Field(name), Segment::Field(other)) => {
                name.eq_ignore_ascii_case(split_modifier(other).0)
            }
            _ => false,
        }
    }

    pub(crate) fn values<'a>(&'a self, body: &'a [u8]) -> Result<Values<'a>, String> {
        let input = Input {
            body,
            number: None,
            slot: 0,
        };
        Values::new(input, &self.syntax)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Arguments;
    use crate::values::MAX_PATH;

    fn template(text: &str, syntax: Syntax) -> OutputTemplate {
        OutputTemplate::new(text.as_bytes(), syntax)
    }

    fn filled(word: &str, syntax: Syntax, staged: Option<&str>) -> String {
        let text = format!("new/{}.gz", syntax.whole_body());
        let syntax = Syntax::WithOutput(template(&text, syntax).into());
        let input = Input {
            body: b"a",
            number: None,
            slot: 0,
        };
        let arguments = Arguments::parse(&[word.into()], &syntax);
        let words = arguments
            .expand(&[input], staged.map(str::as_bytes))
            .unwrap();
        words[0].to_str().unwrap().to_owned()
    }

    #[test]
    fn out_is_the_staged_file_and_is_shown_as_the_final_one() {
        let word = "{} {out} {out.} {out//} ${out} {output}";
        assert_eq!(
            filled(word, Syntax::Standard, Some("/x/a.gz")),
            "a /x/a.gz /x/a /x ${out} {output}"
        );
        let custom = Syntax::Custom("@".to_owned());
        assert_eq!(filled("@ {} {out}", custom, None), "a {} new/a.gz");
        assert_eq!(filled("{{out}}", Syntax::Fields, None), "{out}");
    }

    #[test]
    fn out_without_output_is_reported_only_where_it_stands_for_a_file() {
        let warns = |line: &str, syntax| unreplaced_out_warning(&[line.into()], &syntax).is_some();
        for line in [
            "gzip -c {} >{out} && rm {}",
            "cp {} {out}",
            "jq . {} > \"{out}\"",
            "dd of={out}",
        ] {
            assert!(warns(line, Syntax::Standard), "{line}");
            assert!(!warns(line, Syntax::Fields), "{line}");
        }

        for line in [
            "echo {out}",
            "jq -c '{out}' {}",
            "cp {} ${out}",
            "python3 -c 'print(f\"{out}\")'",
        ] {
            assert!(!warns(line, Syntax::Standard), "{line}");
        }
    }

    #[test]
    fn a_name_must_end_in_a_file_name() {
        let path = |text, body: &str| template(text, Syntax::Standard).path(body.as_bytes());
        assert_eq!(path("{.}/", "a.zip").unwrap().as_os_str(), "a");
        for (text, body) in [
            ("new/{}", ""),
            ("new/{/}", "/"),
            ("new/{}/", ""),
            ("{}", "a/.."),
            ("{//}", "a"),
            ("{}", "a\0"),
            ("{}", &"a".repeat(MAX_PATH)),
        ] {
            assert!(path(text, body).is_err(), "{text} {body}");
        }
    }

    #[test]
    fn the_body_and_all_its_columns_or_fields_may_name_files() {
        let seen = |syntax, body: &str| {
            let paths = template("{}", syntax).named_paths(body.as_bytes());
            let names: Vec<_> = paths.iter().map(|path| path.to_str().unwrap()).collect();
            names.join("|")
        };
        let separator = ",".to_owned();
        assert_eq!(seen(Syntax::Standard, "a,b"), "a,b");
        assert_eq!(seen(Syntax::Columns { separator }, "a,,b"), "a,,b|a|b");
        let json = r#"{"a": "x", "b": 1, "c": {"d": ["y", null]}}"#;
        assert_eq!(seen(Syntax::Fields, json), "x|y");
    }
}
