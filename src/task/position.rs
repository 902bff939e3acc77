//! The position of a task in its list, which a generated ID contains.

use uuid::Uuid;

/// The highest position that an ID can hold. Its sequence number has 26 bits, so the positions of a longer list repeat.
pub const MAX_POSITION_OF_ID: u64 = 1 << 26;

/// Returns the position of a task among those of `batch`, from 1, if `id` was generated for that batch.
pub fn position_of_id(id: &str, batch: &str) -> Option<u64> {
    let uuid = Uuid::try_parse(id.ends_with(batch).then_some(id)?).ok()?;
    let (high, low) = uuid.as_u64_pair();
    Some((((high & 0xfff) << 14) | ((low >> 48) & 0x3fff)) + 1)
}
