//! The extended attribute in which a file remembers what it was made from. docs/formats.md describes its text.

use super::file_info::{FileInfo, Version};
use super::rules::Inputs;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use rustix::fs::{XattrFlags, lgetxattr, lsetxattr};
use rustix::io::Errno;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::{fmt, str};

const ATTRIBUTE: &str = "user.work-queue";

const FORMAT: &str = "1";

/// The longest stamp in bytes, which has room for about 100 input files. ext4 stores no more than 4 kB per file.
pub(super) const MAX_SIZE: usize = 4000;

/// Stands last among the inputs of a stamp if something that the input named was lost while the command ran.
pub(super) const CONSUMED: Version = Version {
    size: 0,
    modified: 0,
};

const OWNER_WRITES: u32 = 0o200;

#[cfg(test)]
thread_local! {
    /// Lets a test use any disk as a disk without extended attributes.
    pub(super) static WITHOUT_ATTRIBUTES: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::AsRefStr, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Role {
    Output,
    /// A file that `--extra-files keep` has put beside an output.
    Extra,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub role: Role,
    /// For an output, the digest of the command and its values. For an extra file, the digest of its output's name.
    pub maker: u64,
    /// The version of the stamped file itself.
    pub own: Version,
    pub inputs: Vec<Version>,
    /// The name of the next extra file in the same directory. The chain lets a later attempt find the whole set without
    /// listing the directory.
    pub next: Option<OsString>,
}

impl Stamp {
    /// Reads the stamp of `path`, if it has one for this `role`.
    pub(super) fn read(path: &Path, role: Role) -> Option<Self> {
        let mut text = [0; MAX_SIZE];
        let length = lgetxattr(path, ATTRIBUTE, &mut text).ok()?;

        let stamp = Self::parse(str::from_utf8(text.get(..length)?).ok()?)?;
        Some(stamp).filter(|stamp| stamp.role == role)
    }

    /// Stamps the file at `path`, which `file` describes, and returns whether that was possible.
    pub(super) fn write(&self, path: &Path, file: &FileInfo) -> bool {
        #[cfg(test)]
        if WITHOUT_ATTRIBUTES.get() {
            return false;
        }

        // A file with several names may be one of the user's own files, which the command has linked.
        if !file.is_directory() && (!file.is_file() || file.links > 1) {
            return false;
        }

        self.overwrite(path)
    }

    /// Stamps the file at `path`, which is known to be an output, and returns whether that was possible.
    pub(super) fn overwrite(&self, path: &Path) -> bool {
        set_attribute(path, ATTRIBUTE, self.to_string().as_bytes())
    }

    pub(super) fn has_consumed(&self) -> bool {
        self.inputs.last() == Some(&CONSUMED)
    }

    /// Whether the stamped output, which `file` describes, is unchanged. The size and time of a directory say little
    /// about its content, so a directory counts as unchanged.
    pub(super) fn is_intact(&self, file: &FileInfo) -> bool {
        file.is_directory() || self.own.matches(file.version)
    }

    fn parse(text: &str) -> Option<Self> {
        let (text, next) = match text.split_once(" +") {
            Some((text, name)) => (text, Some(parse_name(name)?)),
            None => (text, None),
        };

        let mut words = text.split(' ');
        if words.next()? != FORMAT {
            return None;
        }

        Some(Self {
            role: words.next()?.parse().ok()?,
            maker: u64::from_str_radix(words.next()?, 16).ok()?,
            own: parse_version(words.next()?)?,
            inputs: words.map(parse_version).collect::<Option<_>>()?,
            next,
        })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{FORMAT} {} {:016x}", self.role.as_ref(), self.maker)?;
        for Version { size, modified } in [&self.own].into_iter().chain(&self.inputs) {
            write!(f, " {size}@{modified}")?;
        }

        if let Some(name) = &self.next {
            write!(
                f,
                " +{}",
                percent_encode(name.as_encoded_bytes(), NON_ALPHANUMERIC)
            )?;
        }
        Ok(())
    }
}

/// Compares the `current` input files with the `stamped` ones. The files are matched by their order, so they may move.
pub(super) fn compare(stamped: &[Version], current: &[Version]) -> Inputs {
    let mut unmatched = stamped.iter();
    for version in current {
        if !unmatched.any(|stamped| stamped.matches(*version)) {
            return Inputs::Changed;
        }
    }

    if current.len() < stamped.len() {
        Inputs::Fewer
    } else {
        Inputs::Same
    }
}

/// Sets the extended attribute `name` of `path`, and returns whether that was possible.
pub(super) fn set_attribute(path: &Path, name: &str, value: &[u8]) -> bool {
    if value.len() > MAX_SIZE {
        return false;
    }

    let set = || lsetxattr(path, name, value, XattrFlags::empty());
    match set() {
        Err(Errno::ACCESS) => with_write_permission(path, set).is_some_and(|set| set.is_ok()),
        result => result.is_ok(),
    }
}

/// Decodes the name of a file, which must not lead to another directory.
fn parse_name(word: &str) -> Option<OsString> {
    let name = OsString::from_vec(percent_decode_str(word).collect());
    Some(
        Path::new(&name)
            .file_name()
            .filter(|last| *last == name)?
            .to_owned(),
    )
}

fn parse_version(word: &str) -> Option<Version> {
    let (size, modified) = word.split_once('@')?;
    Some(Version {
        size: size.parse().ok()?,
        modified: modified.parse().ok()?,
    })
}

/// Runs `action` while the read-only file `path` is writable, which setting an attribute requires.
fn with_write_permission<T>(path: &Path, action: impl FnOnce() -> T) -> Option<T> {
    let original = path.metadata().ok()?.permissions();
    fs::set_permissions(path, Permissions::from_mode(original.mode() | OWNER_WRITES)).ok()?;

    let result = action();
    let _ = fs::set_permissions(path, original);
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "1 output 00000000000000ff 9@-5 1@10 2@20 +a%2Ets";

    #[test]
    fn only_the_documented_text_is_a_stamp() {
        assert_eq!(Stamp::parse(TEXT).unwrap().to_string(), TEXT);
        for text in [
            "",
            "1",
            "2 output ff 9@5",
            "1 other ff 9@5",
            "1 output ff 9@5 x",
            "1 output ff 9@5 +..",
            "1 output ff 9@5 +a%2Fb",
        ] {
            assert_eq!(Stamp::parse(text), None, "{text}");
        }
    }

    #[test]
    fn input_files_are_matched_in_order() {
        let stamp = Stamp::parse(TEXT).unwrap();
        for (current, expected) in [
            ("1@10 2@20", Inputs::Same),
            ("2@20", Inputs::Fewer),
            ("", Inputs::Fewer),
            ("2@20 1@10", Inputs::Changed),
            ("1@10 2@19", Inputs::Changed),
            ("3@10", Inputs::Changed),
            ("1@10 2@20 2@20", Inputs::Changed),
        ] {
            let versions: Vec<_> = current.split(' ').filter_map(parse_version).collect();
            assert_eq!(compare(&stamp.inputs, &versions), expected, "{current}");
        }
    }
}
