//! The template of `--output`, which names the file that each input makes.

use super::parse::{OUT, OutputTemplate, Segment, Syntax};
use super::values::{Input, Values};
use memchr::memmem;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use work_queue::base::escape;

pub const OUT_COLUMN: &str = "with --output, `{out}` is the file that the command writes, so no \
    column or field may be named `out`; rename it";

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
                "--output cannot have `{placeholder}`, because that number may belong to another input in the next run"
            ));
        }
        if Syntax::WithOutput(self.clone().into()).has_out(&self.text) {
            let text = "--output cannot have `{out}`, which belongs in COMMAND";
            return Some(match self.syntax {
                Syntax::Fields => format!("{text}; a column named `out` needs another name"),
                _ => text.to_owned(),
            });
        }
        let has_body = self.syntax.parse(&self.text).iter().any(Segment::is_body);
        (!has_body).then(|| {
            format!(
                "--output `{}` is the same file for all inputs; it needs a placeholder, as in {}.out",
                escape(&self.text),
                self.syntax.whole_body()
            )
        })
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

    /// Whether `test` holds for `body`, or for any of its columns or JSON fields. Values that are empty or too long for
    /// a path are skipped.
    pub fn any_value(&self, body: &[u8], test: impl Fn(&[u8]) -> bool) -> bool {
        self.syntax.any_path(body, test)
    }

    fn values<'a>(&'a self, body: &'a [u8]) -> Result<Values<'a>, String> {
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
    use crate::template::Arguments;
    use crate::template::values::MAX_PATH;
    use std::cell::RefCell;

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
        let words = arguments.expand(input, staged.map(str::as_bytes)).unwrap();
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
    fn a_name_must_end_in_a_file_name() {
        let path = |text, body: &str| template(text, Syntax::Standard).path(body.as_bytes());
        assert_eq!(path("{.}/", "a.zip").unwrap().as_os_str(), "a");
        for (text, body) in [
            ("new/{}", ""),
            ("new/{/}", "a/"),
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
            let seen = RefCell::new(Vec::new());
            template("{}", syntax).any_value(body.as_bytes(), |value| {
                seen.borrow_mut().push(escape(value));
                false
            });
            seen.into_inner().join("|")
        };
        let separator = ",".to_owned();
        assert_eq!(seen(Syntax::Standard, "a,b"), "a,b");
        assert_eq!(seen(Syntax::Columns { separator }, "a,,b"), "a,,b|a|b");
        let json = r#"{"a": "x", "b": 1, "c": {"d": ["y", null]}}"#;
        assert_eq!(seen(Syntax::Fields, json), "x|y");
    }
}
