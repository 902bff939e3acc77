//! The *cuts* of a job: the places where a group of `-n N` has ended early, because its list ended there. Only after a cut may
//! the other inputs of a group run by themselves.
//!
//! The job's file has a digest for each cut, of N and the inputs before it. An entry that a power cut has lost only makes its
//! group outdated.

use crate::matching::{Digest, digest_of};
use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::num::NonZeroU32;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use wq_base::group::join_group;

const FILE: &str = "cuts";

#[derive(Default)]
pub struct Cuts {
    /// The cuts of the job that is running, and those of the other jobs with its command line.
    own: HashSet<Digest>,
    others: HashSet<Digest>,
    unsaved: Vec<Digest>,
}

impl Cuts {
    /// Adds the cuts of the job in `directory`.
    pub fn load(&mut self, directory: &Path, is_own: bool) -> io::Result<()> {
        let bytes = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes?,
        };

        let cuts = if is_own {
            &mut self.own
        } else {
            &mut self.others
        };
        cuts.extend(bytes.as_chunks().0);
        Ok(())
    }

    /// Whether a group of `size` has ended after these `inputs`.
    pub fn has(&self, size: NonZeroU32, inputs: &[Vec<u8>]) -> bool {
        let cut = digest(size, inputs);
        self.own.contains(&cut) || self.others.contains(&cut)
    }

    pub fn add(&mut self, size: NonZeroU32, inputs: &[Vec<u8>]) {
        let cut = digest(size, inputs);
        if self.own.insert(cut) {
            self.unsaved.push(cut);
        }
    }

    /// Appends the new cuts to the file in `directory`, over any torn last entry.
    pub fn save(&mut self, directory: &Path) -> io::Result<()> {
        if self.unsaved.is_empty() {
            return Ok(());
        }

        let mut options = File::options();
        options.write(true).create(true).mode(0o600);
        let file = options.open(directory.join(FILE))?;

        let length = file.metadata()?.len();
        let end = length - length % size_of::<Digest>() as u64;
        file.write_all_at(self.unsaved.as_flattened(), end)?;
        self.unsaved.clear();
        Ok(())
    }
}

fn digest(size: NonZeroU32, inputs: &[Vec<u8>]) -> Digest {
    digest_of(&[&size.get().to_le_bytes()[..], &join_group(inputs)].concat())
}
