//! Lists the files that an input names before its command starts, to find out later whether any of them has gone.

use super::file_info::{FileInfo, Version};
use super::rules::Loss;
use super::staging::is_attempts_name;
use super::target::{Source, Survey};
use super::tree::contains;
use super::{parent, short_digest};
use std::collections::HashMap;
use std::fs::{self, DirEntry};
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::DirEntryExt as _;
use std::path::Path;

/// The most entries that are listed inside an input's directories, which bounds what the inventory costs a success.
const MAX_ENTRIES: usize = 4000;

/// The first word of a stored inventory whose directories were listed.
const LISTED: u64 = 1;

/// The first word of a stored inventory whose directories have too many entries to be listed.
const UNLISTED: u64 = 2;

/// The digest of a name, and a number that changes if another file takes that name.
type Entry = [u64; 2];

pub(super) struct Inventory {
    entries: Vec<Entry>,
    /// If the input's directories were too large to be listed, the time at which the inventory was stored. Removing a
    /// file changes the time of its directory, so any later time counts as a loss.
    unlisted_since: Option<i128>,
}

impl Inventory {
    /// Lists the sources in `survey`, and stores the list in `file` for the case that this process is killed.
    pub(super) fn take(survey: &Survey, file: &Path) -> io::Result<Self> {
        let mut entries = source_entries(survey);
        let nested = nested_entries(survey, MAX_ENTRIES);
        let kind = if nested.is_some() { LISTED } else { UNLISTED };
        entries.extend(nested.into_iter().flatten());

        if !entries.is_empty() {
            let header = [kind, entries.len() as u64];
            let words = header.iter().chain(entries.as_flattened());
            fs::write(
                file,
                words
                    .flat_map(|word| word.to_le_bytes())
                    .collect::<Vec<_>>(),
            )?;
        }
        Ok(Self::new(entries, kind, file))
    }

    /// Reads the inventory that an attempt has stored in `file`. Returns `None` if the file is missing or incomplete.
    pub(super) fn load(file: &Path) -> Option<Self> {
        let bytes = fs::read(file).ok()?;
        let word =
            |bytes: &[u8]| u64::from_le_bytes(bytes.first_chunk().copied().unwrap_or_default());
        let mut pairs = bytes
            .as_chunks::<16>()
            .0
            .iter()
            .map(|pair| [word(pair), word(&pair[8..])]);

        let [kind, count] = pairs.next()?;
        let entries: Vec<_> = pairs.collect();
        if ![LISTED, UNLISTED].contains(&kind) || entries.len() as u64 != count {
            return None;
        }
        Some(Self::new(entries, kind, file))
    }

    fn new(entries: Vec<Entry>, kind: u64, file: &Path) -> Self {
        let stored_at = || FileInfo::of(file).map_or(i128::MIN, |file| file.version.modified);
        let unlisted_since = if kind == UNLISTED {
            Some(stored_at())
        } else {
            None
        };
        Self {
            entries,
            unlisted_since,
        }
    }

    /// Returns what has been lost between this inventory and the survey `now`, for an attempt to make `output`.
    pub(super) fn loss(&self, now: &Survey, output: &Path) -> Loss {
        self.compare(now, output, usize::MAX)
    }

    /// Like [`Self::loss`], but quick enough for every success: it may overlook a loss deep in a large directory.
    pub(super) fn evident_loss(&self, now: &Survey, output: &Path) -> Loss {
        self.compare(now, output, MAX_ENTRIES)
    }

    fn compare(&self, now: &Survey, output: &Path, limit: usize) -> Loss {
        let mut current = source_entries(now);
        let mut unlisted_loss = Loss::Nothing;
        match self.unlisted_since {
            Some(time) => unlisted_loss = loss_by_time(now, output, time, limit),
            None => current.extend(nested_entries(now, usize::MAX).into_iter().flatten()),
        }

        let current: HashMap<u64, u64> = current.into_iter().map(Into::into).collect();
        let losses = self
            .entries
            .iter()
            .map(|[name, version]| match current.get(name) {
                None => Loss::Name,
                Some(found) if found != version => Loss::Content,
                Some(_) => Loss::Nothing,
            });
        losses.fold(unlisted_loss, Loss::max)
    }
}

/// Returns what an attempt without an inventory may have lost, such as an attempt of release 0.7.0. Its input named
/// `count` existing files and directories.
pub(super) fn loss_by_count(count: usize, now: &Survey) -> Loss {
    if count > now.count() {
        Loss::Name
    } else if count > 0 && directories(now).next().is_some() {
        Loss::Content
    } else {
        Loss::Nothing
    }
}

fn source_entries(survey: &Survey) -> Vec<Entry> {
    let entry = |source: &Source| {
        let Version { size, modified } = source.file.version;
        let version = if source.file.is_file() {
            short_digest(format!("{size}@{modified}").as_bytes())
        } else {
            0
        };
        [source.index as u64, version]
    };

    let own_inputs = survey.own_inputs.iter().map(|index| [*index as u64, 0]);
    survey.sources.iter().map(entry).chain(own_inputs).collect()
}

/// Lists everything inside the directories that the input names. Returns `None` if there are over `limit` entries.
fn nested_entries(survey: &Survey, limit: usize) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    for directory in directories(survey) {
        let walked = walk(&directory.path, |entry, path| {
            if entries.len() == limit {
                return ControlFlow::Break(());
            }

            let relative = path.strip_prefix(&directory.path).unwrap_or(path);
            let name = short_digest(relative.as_os_str().as_encoded_bytes());
            // The inode number comes with the name, whereas the size and time would cost a system call for each file.
            entries.push([name ^ directory.index as u64, entry.ino()]);
            ControlFlow::Continue(())
        });
        if walked.is_break() {
            return None;
        }
    }
    Some(entries)
}

/// Returns what may have been lost since `time` from directories that were too large to be listed.
fn loss_by_time(survey: &Survey, output: &Path, time: i128, limit: usize) -> Loss {
    let changed = directories(survey).filter(|root| has_changed_below(&root.path, time, limit));

    // A directory that receives outputs changes all the time, which is no reason to stop retrying.
    let losses = changed.map(|root| {
        if contains(&root.path, parent(output)) {
            Loss::Content
        } else {
            Loss::Name
        }
    });
    losses.max().unwrap_or(Loss::Nothing)
}

/// Whether `root`, or a directory among the first `limit` entries below it, has changed since `time`.
fn has_changed_below(root: &Path, time: i128, limit: usize) -> bool {
    let has_changed =
        |path: &Path| FileInfo::of(path).is_none_or(|file| file.version.modified >= time);
    if has_changed(root) {
        return true;
    }

    let mut count = 0;
    let mut is_changed = false;
    let _ = walk(root, |entry, path| {
        count += 1;
        is_changed = is_directory(entry) && has_changed(path);
        if is_changed || count == limit {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    is_changed
}

fn directories(survey: &Survey) -> impl Iterator<Item = &Source> {
    survey
        .sources
        .iter()
        .filter(|source| source.file.is_directory())
}

/// Visits all that can be read below `root`, except for the directories of attempts. Links are not followed.
fn walk(
    root: &Path,
    mut visit: impl FnMut(&DirEntry, &Path) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let mut pending = vec![root.to_owned()];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            if is_attempts_name(entry.file_name().as_encoded_bytes()) {
                continue;
            }

            let path = entry.path();
            visit(&entry, &path)?;
            if is_directory(&entry) {
                pending.push(path);
            }
        }
    }
    ControlFlow::Continue(())
}

fn is_directory(entry: &DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_dir())
}
