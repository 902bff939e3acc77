//! Copies a task's body into the headers of its result, so that a process that collects results can show the body even
//! if it did not send the task.

use super::message::Task;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use wq_amqp::Properties;
use wq_base::truncated_line;

/// The maximum number of bytes of a task's body that are copied into the headers of its result message. A limit is
/// needed because all headers must fit into one AMQP frame of 128 KiB. Few bodies exceed it, because a body usually
/// goes on a command line.
const MAX_COPIED_BYTES: usize = 16 * 1024;

/// The header of a result that holds a copy of the task's body, if the body is UTF-8.
const BODY: &str = "task-body";
/// The header of a result that holds a base64 copy of the task's body, if the body is not UTF-8.
const BODY_BASE64: &str = "task-body-base64";
/// The header of a result that holds the size of the task's whole body, in bytes.
const SIZE: &str = "task-size";

/// A task's body, or its beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskBody {
    /// The body, or its beginning.
    pub bytes: Vec<u8>,
    /// The size of the whole body in bytes.
    pub size: usize,
}

impl TaskBody {
    /// Wraps a complete body.
    pub fn whole(bytes: Vec<u8>) -> Self {
        let size = bytes.len();
        Self { bytes, size }
    }

    /// Keeps only as much of a task's `body` as fits into the headers of the task's result, along with its full size.
    pub fn repeated(body: &[u8]) -> Self {
        Self {
            bytes: prefix(body).to_vec(),
            size: body.len(),
        }
    }

    /// Reads the copy of the task's body from the headers of a `result`. Returns `None` if there is no copy, as in
    /// results from older workers.
    pub fn from_result(result: &Properties) -> Option<Self> {
        let text = result.header(BODY).map(String::into_bytes);
        let bytes = text.or_else(|| BASE64_STANDARD.decode(result.header(BODY_BASE64)?).ok())?;
        let size = result.header(SIZE).and_then(|size| size.parse().ok());

        // Do not trust the size header: the body is at least as large as the part that was copied.
        let size = size.unwrap_or(0).max(bytes.len());
        let bytes = prefix(&bytes).to_vec();
        Some(Self { bytes, size })
    }

    /// Whether `bytes` holds the whole body rather than only its beginning.
    pub fn is_whole(&self) -> bool {
        self.bytes.len() == self.size
    }

    /// Formats the body as one escaped, truncated line.
    pub fn line(&self) -> String {
        truncated_line(&self.bytes, self.size)
    }
}

impl Task {
    /// Adds the task's body and size to the properties of its result.
    pub fn copy_body_to(&self, result: Properties) -> Properties {
        let body = prefix(&self.body);
        let result = result.with_header(SIZE, self.body.len().to_string());
        match std::str::from_utf8(body) {
            Ok(text) => result.with_header(BODY, text.to_owned()),
            Err(_) => result.with_header(BODY_BASE64, BASE64_STANDARD.encode(body)),
        }
    }
}

/// Removes the copy of the task's body from the headers of a `result`.
pub fn without_body(result: Properties) -> Properties {
    result.without_header(BODY).without_header(BODY_BASE64)
}

/// Returns at most the first `MAX_COPIED_BYTES` of `body`, without splitting a UTF-8 character.
fn prefix(body: &[u8]) -> &[u8] {
    let Some(cut) = body.get(..MAX_COPIED_BYTES) else {
        return body;
    };
    match std::str::from_utf8(cut) {
        Err(error) if error.error_len().is_none() => &cut[..error.valid_up_to()],
        _ => cut,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(body: &[u8]) -> TaskBody {
        let task = Task {
            body: body.to_vec().into(),
            properties: Properties::persistent(),
        };
        let result = task.copy_body_to(Properties::default());
        TaskBody::from_result(&result).unwrap()
    }

    #[test]
    fn a_result_repeats_its_task() {
        for body in [&b""[..], b"convert a.jpg", b"\xff\0\n", "ä".as_bytes()] {
            let task = round_trip(body);
            assert!(task.is_whole());
            assert_eq!(task.bytes, body);
            assert_eq!(task, TaskBody::repeated(body));
        }
        assert_eq!(TaskBody::from_result(&Properties::default()), None);
    }

    #[test]
    fn a_long_body_is_truncated() {
        let text = "x".to_owned() + &"ä".repeat(MAX_COPIED_BYTES);
        let binary = vec![0xff; MAX_COPIED_BYTES + 1];
        for (body, len) in [
            // A character of two bytes does not fit any more.
            (text.as_bytes(), MAX_COPIED_BYTES - 1),
            (&binary, MAX_COPIED_BYTES),
        ] {
            let task = round_trip(body);
            assert_eq!((task.bytes.len(), task.size), (len, body.len()));
            assert_eq!(task.bytes, body[..len]);
            assert_eq!(task, TaskBody::repeated(body));
            assert!(!task.is_whole());
        }
    }

    #[test]
    fn an_invalid_size_is_ignored() {
        let result = Properties::default()
            .with_header(BODY, "four".to_owned())
            .with_header(SIZE, "-1".to_owned());
        assert!(TaskBody::from_result(&result).unwrap().is_whole());
        let result = Properties::default().with_header(BODY_BASE64, "?".to_owned());
        assert_eq!(TaskBody::from_result(&result), None);
    }
}
