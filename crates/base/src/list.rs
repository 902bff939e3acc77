//! The entries of a list of tasks, and their positions, which generated task IDs hold.

use std::num::NonZeroU64;
use uuid::Uuid;

/// One entry of a list of tasks, such as a line or a CSV row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListRecord {
    /// The position in the list, counted from 1. Empty entries are counted only with `--keep-empty`.
    pub number: u64,
    pub body: Vec<u8>,
    /// The terminator, such as a newline, that follows the body in the `--unsent` file. It is set
    /// even if the input's last line had none.
    pub end: &'static [u8],
    /// With `worker run --output`, the position of another input whose output file has the same name.
    pub same_output_as: Option<NonZeroU64>,
}

impl ListRecord {
    pub fn new(number: u64, body: Vec<u8>, end: &'static [u8]) -> Self {
        Self {
            number,
            body,
            end,
            same_output_as: None,
        }
    }
}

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
pub fn position_of_uuid(id: Uuid) -> u64 {
    let (high, low) = id.as_u64_pair();
    (((high & 0xfff) << 14) | ((low >> 48) & 0x3fff)) + 1
}
