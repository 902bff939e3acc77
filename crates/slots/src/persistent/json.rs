//! The messages of `--json-lines`.

use super::Reply;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::fmt::Display;
use wq_queue::task::{Task, headers};

#[derive(Serialize)]
struct Request<'a> {
    id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
    attempt: u64,
    headers: BTreeMap<&'a str, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    exchange: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    routing_key: Option<&'a str>,
}

#[derive(Deserialize)]
struct Response<'a> {
    id: String,
    /// The task's output in the command's reply. JSON `null` gives `Some`, not `None`, because a command whose function
    /// has no return value replies with `null`.
    #[serde(borrow, default, deserialize_with = "present")]
    output: Option<&'a RawValue>,
    output_base64: Option<&'a RawValue>,
    error: Option<&'a RawValue>,
}

fn present<'de, D: Deserializer<'de>>(value: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(value).map(Some)
}

/// Encodes the request line for a task.
pub(super) fn request(id: &str, task: &Task) -> serde_json::Result<Vec<u8>> {
    let body = std::str::from_utf8(&task.body).ok();
    let body_base64 = match body {
        Some(_) => None,
        None => Some(BASE64_STANDARD.encode(&task.body)),
    };
    let headers = task.properties.headers();
    let origin = task.origin();

    let mut line = serde_json::to_string(&Request {
        id,
        body,
        body_base64,
        attempt: headers::attempt(task),
        headers: headers
            .filter(|(name, _)| !headers::is_ours(name))
            .collect(),
        exchange: origin.as_ref().map(|origin| origin.exchange.as_str()),
        routing_key: origin.as_ref().map(|origin| origin.routing_key.as_str()),
    })?;

    // Escape Unicode's line separators. JSON allows them unescaped, but some programs would split the line there.
    if !line.is_ascii() {
        for separator in ['\u{85}', '\u{2028}', '\u{2029}'] {
            line = line.replace(separator, &format!("\\u{:04x}", u32::from(separator)));
        }
    }

    line.push('\n');
    Ok(line.into_bytes())
}

/// Decodes `line` if it is the reply to request `id`.
pub(super) fn reply(id: &str, line: &[u8]) -> Option<Reply> {
    match parse(line) {
        Some(Ok(response)) if response.id == id => decode(&response),
        // Fail the task if the line looks like a malformed reply. The command considers the task answered, so ignoring
        // the line would leave the slot waiting for ever.
        Some(Err(error)) if error.is_syntax() && resembles_reply(id, line) => {
            Some(malformed(error))
        }
        _ => None,
    }
}

/// Decodes the error or the output in `response`. Returns `None` if it has neither, and so is no reply.
fn decode(response: &Response<'_>) -> Option<Reply> {
    let decoded = if let Some(error) = response.error {
        text(error).map(|reason| Reply::refusal(reason.as_bytes()))
    } else if let Some(encoded) = response.output_base64 {
        text(encoded).map(|encoded| decode_base64_output(&encoded))
    } else {
        let output = response.output?;
        decode_output(output)
    };
    Some(decoded.unwrap_or_else(malformed))
}

/// A string brings its own line ending. Any other value gets a line of its own, or the outputs 1 and 2 would read as 12.
fn decode_output(value: &RawValue) -> serde_json::Result<Reply> {
    let mut output = text(value)?;
    if value.get() != "null" && !value.get().starts_with('"') {
        output.push('\n');
    }
    Ok(Reply::Output(output.into_bytes()))
}

fn decode_base64_output(encoded: &str) -> Reply {
    match BASE64_STANDARD.decode(encoded) {
        Ok(bytes) => Reply::Output(bytes),
        Err(error) => Reply::Error(format!("COMMAND sent invalid output_base64: {error}")),
    }
}

/// Returns the ID of the request to which `line` replies, if the line has the form of a reply.
pub(super) fn replied_id(line: &[u8]) -> Option<String> {
    let response = parse(line)?.ok()?;
    let result = response
        .output
        .or(response.output_base64)
        .or(response.error);
    result.map(|_| response.id)
}

/// Parses `line` as a reply, or returns `None` unless it starts with `{`. Without that check, Serde would also accept
/// an array of the fields.
fn parse(line: &[u8]) -> Option<serde_json::Result<Response<'_>>> {
    let line = line.trim_ascii();
    if !line.starts_with(b"{") {
        return None;
    }
    Some(serde_json::from_slice(line))
}

/// Whether `line`, which is not valid JSON, seems meant as a reply: it contains the request's `id` and one of a reply's
/// keys.
fn resembles_reply(id: &str, line: &[u8]) -> bool {
    let line = String::from_utf8_lossy(line);
    let has_key = |key| line.contains(&format!("\"{key}\":"));
    line.contains(&format!("\"{id}\""))
        && ["output", "output_base64", "error"]
            .into_iter()
            .any(has_key)
}

fn malformed(cause: impl Display) -> Reply {
    Reply::Error(format!(
        "COMMAND sent a reply that is not valid JSON: {cause}"
    ))
}

/// Returns the content of a JSON string, an empty text for `null`, and the JSON text of any other value. Fails if a
/// string has an unpaired surrogate.
fn text(value: &RawValue) -> serde_json::Result<String> {
    match value.get() {
        "null" => Ok(String::new()),
        json if json.starts_with('"') => serde_json::from_str(json),
        json => Ok(json.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_has_the_id_and_an_output_or_error() {
        let output = |bytes: &[u8]| Some(Reply::Output(bytes.to_vec()));
        for (line, expected) in [
            (r#"{"id":"a","output":"x\n"}"#, output(b"x\n")),
            (
                r#"{"id":"a","output":[1.50],"error":null}"#,
                output(b"[1.50]\n"),
            ),
            (r#"{"id":"a","output":"1"}"#, output(b"1")),
            (r#"{"id":"a","output":null}"#, output(b"")),
            (r#"{"id":"a","output_base64":"/w=="}"#, output(b"\xff")),
            (
                r#"{"id":"a","output":"x","error":""}"#,
                Some(Reply::refusal(b"")),
            ),
            (r#"{"id":"b","output":"x"}"#, None),
            (r#"{"id":"a","body":"x"}"#, None),
            (r#"["a","x",null,null]"#, None),
            ("loading", None),
        ] {
            assert_eq!(reply("a", line.as_bytes()), expected, "{line}");
        }
        let invalid = reply("a", br#"{"id":"a","output_base64":"?"}"#);
        assert!(matches!(invalid, Some(Reply::Error(_))));
    }

    #[test]
    fn a_malformed_reply_fails_its_task() {
        for line in [
            &br#"{"id":"a","output":"x\udcff"}"#[..],
            br#"{"id": "a", "output": NaN}"#,
            br#"{"error":"no "x"","id":"a"}"#,
            b"{\"id\":\"a\",\"output\":\"\xff\"}",
        ] {
            let reply = reply("a", line);
            assert!(matches!(reply, Some(Reply::Error(_))), "{reply:?}");
        }
        for log in [
            r#"{"id":"a","loss":NaN}"#,
            r#"{"id":"a","level":"error","loss":NaN}"#,
            r#"{"id":"b","output":NaN}"#,
            r#"{"id":"a","output":"shortened..."#,
            "{'id': 'a', 'output': 'x'}",
        ] {
            assert_eq!(reply("a", log.as_bytes()), None, "{log}");
        }
    }
}
