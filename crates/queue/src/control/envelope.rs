//! Encodes the control messages for workers as JSON objects with a protocol version, and limits their size when
//! decoding.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const PROTOCOL: u32 = 1;

/// The maximum size of a text field in a control message for workers. Longer texts are truncated, but a task ID always
/// fits.
pub const MAX_TEXT_BYTES: usize = 256;

/// Shortens `text` to at most `MAX_TEXT_BYTES`, and marks a cut with an ellipsis.
pub fn truncate(text: &mut String) {
    if text.len() > MAX_TEXT_BYTES {
        let room = MAX_TEXT_BYTES - '…'.len_utf8();
        let end = (0..=room).rfind(|end| text.is_char_boundary(*end));
        *text = format!("{}…", &text[..end.unwrap_or(0)]);
    }
}

#[derive(Serialize, Deserialize)]
struct Envelope<T> {
    protocol: u32,
    #[serde(flatten)]
    message: T,
}

pub fn encode(message: impl Serialize) -> Vec<u8> {
    let envelope = Envelope {
        protocol: PROTOCOL,
        message,
    };
    // Serializing plain structs to memory cannot fail.
    serde_json::to_vec(&envelope).unwrap_or_default()
}

pub fn decode<T: DeserializeOwned>(body: &[u8], max_bytes: usize) -> Option<T> {
    if body.len() > max_bytes {
        return None;
    }

    let envelope: Envelope<T> = serde_json::from_slice(body).ok()?;
    if envelope.protocol != PROTOCOL {
        return None;
    }
    Some(envelope.message)
}
