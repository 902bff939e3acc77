//! Extracts from a generated task ID the task's position in the list that `new_task` sent.

use uuid::Uuid;

/// The highest position in a list of tasks that a generated task ID can hold. The ID has 26 bits for the position, so
/// in a longer list the positions start again from 1.
pub const MAX_POSITION_OF_ID: u64 = 1 << 26;

/// Returns the position, from 1, that the generated task ID `id` holds. Returns `None` if `id` was not generated for
/// the batch (the `new_task` call) with the ID `batch`.
pub fn position_of_id(id: &str, batch: &str) -> Option<u64> {
    if !id.ends_with(batch) {
        return None;
    }

    Uuid::try_parse(id).ok().map(position_of_uuid)
}

/// Like [`position_of_id`], for a generated task ID that is already parsed.
pub(super) fn position_of_uuid(id: Uuid) -> u64 {
    let (high, low) = id.as_u64_pair();
    (((high & 0xfff) << 14) | ((low >> 48) & 0x3fff)) + 1
}
