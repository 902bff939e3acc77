//! The directory in which one attempt's command runs on a host, and the return of what the command has made.

use super::base::Base;
use super::contents::{Contents, size_of_tree};
use super::scratch::Subdirectory;
use crate::output_file::{AttemptEnd, ExtraFiles, enumerated, remove_tree, shown};
use crate::transfer::error::TransferError;
use crate::transfer::link::{MustStop, Stream};
use crate::transfer::messages::{CommandReport, Verdict};
use crate::transfer::names::{below_directory, is_extra_of};
use crate::transfer::settings::TransferSettings;
use crate::transfer::tree::{Destination, send_files};
use memchr::memmem;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How programs say that a disk is full. Many remove their partial output, so the disk itself no longer shows it.
const FULL_DISK_SIGNS: [&str; 2] = ["No space left on device", "Disk quota exceeded"];

pub struct Workspace<'a> {
    settings: &'a TransferSettings,
    stream: Stream<'a>,
    directory: Subdirectory,
    base: Option<Arc<Base>>,
    /// Where the command writes its output, relative to `directory`.
    output: Option<PathBuf>,
    /// What `directory` held when the command started, and the time of its file system at that moment.
    before: Contents,
    started: (i64, i64),
}

/// What has become of a successful command's files.
pub struct Returned {
    /// The answer of the user's machine. `None` without `--output`.
    pub end: Option<AttemptEnd>,
    /// The warning about files that have stayed behind, if one is due.
    pub warning: Option<String>,
}

impl<'a> Workspace<'a> {
    /// Prepares a `directory` that has the input's files for the command: adds the `base` files, makes a place for the
    /// output, and records the contents. `output` is the output's name on the user's machine.
    pub(super) fn new(
        settings: &'a TransferSettings,
        stream: Stream<'a>,
        directory: Subdirectory,
        base: Option<Arc<Base>>,
        output: Option<&Path>,
    ) -> Result<Self, TransferError> {
        if let Some(base) = &base {
            base.place_in(&directory.work())?;
        }

        let output = output
            .map(|name| prepare_output_path(&directory, name))
            .transpose()?;

        // The directory was created for this attempt, so its time precedes the command's start, by the file system's
        // own clock.
        let metadata = fs::metadata(directory.path())
            .map_err(|error| TransferError::cannot_read(directory.path(), &error))?;

        Ok(Self {
            settings,
            stream,
            before: Contents::of(directory.path()),
            started: (metadata.mtime(), metadata.mtime_nsec()),
            directory,
            base,
            output,
        })
    }

    /// Returns the directory in which the command runs.
    pub fn work(&self) -> PathBuf {
        self.directory.work()
    }

    /// Returns the path that replaces `{out}`.
    pub fn staged(&self) -> Option<PathBuf> {
        Some(self.directory.path().join(self.output.as_ref()?))
    }

    /// Returns the command's error `text` without the scratch directory, whose name differs for each attempt.
    pub fn with_final_names(&self, text: &[u8]) -> Vec<u8> {
        let work = self.work().join("");
        let text = without(text, work.as_os_str().as_encoded_bytes());

        let directory = self.directory.path().join("");
        without(&text, directory.as_os_str().as_encoded_bytes())
    }

    /// Ends an attempt whose command has failed with this `stderr`. Fails if the disk is full.
    pub fn fail(mut self, stderr: &[u8]) -> Result<(), TransferError> {
        let has_sign = |sign: &&str| memmem::find(stderr, sign.as_bytes()).is_some();
        if let Some(sign) = FULL_DISK_SIGNS.into_iter().find(has_sign) {
            return Err(TransferError::Disk(format!(
                "the command has failed with: {sign}"
            )));
        }
        if let Err(error) = self.directory.probe() {
            let output = self.output.as_deref().map_or(Path::new("."), for_user);
            if let full @ TransferError::Disk(_) = TransferError::cannot_write(output, &error) {
                return Err(full);
            }
        }

        // The user's machine only looks for a hint in the report, so nothing depends on its arrival.
        let stderr = stderr.to_vec();
        let sent = self.stream.send(&CommandReport::Failed { stderr });
        let _ = sent.and_then(|()| self.stream.flush());
        Ok(())
    }

    /// Ends an attempt whose command has succeeded, and returns its output to the user's machine.
    pub fn succeed(mut self, must_stop: MustStop<'a>) -> Result<Returned, TransferError> {
        self.stream.must_stop = must_stop;
        if let Some(name) = self.base.as_deref().and_then(Base::changed_file) {
            return Err(TransferError::Failed(format!(
                "a command on this host has changed the base file `{}`, which all inputs share",
                shown(name)
            )));
        }

        let after = Contents::of(self.directory.path());
        match self.output.take() {
            Some(output) => self.return_output(&output, &after),
            None => self.check_unchanged(&after),
        }
    }

    /// Fails if the command's work would vanish with its directory.
    fn check_unchanged(&self, after: &Contents) -> Result<Returned, TransferError> {
        let mut touched = after.created_since(&self.before);
        touched.extend(after.changed_since(&self.before));

        if touched.is_empty() || self.settings.extra_files == Some(ExtraFiles::Delete) {
            return Ok(Returned {
                end: None,
                warning: None,
            });
        }
        Err(TransferError::Impossible(format!(
            "the command has created, changed or removed {} on the host, and nothing comes back without --output; \
             name the result with --output, or discard such changes with `--extra-files delete`",
            listed(&touched)
        )))
    }

    /// Sends `output` and the extra files that are kept to the user's machine. Other new files stay behind, with a
    /// warning. `after` is the directory's contents after the command. Fails if the output is missing, or if the
    /// command's real work would stay behind.
    fn return_output(
        &mut self,
        output: &Path,
        after: &Contents,
    ) -> Result<Returned, TransferError> {
        let mut created = after.created_since(&self.before);
        created.retain(|path| path != output);
        let Some(output_metadata) = after.0.get(output) else {
            return Err(TransferError::Failed(describe_missing(output, &created)));
        };

        let changed_or_removed = after.changed_since(&self.before);
        if output_metadata.is_file() && output_metadata.len() == 0 {
            self.check_empty_output(&created, &changed_or_removed)?;
        }

        // The extra files are all that the command has written, apart from the output.
        let changed = changed_or_removed
            .into_iter()
            .filter(|path| after.0.contains_key(path));
        let extras = created.into_iter().chain(changed).collect();
        self.send_with_extras(output, extras)
    }

    /// Fails if the real work of a command with an empty output would stay behind. Such an output only marks that the
    /// command has run, so the real work is whatever else it has done.
    fn check_empty_output(
        &self,
        created: &[PathBuf],
        changed_or_removed: &[PathBuf],
    ) -> Result<(), TransferError> {
        match self.settings.extra_files {
            None => fail_if_work_vanishes(&[created, changed_or_removed].concat()),
            Some(ExtraFiles::Keep) => fail_if_work_vanishes(changed_or_removed),
            Some(ExtraFiles::Delete) => Ok(()),
        }
    }

    /// Sends `output`, and those of the `extras` that `--extra-files` keeps.
    fn send_with_extras(
        &mut self,
        output: &Path,
        extras: Vec<PathBuf>,
    ) -> Result<Returned, TransferError> {
        let (mut to_send, to_warn_about) = match self.settings.extra_files {
            None => (Vec::new(), extras),
            Some(ExtraFiles::Keep) => select_kept_extras(extras, output)?,
            Some(ExtraFiles::Delete) => (Vec::new(), Vec::new()),
        };
        to_send.push(output.to_owned());
        let end = Some(self.send(output, &to_send)?);

        let warning = if to_warn_about.is_empty() {
            None
        } else {
            Some(describe_left(&to_warn_about))
        };
        Ok(Returned { end, warning })
    }

    /// Sends the `files` that stand beside `output`, and waits until the user's machine has committed or refused them.
    fn send(&mut self, output: &Path, files: &[PathBuf]) -> Result<AttemptEnd, TransferError> {
        let directory = self
            .directory
            .path()
            .join(output.parent().unwrap_or(output));
        let names = files.iter().filter_map(|path| path.file_name());
        let names: Vec<_> = names.map(PathBuf::from).collect();
        let destination = Destination::User {
            started: self.started,
        };

        let size = names
            .iter()
            .map(|name| size_of_tree(&directory.join(name)))
            .sum();
        self.stream.send(&CommandReport::Succeeded { size })?;
        match send_files(&mut self.stream, &directory, &names, destination) {
            // The user's machine says why before it closes the stream early.
            Ok(()) | Err(TransferError::Closed) => {}
            Err(error) => return Err(error),
        }

        match self.stream.receive()? {
            Verdict::Ended(end) => Ok(end),
            Verdict::NoRoom => Err(TransferError::NoRoomForOutput),
        }
    }
}

/// Splits `extras` into the files that `--extra-files keep` brings back, and those that stay behind. A file comes back
/// if it is beside `output`, and its name begins with the output's stem.
fn select_kept_extras(
    extras: Vec<PathBuf>,
    output: &Path,
) -> Result<(Vec<PathBuf>, Vec<PathBuf>), TransferError> {
    let is_beside_output = |path: &PathBuf| path.parent() == output.parent();
    let has_stem = |path: &PathBuf| {
        path.file_name()
            .is_some_and(|name| is_extra_of(name, output))
    };
    let (kept, left_behind): (Vec<_>, Vec<_>) = extras
        .into_iter()
        .partition(|path| has_stem(path) && is_beside_output(path));

    // If `keep` would keep nothing, the user expects files that cannot come back, such as the segments of a playlist.
    if kept.is_empty() && left_behind.iter().any(is_beside_output) {
        return Err(TransferError::Impossible(format!(
            "the command has written {}, but `--extra-files keep` brings back only names that begin with the output's \
             stem; rename the files, or make the output a directory",
            listed(&left_behind)
        )));
    }
    Ok((kept, left_behind))
}

/// Fails if a command with an empty output has `touched` files that do not come back.
fn fail_if_work_vanishes(touched: &[PathBuf]) -> Result<(), TransferError> {
    if touched.is_empty() {
        return Ok(());
    }

    Err(TransferError::Impossible(format!(
        "the command has created, changed or removed {} on the host, and only its empty output would come back; make \
         the command write its result to {{out}}, or discard such changes with `--extra-files delete`",
        listed(touched)
    )))
}

/// Prepares the place for the output with this `name`, and returns that place's path within `directory`.
///
/// The output has its own name in the command's working directory, so the command need not use `{out}`. That is not
/// possible if the name leads out of the working directory.
fn prepare_output_path(directory: &Subdirectory, name: &Path) -> Result<PathBuf, TransferError> {
    let place = match below_directory(name) {
        Some(name) => Path::new("work").join(name),
        None => Path::new("out").join(name.file_name().unwrap_or_default()),
    };
    let path = directory.path().join(&place);

    let created = fs::create_dir_all(path.parent().unwrap_or(&path));
    created.map_err(|error| TransferError::cannot_write(name, &error))?;

    // An older output may have arrived inside another directory, and must not pass for the new one.
    if fs::remove_file(&path).is_err() {
        remove_tree(&path);
    }
    if path.symlink_metadata().is_ok() {
        return Err(TransferError::Failed(format!(
            "cannot remove the older `{}` on the host",
            shown(name)
        )));
    }
    Ok(place)
}

/// Returns a `path` within an attempt's directory as the user knows it.
fn for_user(path: &Path) -> &Path {
    let mut components = path.components();
    components.next();
    components.as_path()
}

fn listed(paths: &[PathBuf]) -> String {
    let names: Vec<_> = paths.iter().map(|path| for_user(path).to_owned()).collect();
    enumerated(&names)
}

fn describe_missing(output: &Path, created: &[PathBuf]) -> String {
    let output = shown(for_user(output));
    if created.is_empty() {
        return format!("the command succeeded, but did not create `{output}`");
    }
    format!(
        "the command succeeded, but created {} instead of `{output}`",
        listed(created)
    )
}

fn describe_left(paths: &[PathBuf]) -> String {
    format!(
        "the command has also written {}, and such files are deleted on the host; `--extra-files keep` brings back \
         the files beside the output whose names begin with its stem (with --force for the outputs that exist), and \
         `--extra-files delete` silences this warning",
        listed(paths)
    )
}

fn without(text: &[u8], part: &[u8]) -> Vec<u8> {
    let mut result = Vec::new();
    let mut rest = text;
    while let Some(start) = memmem::find(rest, part) {
        result.extend_from_slice(&rest[..start]);
        rest = &rest[start + part.len()..];
    }

    result.extend_from_slice(rest);
    result
}
