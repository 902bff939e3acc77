//! Finds a `>` with which the command of every input would empty the same file.

use super::scanner::tokenize;
use super::token::{Kind, Token};
use crate::parse::Syntax;
use crate::path::file_name;
use crate::shell::inline_script;
use memchr::memmem;
use std::ffi::OsString;
use std::ops::Range;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

/// A redirection of stdout to a file whose name is the same for every input.
#[derive(Debug)]
pub struct FixedRedirection {
    pub file: PathBuf,
    /// The command's words, with `>>` in place of this `>`.
    pub appending: Vec<OsString>,
}

/// Returns the fixed redirections that the command `words` carries out for each input that succeeds. `is_line` says
/// whether a shell runs the words, and `functions` has the bodies of the exported functions that they call.
pub fn fixed_redirections(
    words: &[OsString],
    is_line: bool,
    functions: &[OsString],
    syntax: &Syntax,
) -> Vec<FixedRedirection> {
    let all_code = [words, functions].concat().join(" ".as_ref()).into_vec();
    let changes_directory = mentions(&all_code, b"cd") + mentions(&all_code, b"pushd") > 0;
    if changes_directory {
        return Vec::new();
    }
    let Some(script_words) = script_words(words, is_line, syntax) else {
        return Vec::new();
    };

    // The script's own commands are the last list. The others are those of its substitutions.
    let script = words[script_words.clone()].join(" ".as_ref()).into_vec();
    let script = super::marked(&syntax.parse(&script));
    let tokens = tokenize(&script)
        .unwrap_or_default()
        .pop()
        .unwrap_or_default();

    let mut found = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let Some(file) = literal_target(token) else {
            continue;
        };
        // A line that names the file again may use it before the next input does.
        if mentions(&all_code, file_name(file)) > 1 || !is_certain(&tokens, at) {
            continue;
        }

        let before = &script[..script.len().saturating_sub(token.from_end)];
        let mut appending = words.to_vec();
        double_sign(&mut appending[script_words.clone()], count_signs(before));
        found.push(FixedRedirection {
            file: OsString::from_vec(file.to_vec()).into(),
            appending,
        });
    }
    found
}

/// Returns which of the command's `words` are a script that runs in the same directory for every input.
fn script_words(words: &[OsString], is_line: bool, syntax: &Syntax) -> Option<Range<usize>> {
    if is_line {
        return Some(0..words.len());
    }

    // A placeholder before the script may be its directory, as in `env -C {} sh -c`. fish has another syntax.
    let at = inline_script(words)?;
    let mut before = words[..at].iter().map(|word| word.as_encoded_bytes());
    let is_unknown = before.any(|word| syntax.has_placeholder(word) || file_name(word) == b"fish");
    (!is_unknown).then_some(at..at + 1)
}

/// Returns the file to which `token` sends stdout with `>`, if the shell takes its name literally.
fn literal_target(token: &Token) -> Option<&[u8]> {
    let Kind::Redirection {
        descriptor,
        operator,
        target,
    } = &token.kind
    else {
        return None;
    };

    let is_stdout = matches!(&descriptor[..], b"" | b"1" | b"&");
    // Each placeholder and substitution has become a `$`.
    let is_literal = !target.iter().any(|byte| b"$*?[".contains(byte));
    let is_file = !file_name(target).is_empty();
    (operator == b">" && is_stdout && is_literal && is_file).then_some(target)
}

/// Whether the token at index `at` is a redirection that a script carries out whenever it succeeds.
fn is_certain(tokens: &[Token], at: usize) -> bool {
    let (before, after) = tokens.split_at(at);

    // Between `[[` and `]]`, `>` compares two strings.
    let count = |keywords| {
        before
            .iter()
            .filter(|token| token.is_one_of(keywords))
            .count()
    };
    let is_nested = count("if case while until for [[") > count("fi esac done ]]");
    let may_be_in_function = has_operator(before, *b"()") || count("function") > 0;

    // After `&&`, the script can succeed without the redirection only if another command decides its exit code.
    let ends_list = |token: &Token| token.is_operator(b';') || token.is_operator(b'\n');
    let mut later_lists = after.iter().skip_while(|token| !ends_list(token));
    let goes_on = has_operator(after, *b"||")
        || later_lists.any(|token| token.text().is_some_and(|text| text != b"}"));
    let is_optional = has_operator(before, *b"||") || has_operator(before, *b"&&") && goes_on;

    !is_nested && !may_be_in_function && !is_optional
}

fn has_operator(tokens: &[Token], [first, second]: [u8; 2]) -> bool {
    let mut pairs = tokens.windows(2);
    pairs.any(|pair| pair[0].is_operator(first) && pair[1].is_operator(second))
}

/// Counts the places where `code` has `name`, other than as a part of a longer name.
fn mentions(code: &[u8], name: &[u8]) -> usize {
    let is_in_name = |byte: Option<&u8>| {
        byte.is_some_and(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(byte))
    };
    let is_whole =
        |at: &usize| !is_in_name(code[..*at].last()) && !is_in_name(code.get(at + name.len()));
    memmem::find_iter(code, name).filter(is_whole).count()
}

fn count_signs(text: &[u8]) -> usize {
    memchr::memchr_iter(b'>', text).count()
}

/// Doubles the `>` of `words` that follows `earlier` others.
fn double_sign(words: &mut [OsString], mut earlier: usize) {
    for word in words {
        let mut text = word.as_encoded_bytes().to_vec();
        let sign = memchr::memchr_iter(b'>', &text).nth(earlier);
        if let Some(at) = sign {
            text.insert(at, b'>');
            *word = OsString::from_vec(text);
            return;
        }
        earlier -= count_signs(&text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the corrected command, if the command has a fixed redirection. `~` separates its words.
    fn corrected(command: &str, is_line: bool) -> Option<String> {
        let words: Vec<_> = command.split('~').map(OsString::from).collect();
        let found = fixed_redirections(&words, is_line, &[], &Syntax::Standard);
        let appending = found.first()?.appending.join("~".as_ref());
        appending.into_string().ok()
    }

    #[test]
    fn a_redirection_that_every_input_repeats_is_found() {
        for appending in [
            "wc -l {} >>c",
            "cat~{}~>>~'all rows'",
            "grep '>' {} 2> errors 1>> out/found",
            "make {} &>> log",
            "mkdir -p out && sort {} >> out/all && rm {}",
            "sort {} >> all || exit 1",
            "while read -r row; do echo $row; done < {} >> rows",
            "[[ -s {} ]]; { date; cat {}; } >> report",
        ] {
            let line = appending.replace(">>", ">");
            assert_eq!(corrected(&line, true).as_deref(), Some(appending));
        }

        let inline = corrected("sh~-c~wc $1 > counts~sh~{}", false);
        assert_eq!(inline.unwrap(), "sh~-c~wc $1 >> counts~sh~{}");
    }

    #[test]
    fn a_redirection_that_may_be_meant_is_not_found() {
        for line in [
            "wc {} >| counts; wc {} >> all; wc {} 2> errors >&2; flock 9 9> lock",
            "wc {} > {.}.n; wc {} > part{#}; wc {} > $$; wc {} > \"$(mktemp)\"",
            "wc {} > >(cat)",
            "cd {} && make > log",
            "sort {} > tmp && mv ./tmp {}",
            "[[ {} > m ]] && echo '>' x $((2 > 1)) # > y",
            "check {} || echo failed > status",
            "if check {}; then echo {} > found; fi",
            "check {} && echo {} > found; true",
            "fail() { echo > status; }; check {} || fail",
            "cat >",
        ] {
            assert_eq!(corrected(line, true), None, "{line}");
        }

        assert_eq!(corrected("env~-C~{}~sh~-c~make > log", false), None);
        assert_eq!(corrected("echo~a > b~{}", false), None);

        let line = ["enter {}; make > log".into()];
        let enter = ["() { cd $1\n}".into()];
        assert!(fixed_redirections(&line, true, &enter, &Syntax::Standard).is_empty());
    }
}
