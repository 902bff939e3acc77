//! A stored word of a command line.

use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use wq_base::{quoted, without_password};
use wq_options::GivenOption;

/// A word of a command line, which need not be UTF-8.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Word {
    Text(String),
    Bytes(Vec<u8>),
}

impl Default for Word {
    fn default() -> Self {
        Self::Text(String::new())
    }
}

impl From<OsString> for Word {
    fn from(word: OsString) -> Self {
        let text = word.into_string();
        text.map_or_else(|word| Self::Bytes(word.into_vec()), Self::Text)
    }
}

impl From<&Path> for Word {
    fn from(path: &Path) -> Self {
        path.as_os_str().to_owned().into()
    }
}

impl Word {
    pub fn to_path(&self) -> PathBuf {
        self.to_os_string().into()
    }

    pub fn to_option(&self) -> GivenOption {
        GivenOption::from_word(self.to_os_string())
    }

    pub(crate) fn to_os_string(&self) -> OsString {
        match self {
            Self::Text(text) => text.into(),
            Self::Bytes(bytes) => OsString::from_vec(bytes.clone()),
        }
    }
}

/// Formats `words` as a user would type them, without the password of any URL.
pub fn display(words: &[Word]) -> String {
    let words = words.iter().map(|word| match word {
        Word::Text(text) if is_plain(text) => without_password(text),
        Word::Text(text) => quoted(without_password(text).as_bytes()),
        Word::Bytes(bytes) => quoted(bytes),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Whether `word` needs no quotes. A shell expands braces only if they hold a comma or `..`.
fn is_plain(word: &str) -> bool {
    let rest = word.replace(['{', '}'], "x");
    !word.contains(',') && !word.contains("..") && quoted(rest.as_bytes()) == rest
}
