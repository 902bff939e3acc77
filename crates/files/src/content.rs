//! The digest of a small file's content, which tells a file that was only touched or copied from one that has changed.

use ring::digest::{SHA256, digest};
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use twox_hash::XxHash3_64;

/// The size of the largest file that gets a digest, in bytes.
const MAX_SIZE: u64 = 1 << 20;

/// Returns the digest of the regular file at `path`, which has `size` bytes. Returns `None` if the file is too large or
/// cannot be read.
pub fn content_digest(path: &Path, size: u64) -> Option<u64> {
    if size > MAX_SIZE {
        return None;
    }

    let mut content = Vec::with_capacity(size.try_into().ok()?);
    File::open(path)
        .ok()?
        .take(size)
        .read_to_end(&mut content)
        .ok()?;
    // A job hashes every small input file, one after another, which SHA-256 would hold up.
    Some(XxHash3_64::oneshot(&content))
}

/// Returns the first 64 bits of the SHA-256 hash of `bytes`.
pub fn short_digest(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA256, bytes);
    u64::from_be_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default())
}
