//! One attempt to make an output: the checks before the command starts, and the `commit` or the cleanup after it.

mod commit;

use super::inventory::Inventory;
use super::leftovers::{self, Leftovers, Obstacle};
use super::mark::Mark;
use super::rules::{self, Decision, Facts, Fate, Found, Loss, Remains, Skip};
use super::staging::{self, Staging};
use super::target::{Survey, Target};
use super::warning::Warning;
use super::{describe_undecided, parent, shown, tree};
use commit::CommitError;
use memchr::memmem;
use std::io;
use std::path::{Path, PathBuf};
use wq_base::disk;
use wq_base::disk::{NoRoom, RoomWait};

pub enum Start<'a> {
    Skip(Skip),
    Run(Box<Attempt<'a>>),
}

#[derive(Debug)]
pub enum CannotStart {
    /// The input fails without a retry, for this reason.
    Refused(String),
    /// The attempt's directory cannot be created.
    Disk(io::Error),
    /// The output's disk has stayed full.
    NoRoom(NoRoom),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CommandEnd {
    Succeeded,
    Failed,
    /// The worker has stopped the command, and its task will be delivered again.
    Interrupted,
}

#[derive(Debug, serde::Deserialize, PartialEq, Eq, serde::Serialize)]
pub enum AttemptEnd {
    Created,
    Replaced,
    /// The output is stored, but is outdated already, because an input file grew while the command ran.
    Overtaken {
        /// Whether a later input may still turn out to name that file too.
        may_be_shared: bool,
    },
    /// The attempt is set aside, because the user has not said what happens to its extra files. The text is the error.
    HasExtraFiles(String),
    /// Another attempt has completed the output in the meantime.
    Superseded,
    Failed {
        /// Why the output of a successful command was not committed.
        reason: Option<String>,
        /// Why the input must not be retried.
        obstacle: Option<String>,
    },
}

pub struct Attempt<'a> {
    target: &'a Target<'a>,
    staging: Staging,
    leftovers: Leftovers,
    inventory: Inventory,
    before: Survey,
    /// What had the output's name when the attempt started, and when that directory entry was modified.
    found: Found,
    found_time: Option<i128>,
}

impl<'a> Attempt<'a> {
    /// Like [`Self::start`], but waits while the output's disk is full.
    pub fn start_with_room(
        target: &'a Target<'a>,
        wait: RoomWait<'_>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Start<'a>, CannotStart> {
        // A disk that takes no output may still take an attempt's directory.
        if disk::is_room_awaited() {
            target.await_room(wait).map_err(CannotStart::NoRoom)?;
        }

        match Self::start(target, warnings) {
            Err(CannotStart::Disk(error)) if disk::is_full(&error) => {
                target.await_room(wait).map_err(CannotStart::NoRoom)?;
                Self::start(target, warnings)
            }
            started => started,
        }
    }

    /// Decides whether the command must run for `target`, and if so, prepares its directory. The caller must
    /// [`finish`](Self::finish) the attempt.
    pub fn start(
        target: &'a Target<'a>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Start<'a>, CannotStart> {
        // Look at the input's files as they are before the command, and at what earlier attempts have left.
        let before = target.survey();
        let files = before.input_files().map(|source| &source.path);
        target.settings.sharing.observe(target.body, files);
        let leftovers = Leftovers::inspect(target, &before, warnings).map_err(|obstacle| {
            CannotStart::Refused(format!("after an earlier attempt, {obstacle}"))
        })?;

        let facts = target.facts(&before);
        match rules::judge(facts) {
            Decision::Make => {}
            Decision::Refuse => {
                return Err(CannotStart::Refused(format!(
                    "`{target}` is not replaced, because this directory contains the input"
                )));
            }
            Decision::Skip(skip) => {
                warnings.extend(target.on_skip(skip));
                let size = before.output.map_or(0, |output| output.version.size);
                target.settings.sizes.on_output(size);

                leftovers.remove();
                staging::remove_hidden_directory_if_unused(&target.path);
                return Ok(Start::Skip(skip));
            }
        }

        // Create the attempt's directory, and take an inventory that later shows whether an input file was lost.
        let staging = Staging::create(&target.path, before.count()).map_err(CannotStart::Disk)?;
        let inventory_path = staging::inventory_of(staging.directory());
        let inventory = match Inventory::take(&before, &inventory_path) {
            Ok(inventory) => inventory,
            Err(error) => {
                staging::remove(staging.directory());
                leftovers.remove();
                staging::remove_hidden_directory_if_unused(&target.path);
                return Err(CannotStart::Disk(error));
            }
        };

        Ok(Start::Run(Box::new(Self {
            target,
            staging,
            leftovers,
            inventory,
            before,
            found: facts.found,
            found_time: leftovers::modified(&target.path),
        })))
    }

    /// Returns the temporary path that the command writes to.
    pub fn path(&self) -> &Path {
        self.staging.path()
    }

    /// Returns the files and directories that the input named when the attempt started, without the output.
    pub fn sources(&self) -> Vec<PathBuf> {
        let sources = self.before.sources.iter();
        sources.map(|source| source.path.clone()).collect()
    }

    /// Whether the output would replace a file that the command reads.
    pub(crate) fn replaces_input(&self) -> bool {
        !self.before.own_inputs.is_empty()
    }

    /// Whether an input file has changed or gone since the attempt started.
    pub fn has_changed_input(&self) -> bool {
        self.target.survey().input_versions() != self.before.input_versions()
    }

    /// Returns the command's error `text` with the output's directory in place of the attempt's directory, whose name
    /// means nothing to the user and differs for each attempt.
    pub fn with_final_names(&self, text: &[u8]) -> Vec<u8> {
        let temporary = self.staging.directory().as_os_str().as_encoded_bytes();
        let directory = parent(&self.target.path).as_os_str().as_encoded_bytes();

        let mut result = Vec::new();
        let mut rest = text;
        while let Some(start) = memmem::find(rest, temporary) {
            result.extend_from_slice(&rest[..start]);
            rest = &rest[start + temporary.len()..];
            match rest.strip_prefix(b"/") {
                Some(name) if directory == b"." => rest = name,
                _ => result.extend_from_slice(directory),
            }
        }

        result.extend_from_slice(rest);
        result
    }

    /// Ends the attempt, and returns how it has ended. Commits the output of a successful `command`, unless another
    /// attempt has completed that output first (has superseded this attempt). Removes what is no longer needed.
    pub fn finish(self, command: CommandEnd, warnings: &mut Vec<Warning>) -> AttemptEnd {
        let after = self.target.survey();
        let mut commit_error = None;
        if command == CommandEnd::Succeeded && !self.is_superseded() {
            match self.commit(&after, warnings) {
                Ok(end) => return end,
                Err(error) => commit_error = Some(error),
            }
        }

        // Another attempt may have finished at any time, even while this attempt tried to commit.
        let end = if self.is_superseded() {
            self.dispose(self.remains(&after), Mark::Kept(0), warnings);
            AttemptEnd::Superseded
        } else {
            self.fail(command, commit_error, &after, warnings)
        };

        self.leftovers.remove();
        staging::remove_hidden_directory_if_unused(&self.target.path);
        end
    }

    /// Disposes of the attempt's directory after the `command` or the commit has failed, and returns the failure.
    fn fail(
        &self,
        command: CommandEnd,
        commit_error: Option<CommitError>,
        after: &Survey,
        warnings: &mut Vec<Warning>,
    ) -> AttemptEnd {
        let (reason, file_in_the_way) = match commit_error {
            None => (None, None),
            Some(CommitError::Undecided(names)) => return self.set_aside_for(&names),
            Some(CommitError::Other(text)) => (Some(text), None),
            Some(CommitError::InTheWay(file)) => {
                let text = format!("cannot store its output `{}`", self.target);
                (Some(text), Some(Obstacle::InTheWay(file)))
            }
        };
        let stray_output = self.mark_stray_output();

        // An interrupted input cannot fail now, so the mark lets its next delivery fail.
        let remains = self.remains(after);
        let has_taken_files = remains.has_files && remains.loss == Loss::Name;
        let mark = match command {
            CommandEnd::Interrupted if has_taken_files => Mark::Kept(self.before.count()),
            _ => Mark::Kept(0),
        };
        self.dispose(remains, mark, warnings);

        // Only one obstacle is reported.
        let lost_files = has_taken_files.then_some(Obstacle::LostFiles);
        let obstacle = lost_files.or(stray_output).or(file_in_the_way);
        AttemptEnd::Failed {
            reason,
            obstacle: obstacle.map(|obstacle| obstacle.to_string()),
        }
    }

    /// Keeps all that the command has written, including the extra files with these `names`.
    fn set_aside_for(&self, names: &[PathBuf]) -> AttemptEnd {
        let kept = staging::set_mark(self.staging.directory(), Mark::Kept(0));
        AttemptEnd::HasExtraFiles(format!(
            "{}; what the command has written is kept in `{}`",
            describe_undecided(names),
            shown(&leftovers::as_typed(&kept, self.target))
        ))
    }

    /// Ends an attempt whose command has had only copies of the input files, and has not delivered its output. Nothing in
    /// the attempt's directory can be the only copy of anything.
    pub fn discard(self) {
        staging::remove(self.staging.directory());
        self.leftovers.remove();
        staging::remove_hidden_directory_if_unused(&self.target.path);
    }

    /// Whether another attempt has completed the output since this attempt started.
    fn is_superseded(&self) -> bool {
        if !self.staging.is_superseded() && !self.staging.is_evicted() {
            return false;
        }

        // Under `--force` the older output is up to date too, so an eviction alone proves nothing.
        let is_new = self.staging.is_superseded()
            || leftovers::modified(&self.target.path) != self.found_time;
        let is_current = |decision| {
            !matches!(
                decision,
                Decision::Make | Decision::Refuse | Decision::Skip(Skip::Outdated(_))
            )
        };
        is_new && is_current(self.judge_unforced())
    }

    fn judge_unforced(&self) -> Decision {
        rules::judge(Facts {
            is_forced: false,
            on_change: None,
            ..self.target.facts(&self.target.survey())
        })
    }

    fn remains(&self, after: &Survey) -> Remains {
        Remains {
            has_files: staging::has_files(self.staging.directory()),
            loss: self.inventory.loss(after, &self.target.path),
        }
    }

    /// Deletes the attempt's directory, or keeps it under `mark` with a warning.
    fn dispose(&self, remains: Remains, mark: Mark, warnings: &mut Vec<Warning>) {
        let directory = self.staging.directory();
        match rules::fate_of_attempt(remains) {
            Fate::Delete => staging::remove(directory),
            Fate::SetAside => warnings.push(leftovers::keep(directory, mark, self.target)),
        }
    }

    /// Records for later attempts if the failed command has written to the final name, where it may have left half a
    /// file. If it was another attempt that wrote the file, that attempt removes the record.
    fn mark_stray_output(&self) -> Option<Obstacle> {
        let output = &self.target.path;
        let time = leftovers::modified(output).filter(|time| Some(*time) != self.found_time)?;

        let origin = self.target.facts(&self.target.survey()).origin;
        let is_committed = origin.is_some_and(|origin| origin.is_intact);
        if is_committed || tree::is_empty(output) {
            return None;
        }

        staging::create_marked(output, Mark::Stray(time)).ok()?;
        Some(Obstacle::StrayOutput(output.clone()))
    }
}
