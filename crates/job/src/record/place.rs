//! Identifies the working directory of a job, whichever path leads to it.

use super::word::Word;
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// The maximum length of each list of paths that a job stores for its working directory: the symbolic links to it, and
/// their targets. Without a limit, a link such as `current` would add a target with every deployment.
const MAX_PATHS: usize = 32;

/// The working directory of a job, as stored in its record. A job can be resumed from the real directory in which it
/// was started. If it was started through a symbolic link, it can also be resumed through that link, even after the
/// link has been pointed to another directory.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Place {
    home: Word,
    /// The paths with a symbolic link in them through which the user has reached this directory, as they were typed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    links: Vec<Word>,
    /// The real directories in which the job has run since one of its symbolic links was redirected, the latest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    visited: Vec<Word>,
    /// The identity of the directory in which the job last ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    identity: Option<Identity>,
}

/// Distinguishes a directory from a new directory of the same name.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
struct Identity {
    device: u64,
    inode: u64,
    /// The directory's creation time since 1970, if the file system records it. It is needed besides the inode, because
    /// a new directory often gets the inode of a deleted directory.
    created: Option<Duration>,
}

impl Identity {
    fn of(directory: &Path) -> Option<Self> {
        let metadata = directory.metadata().ok()?;
        let created = metadata.created().ok();
        Some(Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            created: created.and_then(|time| time.duration_since(UNIX_EPOCH).ok()),
        })
    }
}

impl Place {
    /// Describes the working directory `typed`, a path as the user or the shell gave it. The directory need not exist
    /// yet.
    pub fn of(typed: &Path) -> Self {
        let mut place = Self::without_identity(typed);
        if typed.is_absolute() {
            place.identity = Identity::of(typed);
        }
        place
    }

    /// Describes a directory by its path `typed` alone, without its inode. Releases up to 0.6.0 recorded only the path.
    pub(crate) fn without_identity(typed: &Path) -> Self {
        let home = real_path(typed);
        let typed = normalized(typed);
        let links = if typed == home {
            Vec::new()
        } else {
            vec![typed.as_path().into()]
        };

        Self {
            links,
            home: home.as_path().into(),
            visited: Vec::new(),
            identity: None,
        }
    }

    /// Returns the directory in which the job last ran, with symbolic links resolved.
    pub fn latest(&self) -> PathBuf {
        real_path(&self.visited.last().unwrap_or(&self.home).to_path())
    }

    /// Whether `self` and `call`, the working directory of a later invocation, were reached through the same symbolic
    /// link.
    pub(crate) fn has_link_of(&self, call: &Self) -> bool {
        call.links.iter().any(|link| self.links.contains(link))
    }

    /// Whether `call` is where the job was started, or was reached through a symbolic link that the job has used.
    pub(crate) fn is_reached_by(&self, call: &Self) -> bool {
        self.has_link_of(call) || real_path(&self.home.to_path()) == call.home.to_path()
    }

    /// Whether both jobs are known to have last run in one directory, and not only under one path. The devices are not
    /// compared, because their numbers can change at a reboot.
    pub fn is_same_directory(&self, other: &Self) -> bool {
        let Some((own, others)) = self.identity.zip(other.identity) else {
            return false;
        };
        own.inode == others.inode
            && own.created == others.created
            && self.latest() == other.latest()
    }

    /// Returns the job's working directory, updated for a resumed run in the directory `call`. If `call` is unrelated
    /// to the old directory, which happens when the user has selected the job by name, `call` replaces it.
    pub(crate) fn followed_by(mut self, call: Self) -> Self {
        if !self.is_reached_by(&call) && !self.visited.contains(&call.home) {
            return call;
        }

        for link in call.links {
            remember(&mut self.links, link);
        }
        if call.home != self.home || !self.visited.is_empty() {
            remember(&mut self.visited, call.home);
        }
        self.identity = call.identity;
        self
    }
}

/// Moves or appends `path` to the end of `paths`, and drops the oldest paths beyond `MAX_PATHS`.
fn remember(paths: &mut Vec<Word>, path: Word) {
    paths.retain(|other| *other != path);
    paths.push(path);
    paths.drain(..paths.len().saturating_sub(MAX_PATHS));
}

/// Returns `path` without `.` components and without a trailing slash.
fn normalized(path: &Path) -> PathBuf {
    let components = path.components();
    components
        .filter(|part| *part != Component::CurDir)
        .collect()
}

/// Resolves the symbolic links in the part of `path` that exists. A relative path is not resolved, because it is a
/// `--workdir` on the remote hosts (`-S`) rather than a local directory.
fn real_path(path: &Path) -> PathBuf {
    if !path.is_absolute() {
        return normalized(path);
    }

    let resolve = |ancestor: &Path| {
        let rest = path.strip_prefix(ancestor).ok()?;
        Some(ancestor.canonicalize().ok()?.join(rest))
    };
    let real = path.ancestors().find_map(resolve);
    normalized(real.as_deref().unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_job_stays_with_its_directory_and_follows_its_link() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let is_reached = |job: &Place, name: &str| job.is_reached_by(&Place::of(&path(name)));
        for day in ["monday", "tuesday"] {
            fs::create_dir(path(day)).unwrap();
        }
        symlink("monday", path("latest")).unwrap();
        let job = Place::of(&path("latest/"));
        fs::remove_file(path("latest")).unwrap();
        symlink("tuesday", path("latest")).unwrap();
        for name in ["monday", "./monday/", "tuesday/../monday", "latest"] {
            assert!(is_reached(&job, name), "{name}");
        }
        assert!(!is_reached(&job, "tuesday"));

        let job = job.followed_by(Place::of(&path("latest")));
        assert!(job.latest().ends_with("tuesday"));
        assert!(!is_reached(&job, "tuesday"));
        let job = job.followed_by(Place::of(&path("monday")));
        assert!(job.latest().ends_with("monday"));
        assert!(is_reached(&job, "latest"));
    }

    #[test]
    fn a_renamed_directory_is_reached_only_if_its_old_name_leads_there() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        fs::create_dir(path("draft")).unwrap();
        let job = Place::of(&path("draft"));
        fs::rename(path("draft"), path("final")).unwrap();
        assert!(!job.is_reached_by(&Place::of(&path("final"))));

        symlink("final", path("draft")).unwrap();
        assert!(job.is_reached_by(&Place::of(&path("final"))));
    }
}
