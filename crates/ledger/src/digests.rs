//! The file with a digest of each input, in the order of their positions.

use crate::matching::Digest;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

pub(super) const FILE: &str = "digests";

/// The maximum number of inputs whose hashes a job stores in order to recognize them when it is resumed. Without a
/// limit, inputs from an endless pipe would fill the disk. A job with more inputs stores exactly one extra hash, as a
/// sign that it has exceeded the limit.
pub const MAX_DIGESTS: u64 = 10_000_000;

const SIZE: u64 = size_of::<Digest>() as u64;

pub struct DigestFile {
    file: File,
    count: u64,
}

impl DigestFile {
    /// Returns the number of input hashes in the digest file in `directory`.
    pub fn count(directory: &Path) -> io::Result<u64> {
        match directory.join(FILE).metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            metadata => Ok(metadata?.len() / SIZE),
        }
    }

    /// Returns the hash of the input at `position` from the digest file in `directory`, if the file has it.
    pub fn get(directory: &Path, position: u64) -> io::Result<Option<Digest>> {
        if !(1..=Self::count(directory)?).contains(&position) {
            return Ok(None);
        }

        let mut digest = Digest::default();
        File::open(directory.join(FILE))?.read_exact_at(&mut digest, (position - 1) * SIZE)?;
        Ok(Some(digest))
    }

    /// Calls `take` with an iterator over the input hashes in the digest file in `directory`.
    pub fn read<T>(
        directory: &Path,
        take: impl FnOnce(&mut dyn Iterator<Item = Digest>) -> T,
    ) -> io::Result<T> {
        let count = Self::count(directory)?;
        if count == 0 {
            return Ok(take(&mut std::iter::empty()));
        }

        let mut file = BufReader::new(File::open(directory.join(FILE))?);
        let mut result = Ok(());
        let taken = take(&mut (0..count).map_while(|_| {
            let mut digest = Digest::default();
            result = file.read_exact(&mut digest);
            result.is_ok().then_some(digest)
        }));
        result.map(|()| taken)
    }

    /// Opens the file of input hashes in `directory` for appending, after cutting or padding it to hold the hashes of
    /// `inputs` inputs. The padding is zeros, which stand for hashes that were lost in a power cut.
    pub fn open(directory: &Path, inputs: u64) -> io::Result<Self> {
        let mut options = File::options();
        options.append(true).create(true).mode(0o600);
        let file = options.open(directory.join(FILE))?;

        let count = inputs.min(MAX_DIGESTS + 1);
        file.set_len(Self::count(directory)?.min(count) * SIZE)?;
        file.set_len(count * SIZE)?;
        Ok(Self { file, count })
    }

    pub fn append(&mut self, digests: &[Digest]) -> io::Result<()> {
        let room = usize::try_from(MAX_DIGESTS + 1 - self.count).unwrap_or(usize::MAX);
        let digests = &digests[..digests.len().min(room)];

        self.file.write_all(digests.as_flattened())?;
        self.count += digests.len() as u64;
        Ok(())
    }
}
