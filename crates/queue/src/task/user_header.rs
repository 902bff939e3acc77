//! Parses and validates the custom message headers and the AMQP short strings that the user gives on the command line.

use std::str::FromStr;

/// The maximum length of an AMQP short string. amiquip does not check it, and a longer string
/// corrupts the stream.
pub(crate) const SHORT_STRING_MAX: usize = 255;

/// A non-empty AMQP short string: 1 to 255 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortString(pub String);

impl FromStr for ShortString {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.len() {
            0 => Err("it is empty".to_owned()),
            1..=SHORT_STRING_MAX => Ok(Self(text.to_owned())),
            len => Err(format!(
                "it has {len} bytes, and AMQP allows {SHORT_STRING_MAX}"
            )),
        }
    }
}

/// A custom message header, which the user gives as `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub(super) name: String,
    pub(super) value: String,
}

impl FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((name, value)) = text.split_once('=') else {
            return Err("it should look like NAME=VALUE".to_owned());
        };
        let ShortString(name) = name.parse().map_err(|why| format!("its name: {why}"))?;

        // Reject the reserved names. RabbitMQ routes by `CC` and `BCC`, which must be lists, and writes `x-` headers
        // such as `x-death`. `worker` writes `task-` headers.
        let lower = name.to_ascii_lowercase();
        if ["cc", "bcc"].contains(&lower.as_str()) || lower.starts_with("x-") {
            return Err(format!("`{name}` is reserved by RabbitMQ"));
        }
        if lower.starts_with("task-") {
            return Err("headers that begin with `task-` are reserved for the worker".to_owned());
        }

        Ok(Self {
            name,
            value: value.to_owned(),
        })
    }
}
