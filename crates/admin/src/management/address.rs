//! Parses the URL of the management API.

use percent_encoding::percent_decode_str;
use std::borrow::Cow;
use std::fmt;
use url::Url;
use wq_base::{Fault, Kind, Password, Scheme};

/// The URL of the management API, with optional credentials.
#[derive(Clone, Debug)]
pub struct Address {
    /// The URL without credentials.
    url: Url,
    pub(super) user: Option<String>,
    pub(super) password: Option<Password>,
}

impl Address {
    /// Parses the URL in `option` (the value of `--management`) or, without that, in
    /// `AMQP_MANAGEMENT_URL`. Returns `None` if no URL is given.
    pub fn given(option: Option<String>) -> Result<Option<Self>, Fault> {
        let url = option.or_else(|| std::env::var("AMQP_MANAGEMENT_URL").ok());
        let url = url.filter(|url| !url.is_empty());
        url.as_deref().map(Self::parse).transpose()
    }

    /// Parses an `http://` or `https://` URL, with or without user, password and path.
    ///
    /// # Errors
    /// [`Kind::Config`]. The message never quotes the URL, which may hold a password.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        let lower = text.to_ascii_lowercase();
        if !lower.starts_with("http://") && !lower.starts_with("https://") {
            return Err(invalid_url("it should look like http://HOST:15672"));
        }

        let mut url = Url::parse(text).map_err(|error| {
            invalid_url(&format!(
                "{error}; special characters in a password are percent-encoded, as %23 for #"
            ))
        })?;
        if url.query().is_some() || url.fragment().is_some() {
            return Err(invalid_url(
                "it contains a `?` or a `#`; in a password, write them as %3F and %23; elsewhere, remove them",
            ));
        }
        if url.path().contains('@') {
            return Err(invalid_url(
                "there is an `@` in its path; write %2F for a `/` in a password",
            ));
        }

        let user = match url.username() {
            "" => None,
            user => Some(decode(user)?),
        };
        let password = url.password().map(decode).transpose()?.map(Password::new);
        // The setters fail only for a URL without a host, which has no credentials.
        let _ = url.set_username("");
        let _ = url.set_password(None);

        Ok(Self {
            url,
            user,
            password,
        })
    }

    /// Returns whether the URL asks for plain TCP or for TLS.
    pub fn scheme(&self) -> Scheme {
        match self.url.scheme() {
            "https" => Scheme::Tls,
            _ => Scheme::Tcp,
        }
    }

    /// Returns the host name or IP address, without brackets.
    pub(super) fn host(&self) -> &str {
        let host = self.url.host_str().unwrap_or_default();
        host.trim_matches(['[', ']'])
    }
}

/// Formats the URL without credentials.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.url.as_str().trim_end_matches('/'))
    }
}

fn decode(part: &str) -> Result<String, Fault> {
    let text = percent_decode_str(part).decode_utf8();
    let to_fault = |_| invalid_url("its user or password is not UTF-8 after percent-decoding");
    text.map(Cow::into_owned).map_err(to_fault)
}

fn invalid_url(reason: &str) -> Fault {
    let text = format!("the URL of the management API cannot be used: {reason}");
    Fault::new(Kind::Config, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> (String, String, Option<String>, Option<String>) {
        let address = Address::parse(text).unwrap();
        let password = address.password.as_ref();
        let password = password.map(|password| password.reveal().to_owned());
        (
            address.to_string(),
            address.host().to_owned(),
            address.user,
            password,
        )
    }

    #[test]
    fn separates_credentials_from_the_url() {
        for (text, displayed, host) in [
            ("http://me:p%40%23@h:15672", "http://h:15672", "h"),
            (
                "HTTPS://me:p%40%23@[::1]:1/rabbit/",
                "https://[::1]:1/rabbit",
                "::1",
            ),
        ] {
            let (base, parsed_host, user, password) = parts(text);
            assert_eq!((base.as_str(), parsed_host.as_str()), (displayed, host));
            assert_eq!(user.as_deref(), Some("me"));
            assert_eq!(password.as_deref(), Some("p@#"));
        }
        let (base, _, user, password) = parts("http://localhost:15672/");
        assert_eq!(base, "http://localhost:15672");
        assert_eq!((user, password), (None, None));
    }

    #[test]
    fn rejects_invalid_urls_without_quoting_them() {
        for text in [
            "",
            "hunter2",
            "localhost:15672",
            "amqp://me:hunter2@h",
            "http://",
            "http://me:hunter2#@h",
            "http://me:hunter2?@h",
            "http://me:hunter2/@h",
            "http://me:h/unter2@h",
            "http://me:hunter2@h:port",
            "http://h/?x=hunter2",
            "http://me:hunter2%ff@h",
        ] {
            let fault = Address::parse(text).unwrap_err();
            assert_eq!(fault.kind, Kind::Config, "{text}");
            assert!(!fault.to_string().contains("unter2"), "{fault}");
        }
    }
}
