//! Parses a batch ID for the subcommands that take one.

use wq_admin::is_batch_id;

pub(super) fn batch_id(text: &str) -> Result<String, String> {
    if !is_batch_id(text) {
        return Err("a batch ID has 12 digits, 0 to 9 and a to f".to_owned());
    }
    Ok(text.to_ascii_lowercase())
}
