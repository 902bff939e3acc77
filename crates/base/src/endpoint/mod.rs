//! Parses broker URLs into address, vhost, credentials and connection options.

#[cfg(test)]
mod fuzz;
mod query;

pub use query::UrlOptions;

use crate::fault::{Fault, Kind};
use crate::password::Password;
use crate::text::is_terminal_control;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use query::Query;
use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;
use url::Url;

/// The default ports of `amqp://` and `amqps://`, as registered with IANA.
const AMQP_PORT: u16 = 5672;
const AMQPS_PORT: u16 = 5671;

/// The transport of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// `amqp://`: plain TCP.
    Tcp,
    /// `amqps://`: TLS.
    Tls,
}

/// The SASL authentication mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMechanism {
    /// PLAIN: user name and password.
    Password,
    /// EXTERNAL: the TLS client certificate.
    Certificate,
}

/// One node of a broker, with the vhost and the credentials to use there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Plain TCP or TLS.
    pub scheme: Scheme,
    /// The authentication mechanism.
    pub auth_mechanism: AuthMechanism,
    /// Host name or IP address, without brackets.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// The virtual host, after percent-decoding.
    pub vhost: String,
    /// The user name, after percent-decoding.
    pub user: String,
    /// The password, after percent-decoding.
    pub password: Password,
    /// The server name to request and verify in the TLS handshake. `None` means that the host's name is used.
    pub server_name: Option<String>,
    /// The connection options from the URL's query string, such as `?heartbeat=30`.
    pub options: UrlOptions,
}

impl Endpoint {
    /// Parses an `amqp://` or `amqps://` URL.
    ///
    /// The defaults are user `guest`, password `guest`, host `localhost` and port 5672, or 5671
    /// with TLS. An empty path, `/` and Celery's `//` all mean the vhost `/`; other vhosts are
    /// percent-encoded. The query may contain RabbitMQ's URI parameters.
    ///
    /// # Errors
    /// [`Kind::Config`]. The message never quotes the URL, which may contain a password.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        if has_stray_comma(text) {
            return Err(invalid_url(
                "a comma is not followed by amqp:// or amqps://; write each node as a complete \
                 URL, and write %2C for a comma within a URL",
            ));
        }

        let url = Url::parse(text).map_err(|error| invalid_url(&syntax_hint(text, error)))?;
        let (scheme, default_port) = match url.scheme() {
            "amqp" => (Scheme::Tcp, AMQP_PORT),
            "amqps" => (Scheme::Tls, AMQPS_PORT),
            // This includes text without a scheme, because `localhost:5672` parses as a URL with the scheme
            // `localhost`.
            _ => {
                return Err(invalid_url(
                    "it should look like amqp://user:password@host:5672/vhost, or begin with \
                     amqps:// for TLS",
                ));
            }
        };

        if url.fragment().is_some() {
            return Err(invalid_url(
                "it contains a `#`; write %23 for a `#` in a password, or use --password-file",
            ));
        }

        if has_dot_segment(text) {
            return Err(invalid_url(
                "a vhost named `.` or `..` cannot be written in a URL",
            ));
        }

        let user = match url.username() {
            "" => "guest",
            user => user,
        };
        let password = url.password().unwrap_or("guest");

        let query = match url.query() {
            Some(text) => Query::parse(text)?,
            None => Query::default(),
        };
        if query.expects_tls && scheme != Scheme::Tls {
            return Err(invalid_url(
                "`verify` is for TLS, but amqp:// is not encrypted; write amqps://",
            ));
        }

        Ok(Self {
            scheme,
            auth_mechanism: query.auth_mechanism.unwrap_or(AuthMechanism::Password),
            host: host(&url)?,
            port: url.port().unwrap_or(default_port),
            vhost: vhost(url.path())?,
            user: decode(user, "user name")?,
            password: Password::new(decode(password, "password")?),
            server_name: query.server_name,
            options: query.options,
        })
    }

    /// Returns the address as `host:port`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }

    /// Whether the host is this machine.
    pub fn is_loopback(&self) -> bool {
        let address = self.host.parse::<IpAddr>();
        address.map_or(self.host == "localhost", |address| address.is_loopback())
    }

    /// Whether the broker is Amazon MQ: the host, or the TLS server name when a tunnel is used, has the
    /// form `BROKER.mq.REGION.DOMAIN` with a domain of AWS.
    pub fn is_amazon_mq(&self) -> bool {
        const DOMAINS: [&str; 3] = ["amazonaws.com", "amazonaws.com.cn", "on.aws"];
        [&self.host]
            .into_iter()
            .chain(&self.server_name)
            .any(|name| {
                let name = name.trim_end_matches('.').to_ascii_lowercase();
                let labels: Vec<&str> = name.splitn(4, '.').collect();
                matches!(labels[..], [_, "mq", _, domain] if DOMAINS.contains(&domain))
            })
    }
}

/// Formats the URL without the password and the query.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.scheme {
            Scheme::Tcp => "amqp://",
            Scheme::Tls => "amqps://",
        })?;

        if self.auth_mechanism == AuthMechanism::Password {
            write!(f, "{}@", utf8_percent_encode(&self.user, RESERVED))?;
        }

        f.write_str(&self.address())?;
        match self.vhost.as_str() {
            "/" => Ok(()),
            vhost => write!(f, "/{}", utf8_percent_encode(vhost, RESERVED)),
        }
    }
}

/// The characters to percent-encode in the user name and vhost.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

fn host(url: &Url) -> Result<String, Fault> {
    let host = url.host_str().unwrap_or_default();
    match decode(host.trim_matches(['[', ']']), "host")? {
        host if host.is_empty() => Ok("localhost".to_owned()),
        // Reject control characters, because the host is printed in messages and no valid host name contains them.
        host if host.contains(is_terminal_control) => {
            Err(invalid_url("its host contains control characters"))
        }
        host => Ok(host),
    }
}

/// Whether `url` has a comma outside its credentials. Such a comma suggests a list of URLs in which a later URL lacks
/// its `amqp://`.
fn has_stray_comma(url: &str) -> bool {
    let after_credentials = url.split_once('@').map_or(url, |(_, rest)| rest);
    after_credentials.contains(',')
}

/// Whether the URL's path contains `.` or `..`. The URL parser resolves such segments, which would silently select
/// another vhost.
fn has_dot_segment(url: &str) -> bool {
    let before_query = url.split('?').next().unwrap_or_default();
    let path = before_query.to_ascii_lowercase().replace("%2e", ".");
    path.split('/')
        .skip(3)
        .any(|part| [".", ".."].contains(&part))
}

/// Splits a comma-separated list of URLs. Only a comma that precedes a scheme is a separator, so a
/// password may contain commas.
pub fn split_urls(list: &str) -> Vec<&str> {
    let mut urls = Vec::new();
    let mut start = 0;

    for (comma, _) in list.match_indices(',') {
        if starts_with_scheme(list[comma + 1..].trim_start()) {
            urls.push(list[start..comma].trim());
            start = comma + 1;
        }
    }

    urls.push(list[start..].trim());
    urls
}

fn starts_with_scheme(text: &str) -> bool {
    ["amqp:", "amqps:"].iter().any(|scheme| {
        let prefix = text.get(..scheme.len());
        prefix.is_some_and(|prefix| prefix.eq_ignore_ascii_case(scheme))
    })
}

fn vhost(path: &str) -> Result<String, Fault> {
    match path.strip_prefix('/').unwrap_or(path) {
        "" | "/" => Ok("/".to_owned()),
        path if path.contains('@') => Err(invalid_url(
            "there is an `@` in its path; write %2F for a `/` in a password, %40 for an `@` in a \
             vhost, or use --password-file",
        )),
        path if path.to_ascii_lowercase().starts_with("%2f/") => Err(invalid_url(
            "its path continues after the vhost %2F; drop the last part, and name the queue with --queue",
        )),
        path if path.contains('/') => Err(invalid_url(
            "its path has several parts, but a vhost is one part; drop the last part if it names a queue or an \
             exchange, or write %2F for a `/` in the vhost",
        )),
        path => {
            let vhost = decode(path, "vhost")?;
            if vhost.len() > 255 {
                return Err(invalid_url("its vhost is longer than 255 bytes"));
            }
            Ok(vhost)
        }
    }
}

fn decode(part: &str, name: &str) -> Result<String, Fault> {
    let text = percent_decode_str(part).decode_utf8();
    let to_fault = |_| invalid_url(&format!("its {name} is not UTF-8 after percent-decoding"));
    text.map(Cow::into_owned).map_err(to_fault)
}

/// Explains why a URL does not parse. The usual cause is an unencoded special character in the
/// password: in `amqp://me:a#b@host`, the `#` ends the authority.
fn syntax_hint(text: &str, error: url::ParseError) -> String {
    if text.is_empty() {
        return "it is empty".to_owned();
    }
    if text.starts_with(['"', '\'', '\u{201c}', '\u{201e}', '\u{2018}']) {
        return "it begins with a quotation mark; remove the quotes (some environment files keep \
            them in the value)"
            .to_owned();
    }
    if text.contains(char::is_whitespace) {
        return "it contains a space; separate several URLs with commas".to_owned();
    }
    if !text.contains("://") {
        return "it should look like amqp://user:password@host:5672/vhost".to_owned();
    }

    // Cut off the credentials, the scheme and the path, which leaves the host and the port.
    let address = text.rsplit(['@']).next().unwrap_or_default();
    let address = address.rsplit("://").next().unwrap_or_default();
    let address = address.split('/').next().unwrap_or_default();
    if !address.starts_with('[') && address.matches(':').count() > 1 {
        return "an IPv6 address needs brackets: amqp://[::1]:5672".to_owned();
    }

    if text.contains('@') {
        return format!(
            "{error}; if the password contains one of # / ? % [ ] @ : then percent-encode it (%23 \
             for #), or use --password-file"
        );
    }

    error.to_string()
}

fn invalid_url(reason: &str) -> Fault {
    Fault::new(
        Kind::Config,
        format!("the broker's URL cannot be used: {reason}"),
    )
}

/// Returns `url` with `password` inserted, so that the URL can be passed to a child process. An invalid URL is returned
/// unchanged.
pub fn with_password(url: &str, password: &Password) -> String {
    let Ok(mut url) = Url::parse(url) else {
        return url.to_owned();
    };

    if url.username().is_empty() {
        let _ = url.set_username("guest");
    }

    // Commas in the password are percent-encoded too, because commas separate the URLs in a list.
    let password = utf8_percent_encode(password.reveal(), NON_ALPHANUMERIC).to_string();
    let _ = url.set_password(Some(&password));

    url.into()
}

#[cfg(test)]
mod tests;
