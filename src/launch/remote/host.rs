//! An entry of `-S`.

use crate::cli::positive;
use std::num::NonZeroU16;
use std::str::FromStr;

/// A host, written as `[SLOTS/]DESTINATION`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// The destination for `ssh`, or `:` for this machine.
    pub(super) name: String,
    /// Replaces `--concurrency` on this host.
    pub(super) slots: Option<NonZeroU16>,
}

impl Host {
    pub(super) fn is_local(&self) -> bool {
        self.name == ":"
    }

    /// The name in messages.
    pub(super) fn label(&self) -> &str {
        if self.is_local() {
            "this machine"
        } else {
            &self.name
        }
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (slots, name) = match text.trim().split_once('/') {
            Some((slots, name)) if slots != "ssh:" => (Some(slots), name),
            _ => (None, text.trim()),
        };
        let slots = slots.map(positive).transpose();
        let slots = slots.map_err(|why| format!("the slots before `/` are invalid: {why}"))?;
        if name.is_empty() {
            return Err("a host's name is empty".to_owned());
        }
        if name.starts_with('-') || name.contains("@-") {
            return Err("a host's name cannot start with `-`".to_owned());
        }
        if name.contains(|c: char| c.is_whitespace() || c.is_control()) {
            let text = "separate hosts with commas, and put options for ssh in ~/.ssh/config";
            return Err(text.to_owned());
        }
        let name = name.to_owned();
        Ok(Self { name, slots })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_parsed() {
        for (text, slots, name) in [
            ("node1", 0, "node1"),
            (" 8/me@node1", 8, "me@node1"),
            ("2/:", 2, ":"),
            ("ssh://node1:2222", 0, "ssh://node1:2222"),
            ("3/ssh://node1:2222", 3, "ssh://node1:2222"),
        ] {
            let host: Host = text.parse().unwrap();
            assert_eq!((host.slots, &*host.name), (NonZeroU16::new(slots), name));
        }
        for text in [
            "",
            "8/",
            "0/a",
            "x/a",
            "-oX=y",
            "2/-v",
            "me@-v",
            "ssh -p 2 a",
            "a\nb",
        ] {
            assert!(text.parse::<Host>().is_err(), "{text}");
        }
    }
}
