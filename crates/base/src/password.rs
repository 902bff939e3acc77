//! A password type that cannot be printed by accident, and the password file.

use crate::fault::{Fault, Kind};
use crate::file::read_bounded;
use crate::text::strip_bom;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use std::fmt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The size limit of a password file. OAuth 2 tokens, the longest passwords, take a few KiB.
const MAX_FILE_KIB: u64 = 64;

/// A password. `Debug` prints asterisks, and there is no `Display`.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// Reads a password file, ignoring a byte order mark and one trailing line ending.
    pub fn read(path: &Path) -> Result<Self, Fault> {
        let invalid = |reason: String| {
            let text = format!("cannot read the password file {}: {reason}", path.display());
            Fault::new(Kind::Config, text)
        };

        let bytes = read_bounded(path, MAX_FILE_KIB).map_err(|error| invalid(error.to_string()))?;
        let text = strip_bom(&bytes).map_err(invalid)?;
        let text = std::str::from_utf8(text).map_err(|_| invalid("it is not UTF-8".into()))?;

        let password = match text.strip_suffix('\n') {
            Some(line) => line.strip_suffix('\r').unwrap_or(line),
            None => text,
        };

        let reason = match password {
            _ if password.contains('\0') => "it contains a NUL byte",
            "" => "it is empty, or its first line is empty",
            _ if password.ends_with('\n') => "there is a blank line after the password",
            _ => return Ok(Self(password.to_owned())),
        };
        Err(invalid(reason.to_owned()))
    }

    /// Describes a likely mistake in typing or saving the password, such as a trailing space, for the
    /// message about a refused login. The description reveals nothing else about the password.
    pub fn oddity(&self) -> Option<&'static str> {
        let text = self.0.as_str();
        let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}');
        let is_quoted = |quote| text.starts_with(quote) && text.ends_with(quote);

        if text.contains(['\n', '\r']) {
            Some("contains a line break")
        } else if text.ends_with(is_blank) {
            Some("ends with a space or other whitespace")
        } else if text.starts_with(is_blank) {
            Some("begins with a space or other whitespace")
        } else if ['"', '\''].into_iter().any(is_quoted) {
            Some("is in quotes")
        } else {
            None
        }
    }

    /// If the password is an OAuth 2 token in the form of a JWT, and has expired, returns when it did.
    pub(crate) fn past_expiry(&self) -> Option<SystemTime> {
        let claims = self.0.split('.').nth(1)?;
        let claims = BASE64_URL_SAFE_NO_PAD.decode(claims).ok()?;
        let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;

        let expiry = UNIX_EPOCH.checked_add(Duration::from_secs(claims["exp"].as_u64()?))?;
        (expiry <= SystemTime::now()).then_some(expiry)
    }

    /// Returns the password as plain text. Use it only for authentication.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}
