//! The second extended attribute of an output, which is read unless the stamp leaves no doubt. The outputs of release 1.2.0
//! and earlier lack it. docs/formats.md describes its fields.

use super::file_info::Version;
use super::stamp::{MAX_SIZE, set_attribute};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};
use rustix::fs::lgetxattr;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

const ATTRIBUTE: &str = "user.work-queue.details";

const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct Details {
    /// The digest of the command, without the path of the working directory.
    pub command: u64,
    /// The digests of the values that the command got: as they were typed, and without their spelling and their files.
    pub values: [u64; 2],
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileName>,
    /// The directory that the input is, if it is a single value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<Directory>,
    /// If an input file grew while the command ran, the versions of the input files afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grown: Option<Vec<Version>>,
    /// If the output is a directory, the digest of the input files, unless one is too large.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contents: Option<u64>,
    /// If the output is a directory, the digest of its tree as the command has left it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tree: Option<u64>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Directory {
    pub name: FileName,
    /// The inode number and the time of creation.
    pub birth: (u64, Option<i128>),
    pub modified: i128,
}

/// A percent-encoded path.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct FileName(String);

impl FileName {
    pub(super) fn of(path: &Path) -> Self {
        Self(percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED).to_string())
    }

    pub(super) fn to_path(&self) -> PathBuf {
        OsString::from_vec(percent_decode_str(&self.0).collect()).into()
    }
}

impl Details {
    pub(super) fn read(path: &Path) -> Option<Self> {
        let mut text = [0; MAX_SIZE];
        let length = lgetxattr(path, ATTRIBUTE, &mut text).ok()?;
        serde_json::from_slice(text.get(..length)?).ok()
    }

    pub(super) fn write(&self, path: &Path) {
        let json = serde_json::to_vec(self).unwrap_or_default();
        if !set_attribute(path, ATTRIBUTE, &json) {
            // `cp -a {} {out}` may have copied the details of the input.
            set_attribute(path, ATTRIBUTE, b"");
        }
    }

    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().map(FileName::to_path).collect()
    }
}
