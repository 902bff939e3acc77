//! Queue names as the user gives them.

use super::auxiliary::Auxiliary;
use crate::task::ShortString;
use std::fmt;
use std::str::FromStr;
use wq_base::escape;

/// The default name of the work queue, which is the name that RabbitMQ's tutorial uses.
pub const DEFAULT_QUEUE: &str = "task_queue";

/// A queue name of 1 to 255 bytes that the broker does not reserve. The names of its auxiliary
/// queues add a suffix and may be too long, so they are checked when they are used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueName(String);

impl QueueName {
    /// Returns the name as it is sent to the broker, not escaped for display.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the default name of this queue's dead-letter queue.
    pub fn dead_letters(&self) -> Self {
        Self(Auxiliary::DeadLetters.name(self))
    }
}

impl AsRef<str> for QueueName {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

/// Fails if a queue `name` contains a line break. RabbitMQ strips line breaks when it declares a
/// queue, and then cannot find the queue.
pub(super) fn reject_line_breaks(name: &str) -> Result<&str, String> {
    if name.contains(['\r', '\n']) {
        return Err("a queue name cannot contain a line break".to_owned());
    }
    Ok(name)
}

impl FromStr for QueueName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.starts_with("amq.") {
            return Err("names that begin with `amq.` are reserved for the broker".to_owned());
        }

        reject_line_breaks(text)?
            .parse()
            .map(|ShortString(name)| Self(name))
    }
}

/// Displays the name escaped.
impl fmt::Display for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape(self.0.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_cannot_be_declared_are_refused() {
        assert!("".parse::<QueueName>().is_err());
        assert!("amq.gen-x".parse::<QueueName>().is_err());
        assert!("photos\r".parse::<QueueName>().is_err());
        assert!("q".repeat(256).parse::<QueueName>().is_err());
        assert!("q".repeat(255).parse::<QueueName>().is_ok());
        assert_eq!(
            "a\x1bb".parse::<QueueName>().unwrap().to_string(),
            r"a\x1bb"
        );
    }
}
