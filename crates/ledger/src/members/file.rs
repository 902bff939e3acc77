//! The file with an entry for each input that was put into a group: its digest, and the group's position in four
//! little-endian bytes. An entry that a power cut has lost only makes its input run again.

use crate::MAX_DIGESTS;
use crate::matching::Digest;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

const FILE: &str = "members";

const DIGEST_SIZE: usize = size_of::<Digest>();
const ENTRY_SIZE: usize = DIGEST_SIZE + size_of::<u32>();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    pub digest: Digest,
    /// The position of the input's group.
    pub group: u32,
}

impl Member {
    /// The group of an input that has left its group, because it was sent in another one or must run again.
    pub(crate) const REVOKED: u32 = 0;

    fn decode(entry: &[u8; ENTRY_SIZE]) -> Self {
        let [digest @ .., a, b, c, d] = *entry;
        Self {
            digest,
            group: u32::from_le_bytes([a, b, c, d]),
        }
    }

    fn encode(&self) -> impl Iterator<Item = u8> {
        self.digest.into_iter().chain(self.group.to_le_bytes())
    }
}

pub struct MemberFile {
    file: File,
    count: u64,
}

impl MemberFile {
    /// Returns the number of entries in the file in `directory`.
    pub fn count(directory: &Path) -> io::Result<u64> {
        match directory.join(FILE).metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            metadata => Ok(metadata?.len() / ENTRY_SIZE as u64),
        }
    }

    pub fn read(directory: &Path) -> io::Result<Vec<Member>> {
        let bytes = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes?,
        };
        Ok(bytes.as_chunks().0.iter().map(Member::decode).collect())
    }

    /// Opens the file in `directory` for a job that has `groups` positions. Removes the entries of any later group, which a
    /// crash has kept from being sent, because another group will get its position.
    pub fn open(directory: &Path, groups: u64) -> io::Result<Self> {
        let members = Self::read(directory)?;
        let known = members
            .iter()
            .take_while(|member| u64::from(member.group) <= groups);
        let count = known.count() as u64;

        let mut options = File::options();
        options.write(true).create(true).mode(0o600);
        let file = options.open(directory.join(FILE))?;

        if file.metadata()?.len() > offset_of(count) {
            file.set_len(offset_of(count))?;
            file.sync_data()?;
        }
        Ok(Self { file, count })
    }

    /// Appends `members`, up to one more than [`MAX_DIGESTS`].
    pub fn append(&mut self, members: &[Member]) -> io::Result<()> {
        let room =
            usize::try_from((MAX_DIGESTS + 1).saturating_sub(self.count)).unwrap_or(usize::MAX);
        let members = &members[..members.len().min(room)];

        let bytes: Vec<u8> = members.iter().flat_map(Member::encode).collect();
        self.file.write_all_at(&bytes, offset_of(self.count))?;
        self.count += members.len() as u64;
        Ok(())
    }

    /// Takes the inputs at these `entries` out of their groups, and waits until that is on disk.
    pub fn revoke(&mut self, entries: &[u32]) -> io::Result<()> {
        if entries.is_empty() {
            return Ok(());
        }

        for entry in entries
            .iter()
            .map(|entry| u64::from(*entry))
            .filter(|entry| *entry < self.count)
        {
            let group = offset_of(entry) + DIGEST_SIZE as u64;
            self.file
                .write_all_at(&Member::REVOKED.to_le_bytes(), group)?;
        }
        self.file.sync_data()
    }
}

fn offset_of(entry: u64) -> u64 {
    entry * ENTRY_SIZE as u64
}
