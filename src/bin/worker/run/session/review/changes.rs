//! Finds the inputs that have succeeded, but are outdated because their files have changed since.

use super::file_state::{FileState, Fingerprint};
use super::fingerprints::{Fingerprints, NameHash};
use super::input_files::InputFiles;
use crate::run::reporting::outdated::Outdated;
use std::collections::HashMap;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use wq_base::outdated::{Cause, Resolution};
use wq_files::content::short_digest;
use wq_ledger::matching::Success;
use wq_sender::ListRecord;

pub struct Changes {
    files: InputFiles,
    pub fingerprints: Fingerprints,
    resolution: Resolution,
    /// The files of each input that has been sent and has not succeeded yet, by position.
    unfinished: HashMap<u64, Vec<PathBuf>>,
    /// For each known file that an input of this run names, whether it had changed before that input could start.
    changed_before_run: HashMap<NameHash, bool>,
    /// For each file that is named in a column, the digest of the first input that names it.
    first_users: HashMap<NameHash, u64>,
    /// For each outdated input or group, its number of inputs and its changed files.
    changed: Vec<(u64, Vec<PathBuf>)>,
    /// The inputs that are outdated because their groups have changed.
    pub regrouped: Outdated,
    /// The first output of a skipped input that is gone.
    pub gone_output: Option<PathBuf>,
}

impl Changes {
    /// Creates the check that compares files with `fingerprints`. `resolution` says what happens after a change.
    pub fn new(files: InputFiles, fingerprints: Fingerprints, resolution: Resolution) -> Self {
        Self {
            files,
            fingerprints,
            resolution,
            unfinished: HashMap::new(),
            changed_before_run: HashMap::new(),
            first_users: HashMap::new(),
            changed: Vec::new(),
            regrouped: Outdated::default(),
            gone_output: None,
        }
    }

    /// Notes which known files the inputs in `records` share. Call this before [`Self::check_done`], which must not run the
    /// first of those inputs again before it has seen the second.
    pub fn find_shared<'a>(&mut self, records: impl Iterator<Item = &'a ListRecord>) {
        if self.resolution != Resolution::Run {
            return;
        }

        for ListRecord { body, .. } in records {
            let is_known = |name: &PathBuf| self.fingerprints.get(NameHash::of(name)).is_some();
            let known: Vec<_> = self.files.names(body).filter(is_known).collect();
            for name in known {
                self.count_user(&name, body);
            }
        }
    }

    /// Checks the files of `inputs`, which have succeeded, and returns whether they stay done. A change concerns all of them.
    pub fn check_done(&mut self, inputs: &[&[u8]]) -> Success {
        let mut changed = Vec::new();
        for body in inputs {
            if self.gone_output.is_none() {
                self.gone_output = self.files.gone_output(body);
            }
            changed.extend(self.unshared_files(body));
        }

        changed.retain(|(name, state)| self.has_changed(NameHash::of(name), state));
        if changed.is_empty() {
            return Success::Stands;
        }

        match self.resolution {
            Resolution::Run => return Success::Revoked,
            Resolution::Undecided => {
                let names = changed.into_iter().map(|(name, _)| name);
                self.changed.push((inputs.len() as u64, names.collect()));
            }
            Resolution::Accept => {
                for (name, state) in changed {
                    self.fingerprints
                        .set(NameHash::of(&name), state.fingerprint());
                }
            }
        }
        Success::Stands
    }

    /// Returns whether a file has changed since its input succeeded, and renews its fingerprint if it has not.
    fn has_changed(&mut self, name: NameHash, state: &FileState) -> bool {
        if let Some(&has_changed) = self.changed_before_run.get(&name) {
            return has_changed;
        }

        let same = match self.fingerprints.get(name) {
            // The input has succeeded in an earlier release or on an added worker, or its command has created the file.
            None | Some(Fingerprint::UNKNOWN) => Some(state.fingerprint()),
            Some(earlier) => state.fingerprint_if_same(earlier),
        };

        // A fingerprint from another job must be copied even if the file has changed, because that job may be deleted.
        if let Some(fingerprint) = same.or(self.fingerprints.get(name)) {
            self.fingerprints.set(name, fingerprint);
        }
        same.is_none()
    }

    /// Prepares for the success of `record`, which is about to be sent.
    pub fn await_success(&mut self, record: &ListRecord) {
        let inputs = self.files.inputs(&record.body).into_iter();
        let files: Vec<_> = inputs
            .flat_map(|input| self.unshared_files(input))
            .collect();

        let mut names = Vec::new();
        for (name, state) in files {
            // A skipped input further down the list may name the same file, which this input's command may edit by then.
            let hash = NameHash::of(&name);
            if self
                .fingerprints
                .get(hash)
                .is_some_and(|earlier| earlier != Fingerprint::UNKNOWN)
            {
                let has_changed = self.has_changed(hash, &state);
                self.changed_before_run.insert(hash, has_changed);
            }

            self.fingerprints.set(hash, Fingerprint::UNKNOWN);
            names.push(name);
        }

        if !names.is_empty() {
            self.unfinished.insert(record.number, names);
        }
    }

    /// Stores the fingerprints of the files of the input at `position`, as its command has left them. An input that an
    /// earlier call has sent is known only by its `body`.
    pub fn on_success(&mut self, position: u64, body: Option<&[u8]>) {
        let named = || {
            let inputs = self.files.inputs(body?).into_iter();
            Some(inputs.flat_map(|input| self.files.names(input)).collect())
        };
        for name in self
            .unfinished
            .remove(&position)
            .or_else(named)
            .unwrap_or_default()
        {
            // A value that has never named a file may be a password, so nothing of it is stored.
            let hash = NameHash::of(&name);
            if self
                .fingerprints
                .get(hash)
                .is_some_and(|earlier| earlier != Fingerprint::SHARED)
            {
                self.fingerprints.set(hash, self.files.fingerprint(&name));
            }
        }
        self.fingerprints.flush();
    }

    /// Returns the outdated inputs that have been found so far.
    pub fn outdated(&self) -> Outdated {
        let mut outdated = self.regrouped.clone();
        for (count, files) in &self.changed {
            if let Some(file) = files.iter().find(|file| !self.is_shared(file)) {
                outdated.add_inputs(Cause::File, *count, file.as_os_str().as_bytes());
            }
        }
        outdated
    }

    pub fn names_shared_file(&self, body: &[u8]) -> bool {
        self.files.names(body).any(|name| self.is_shared(&name))
    }

    /// Returns the existing files that the input `body` names, and that no other input is known to name.
    fn unshared_files(&mut self, body: &[u8]) -> Vec<(PathBuf, FileState)> {
        let mut files = self.files.existing(body);
        files.retain(|(name, _)| {
            self.count_user(name, body);
            !self.is_shared(name)
        });
        files
    }

    /// Notes that the input `body` names the file `name`. The list may repeat an input, which does not make its files shared.
    fn count_user(&mut self, name: &Path, body: &[u8]) {
        if name.as_os_str().as_bytes() == body {
            return;
        }

        let (hash, user) = (NameHash::of(name), short_digest(body));
        if *self.first_users.entry(hash).or_insert(user) != user {
            self.fingerprints.set(hash, Fingerprint::SHARED);
        }
    }

    fn is_shared(&self, name: &Path) -> bool {
        self.fingerprints.get(NameHash::of(name)) == Some(Fingerprint::SHARED)
    }
}
