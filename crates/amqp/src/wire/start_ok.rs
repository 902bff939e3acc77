//! Sets the client properties of `connection.start-ok`, for which amiquip has no API.
//!
//! The properties give the connection a name in RabbitMQ's listings and announce extra capabilities.

use super::frames::{Frame, METHOD, frame};

/// The class and method IDs of `connection.start-ok`.
pub(super) const START_OK: [u8; 4] = [0, 10, 0, 11];

/// The protocol extensions that this client announces to the broker. amiquip alone would announce only the first two.
/// Of the others, `authentication_failure_close` makes RabbitMQ report bad credentials immediately, instead of closing
/// the socket silently after three seconds.
const CAPABILITIES: [&str; 5] = [
    "consumer_cancel_notify",
    "connection.blocked",
    "authentication_failure_close",
    "publisher_confirms",
    "basic.nack",
];

/// Rebuilds a `connection.start-ok` with this program's client properties.
pub(super) fn rewrite(original: Frame<'_>, connection_name: &str) -> Option<Vec<u8>> {
    let table_len = u32::from_be_bytes(original.payload.get(4..8)?.try_into().ok()?);
    // Keep the mechanism, response and locale that follow the properties.
    let rest = original.payload.get(8 + table_len as usize..)?;

    let payload = [&START_OK, &client_properties(connection_name)[..], rest].concat();
    Some(frame(METHOD, 0, &payload))
}

fn client_properties(connection_name: &str) -> Vec<u8> {
    let capabilities = CAPABILITIES.map(|name| field(name, b't', &[1])).concat();
    let texts = [
        ("product", "work-queue"),
        ("version", env!("CARGO_PKG_VERSION")),
        ("platform", "Rust"),
        ("connection_name", connection_name),
    ];
    let texts = texts.map(|(name, text)| field(name, b'S', &length_prefixed(text.as_bytes())));
    let capabilities = field("capabilities", b'F', &length_prefixed(&capabilities));

    length_prefixed(&[texts.concat(), capabilities].concat())
}

/// Encodes a field of an AMQP table. `name` always fits the limit of 255 bytes, because callers pass short constants.
fn field(name: &str, kind: u8, value: &[u8]) -> Vec<u8> {
    let length = u8::try_from(name.len()).unwrap_or(u8::MAX);
    [&[length], name.as_bytes(), &[kind], value].concat()
}

/// Prefixes `bytes` with their 32-bit length.
fn length_prefixed(bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes(), bytes].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::frames::HEADER_LEN;

    fn start_ok(properties: &[u8], rest: &[u8]) -> Vec<u8> {
        frame(
            METHOD,
            0,
            &[&START_OK[..], &length_prefixed(properties), rest].concat(),
        )
    }

    #[test]
    fn replaces_only_the_client_properties() {
        let rest = b"\x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US";
        let original = start_ok(b"\x01aS\0\0\0\x01b", rest);
        let frame = rewrite(Frame::complete(&original).unwrap(), "worker host:1").unwrap();
        assert_eq!(
            frame.len(),
            HEADER_LEN + 1 + u32::from_be_bytes(frame[3..7].try_into().unwrap()) as usize
        );
        assert!(frame.ends_with(&[&rest[..], &[0xce]].concat()));
        let name = b"connection_nameS\0\0\0\x0dworker host:1";
        assert!(frame.windows(name.len()).any(|part| part == name));
    }

    #[test]
    fn ignores_properties_with_an_invalid_length() {
        let malformed = start_ok(b"", b"");
        let malformed = [&malformed[..11], &[0xff; 4], &malformed[15..]].concat();
        assert!(rewrite(Frame::complete(&malformed).unwrap(), "x").is_none());
    }
}
