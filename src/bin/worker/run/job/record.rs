//! What is remembered about a job. Its ledger has the outcomes, and the broker the tasks.

use crate::run::line::plan::Work;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use work_queue::base::quoted;
use work_queue::cli::{GivenOption, without_password};
use work_queue::history::now_ms;

/// Stored data: later releases must still read it. It holds no URL and no environment.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Record {
    pub name: String,
    /// When the job started, in milliseconds since 1970.
    pub started_ms: u64,
    /// The machine on which it started.
    pub host: String,
    pub directory: Word,
    pub command: Vec<Word>,
    /// The worker's options.
    pub options: Vec<Word>,
    pub keep_order: bool,
    /// The absolute path of `--joblog`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub joblog: Option<Word>,
    pub batch: String,
    /// The number of tasks, once the whole list has been sent.
    pub sent: Option<u64>,
    /// A task of another job has started this one.
    #[serde(default)]
    pub is_nested: bool,
    pub end: Option<End>,
}

/// How a job has ended that has neither tasks nor dead letters left.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum End {
    Succeeded,
    Failed,
}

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

impl Word {
    fn to_os_string(&self) -> OsString {
        match self {
            Self::Text(text) => text.into(),
            Self::Bytes(bytes) => OsString::from_vec(bytes.clone()),
        }
    }
}

impl Record {
    pub fn directory(&self) -> PathBuf {
        self.directory.to_os_string().into()
    }

    pub fn joblog(&self) -> Option<PathBuf> {
        self.joblog.as_ref().map(|path| path.to_os_string().into())
    }

    /// Whether the job runs in `directory`, under any of its names.
    pub fn runs_in(&self, directory: &Path) -> bool {
        let own = self.directory().canonicalize().ok();
        own.is_some() && own == directory.canonicalize().ok()
    }

    pub fn work(&self) -> Work {
        let options = self.options.iter().map(Word::to_os_string);
        Work {
            command: self.command.iter().map(Word::to_os_string).collect(),
            options: options.map(GivenOption::from_word).collect(),
        }
    }

    /// The options and the command, without the options that say how the command is read.
    pub fn typed_words(&self) -> Vec<Word> {
        let is_hidden = |it: &&Word| matches!(it, Word::Text(it) if it.starts_with("--internal-"));
        let options = self.options.iter().filter(|word| !is_hidden(word));
        let order = self
            .keep_order
            .then(|| Word::Text("--keep-order".to_owned()));
        order
            .iter()
            .chain(options)
            .chain(&self.command)
            .cloned()
            .collect()
    }

    pub fn set_work(&mut self, work: Work) {
        self.command = work.command.into_iter().map(Word::from).collect();
        let options = work.options.into_iter();
        self.options = options.map(|option| option.word.into()).collect();
    }

    pub fn age(&self) -> Duration {
        Duration::from_millis(now_ms().saturating_sub(self.started_ms))
    }

    pub fn has_succeeded(&self) -> bool {
        self.end == Some(End::Succeeded)
    }
}

/// Whether a worker has started this process, directly or not. Every command gets its slot's number.
pub fn is_inside_task() -> bool {
    std::env::var_os("WORKER_SLOT").is_some()
}

/// `words` as a user would type them, without the password of any URL.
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
