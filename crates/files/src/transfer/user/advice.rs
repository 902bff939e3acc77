//! Tells the user, once each, what has stayed behind, and prints the warnings of `--output`.

use super::Server;
use crate::output_file::{Warning, enumerated};
use crate::transfer::missing::Journey;
use crate::transfer::names::below_directory;
use indicatif::DecimalBytes;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use wq_base::output::Report;
use wq_base::{escape, read_bounded};

/// How many ways to send a missing file are pointed out.
const MAX_HINTS: usize = 3;

/// A larger base file is not taken for a script.
const MAX_SCRIPT_KIB: u64 = 64;

const WHOLE_DIRECTORY: &str = "--transfer copies only what is below the working directory";

pub(super) struct Advice {
    pub report: Report,
    counts: HashMap<&'static str, u64>,
    remedies: BTreeSet<String>,
    /// For each `--transferfile` by its index, the first name that it has given, or `None` once it has named a file.
    unmatched: BTreeMap<usize, Option<PathBuf>>,
}

impl Advice {
    pub(super) fn new(report: Report) -> Self {
        Self {
            report,
            counts: HashMap::new(),
            remedies: BTreeSet::new(),
            unmatched: BTreeMap::new(),
        }
    }

    pub(super) fn warn(&mut self, warning: &Warning) {
        warning.print(self.count(warning.into()), &self.report);
    }

    /// Points out a file that the failed command with this `stderr` seems to have missed.
    pub(super) fn on_failure(&mut self, journey: &Journey<'_>, stderr: &[u8]) {
        if let Some(hint) = self.new_hint(journey, &String::from_utf8_lossy(stderr)) {
            self.report.warn_always(&hint);
        }
    }

    /// Like [`Self::on_failure`], for a command that has succeeded despite its `complaints`.
    pub(super) fn on_complaints(&mut self, journey: &Journey<'_>, complaints: &str) {
        let Some(line) = complaints.lines().next() else {
            return;
        };
        let hint = self.new_hint(journey, complaints);

        if self.count("complaint") == 1 {
            let remedy = hint.unwrap_or_else(|| {
                journey.advice_to_add("any missing file with --basefile or --transferfile")
            });
            self.report.warn_always(&format!(
                "input `{}` counts as done, although its command said `{}`, so this result and others may be wrong; {remedy}",
                escape(journey.body),
                escape(line.as_bytes()),
            ));
        } else if let Some(hint) = hint {
            self.report.note(&hint);
        }
    }

    pub(super) fn warn_of_unmatched(&self) {
        for name in self.unmatched.values().flatten() {
            self.report.warn(&format!(
                "a --transferfile has matched no file for any input; it gives names such as `{}`, and expands no wildcards",
                escape(name.as_os_str().as_encoded_bytes())
            ));
        }
    }

    fn new_hint(&mut self, journey: &Journey<'_>, stderr: &str) -> Option<String> {
        let names = journey.missed(stderr);
        let is_new = !names.is_empty()
            && self.remedies.len() < MAX_HINTS
            && self.remedies.insert(journey.remedy(&names));
        is_new.then(|| format!("a command seems to miss {}", journey.describe(&names)))
    }

    /// Names the `files` that have been left out of an input.
    pub(super) fn on_left_out(&mut self, files: &[PathBuf], reason: &'static str) {
        if !files.is_empty() && self.count(reason) == 1 {
            self.report.warn(&format!(
                "{} cannot travel, because {reason}",
                enumerated(files)
            ));
        }
    }

    pub(super) fn on_lack_of_threads(&mut self, error: &std::io::Error) {
        if self.count("threads") == 1 {
            self.report.warn_always(&format!(
                "cannot start a thread for an input's files: {error}; the input waits; use a smaller -j, or raise `ulimit -u`"
            ));
        }
    }

    /// Says why an input waits although `host` is idle.
    pub(super) fn on_short_disk(&mut self, host: &str) {
        if self.count("disk") == 1 {
            self.report.warn(&format!(
                "{host}: its disk has too little room for the next input; waiting up to a minute"
            ));
        }
    }

    /// Says why an input that needs more than the `room` of the added `host` may wait for ever.
    pub(super) fn on_misfit(&mut self, host: &str, need: u64, room: u64) {
        if self.count("misfit") == 1 {
            let [need, room] = [need, room].map(DecimalBytes);
            self.report.warn_always(&format!(
                "{host}: an input needs {need}, but the disk has room for {room}, so the input waits for a larger host; \
                 if the job has none, add one"
            ));
        }
    }

    /// Notes that the message with this `key` applies once more, and returns how often it has applied.
    fn count(&mut self, key: &'static str) -> u64 {
        let count = self.counts.entry(key).or_default();
        *count += 1;
        *count
    }
}

impl Server {
    /// Notes which templates of `--transferfile` name a file for the input `body`.
    pub(super) fn look_for_companions(&self, body: &[u8]) {
        for (index, template) in self.settings.companions.iter().enumerate() {
            match template.path(body) {
                Ok(name) if self.directory.join(&name).exists() => {
                    self.advice().unmatched.insert(index, None);
                }
                Ok(name) => {
                    self.advice().unmatched.entry(index).or_insert(Some(name));
                }
                Err(_) => {}
            }
        }
    }

    /// Whether the command may have left its working directory. A name in its stderr then need not mean the user's file
    /// of that name.
    pub(super) fn may_change_directory(&self) -> bool {
        let line = self
            .settings
            .command
            .join(" ".as_ref())
            .into_encoded_bytes();
        let scripts = self
            .settings
            .base()
            .flat_map(|name| read_bounded(&self.directory.join(name), MAX_SCRIPT_KIB));
        let has_cd = |text: Vec<u8>| {
            let mut words = text.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'-');
            words.any(|word| matches!(word, b"cd" | b"pushd" | b"chdir"))
        };

        scripts.chain([line]).any(has_cd)
    }

    /// Names those of the `existing` files of an input whose relative paths lead out of the working directory.
    pub(super) fn warn_of_files_outside(&self, existing: &[PathBuf]) {
        let is_outside = |path: &&PathBuf| path.is_relative() && below_directory(path).is_none();
        let outside: Vec<_> = existing.iter().filter(is_outside).cloned().collect();
        self.advice().on_left_out(&outside, WHOLE_DIRECTORY);
    }
}
