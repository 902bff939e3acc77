//! Digests of bytes.

use ring::digest::{SHA256, digest};

/// Returns the first 64 bits of the SHA-256 hash of `bytes`.
pub fn short_digest(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA256, bytes);
    u64::from_be_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default())
}
