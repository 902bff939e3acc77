//! RabbitMQ's management HTTP API, asked for what AMQP does not tell: how many tasks of a queue are
//! unacknowledged, and how many wait in its delay queues, whatever their delays.
//!
//! `address` is where it is, `request` one question over HTTP.

mod request;

use crate::amqp::OpenOptions;
use crate::base::{Endpoint, Fault, Kind, LogIn, Password, Scheme, WhenCancelled, escape, within};
use crate::queues::QueueName;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use request::{Request, TOO_LATE};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;
use std::time::{Duration, Instant};
use url::Url;

/// How long all questions may take together.
const LIMIT: Duration = Duration::from_secs(5);

/// Without the statistics, which are seconds old: the numbers of this moment.
const TOTALS: &str = "disable_stats=true&enable_queue_totals=true";

/// What the API tells of a work queue.
#[derive(Clone, Copy, Debug)]
pub struct QueueStats {
    /// How many tasks workers hold.
    pub unacknowledged: u64,
    /// How many tasks are delayed, if it lists queues.
    pub delayed: Option<u64>,
}

/// The management API of a broker.
#[derive(Clone)]
pub struct Management {
    request: Request,
    vhost: String,
    when_cancelled: WhenCancelled,
}

impl Management {
    /// The API at `address`, of the broker at `endpoint`, whose credentials are used unless the
    /// address has its own. `options` are those for the broker.
    ///
    /// # Errors
    /// [`Kind::SetUp`] if there are no credentials.
    pub fn new(
        address: &Address,
        endpoint: &Endpoint,
        options: &OpenOptions,
    ) -> Result<Self, Fault> {
        let user = match (&address.user, endpoint.log_in) {
            (Some(user), _) => user.clone(),
            (None, LogIn::Password) => endpoint.user.clone(),
            (None, LogIn::Certificate) => {
                let text = "the management API needs a user and a password, and the broker's URL \
                            logs in by certificate; write them into the URL of --management";
                return Err(Fault::new(Kind::SetUp, text));
            }
        };
        let password: &Password = address.password.as_ref().unwrap_or(&endpoint.password);
        Ok(Self {
            request: Request::new(address, user, password, &options.tls),
            vhost: endpoint.vhost.clone(),
            when_cancelled: options.when_cancelled.clone(),
        })
    }

    /// Asks about `queue`.
    ///
    /// # Errors
    /// [`Kind::Interrupted`] when the user wants to stop, otherwise why the API tells nothing.
    pub fn ask(&self, queue: &QueueName) -> Result<QueueStats, Fault> {
        let (api, queue) = (self.clone(), queue.clone());
        let told = within(LIMIT, &self.when_cancelled, move || {
            let deadline = Instant::now() + LIMIT;
            Ok(QueueStats {
                unacknowledged: api.unacknowledged(&queue, deadline)?,
                delayed: api.delayed(&queue, deadline)?,
            })
        });
        // Its host's name may not be found in time.
        told.unwrap_or_else(|| Err(self.request.failed(TOO_LATE)))
    }

    fn unacknowledged(&self, queue: &QueueName, deadline: Instant) -> Result<u64, Fault> {
        let name = queue.as_str();
        // As a part of a path these lead elsewhere, also percent-encoded.
        if !matches!(name, "." | "..") {
            let of_queue = format!("/{}?{TOTALS}", encoded(name));
            if let Some(count) = count(&self.queues(&of_queue, deadline)?) {
                return Ok(count);
            }
        }
        // Before RabbitMQ 3.13.1 only a list of queues has the totals.
        let pattern = encoded(&format!("^{}$", quoted(name)));
        let list = format!("?{TOTALS}&page=1&page_size=1&use_regex=true&name={pattern}");
        let found = self.queues(&list, deadline)?;
        let mut items = found["items"].as_array().into_iter().flatten();
        let item = items.find(|item| item["name"] == name);
        item.and_then(count).ok_or_else(|| {
            let vhost = escape(self.vhost.as_bytes());
            self.request.failed(&format!(
                "it tells no number for queue `{queue}` in vhost `{vhost}`; is the queue's node down?"
            ))
        })
    }

    fn delayed(&self, queue: &QueueName, deadline: Instant) -> Result<Option<u64>, Fault> {
        let pattern = encoded(&format!(r"^{}\.delay\.[0-9]+$", quoted(queue.as_str())));
        let mut sum = 0;
        for page in 1_u64.. {
            // 500 is the most.
            let list = format!(
                "?{TOTALS}&columns=messages_ready&page={page}&page_size=500&use_regex=true&name={pattern}"
            );
            let found = self.queues(&list, deadline)?;
            let Some(items) = found["items"].as_array() else {
                return Ok(None);
            };
            let ready = items.iter().map(|item| item["messages_ready"].as_u64());
            sum += ready.flatten().sum::<u64>();
            let pages = found["page_count"].as_u64();
            if pages.is_none_or(|pages| page >= pages) {
                break;
            }
        }
        Ok(Some(sum))
    }

    /// What it tells of the queues of the vhost.
    fn queues(&self, which: &str, deadline: Instant) -> Result<Value, Fault> {
        let path = format!("/api/queues/{}{which}", encoded(&self.vhost));
        self.request.get(&path, deadline)
    }
}

fn count(queue: &Value) -> Option<u64> {
    queue["messages_unacknowledged"].as_u64()
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// `name` as a regular expression for itself alone.
fn quoted(name: &str) -> String {
    let mut quoted = String::new();
    for c in name.chars() {
        if c.is_ascii_punctuation() || c.is_ascii_whitespace() {
            quoted.push('\\');
        }
        quoted.push(c);
    }
    quoted
}

/// Where the management API is, and who is to ask there.
#[derive(Clone, Debug)]
pub struct Address {
    /// Without credentials.
    pub(super) url: Url,
    pub(super) user: Option<String>,
    pub(super) password: Option<Password>,
}

impl Address {
    /// Parses an `http://` or `https://` URL, with or without user, password and path.
    ///
    /// # Errors
    /// [`Kind::SetUp`]. The message never quotes the URL, which may hold a password.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        let lower = text.to_ascii_lowercase();
        if !lower.starts_with("http://") && !lower.starts_with("https://") {
            return Err(unusable("it should look like http://HOST:15672"));
        }
        let mut url = Url::parse(text).map_err(|error| {
            unusable(&format!(
                "{error}; special characters in a password are percent-encoded, as %23 for #"
            ))
        })?;
        if url.query().is_some() || url.fragment().is_some() {
            return Err(unusable(
                "it contains a `?` or a `#`; in a password they are %3F and %23, and nothing else \
                 needs them",
            ));
        }
        if url.path().contains('@') {
            return Err(unusable(
                "there is an `@` in its path; write %2F for a `/` in a password",
            ));
        }
        let user = match url.username() {
            "" => None,
            user => Some(decode(user)?),
        };
        let password = url.password().map(decode).transpose()?.map(Password::new);
        // Only a URL without a host has no place for them, and then there is nothing to remove.
        let _ = url.set_username("");
        let _ = url.set_password(None);
        Ok(Self {
            url,
            user,
            password,
        })
    }

    /// How it is reached.
    pub fn scheme(&self) -> Scheme {
        match self.url.scheme() {
            "https" => Scheme::Tls,
            _ => Scheme::Tcp,
        }
    }

    /// Host name or IP address, without brackets.
    pub(super) fn host(&self) -> &str {
        let host = self.url.host_str().unwrap_or_default();
        host.trim_matches(['[', ']'])
    }
}

/// The URL without user and password.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.url.as_str().trim_end_matches('/'))
    }
}

fn decode(part: &str) -> Result<String, Fault> {
    let text = percent_decode_str(part).decode_utf8();
    let why = |_| unusable("its user or password is not UTF-8 after percent-decoding");
    text.map(Cow::into_owned).map_err(why)
}

fn unusable(why: &str) -> Fault {
    let text = format!("the URL of the management API cannot be used: {why}");
    Fault::new(Kind::SetUp, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_no_pattern() {
        assert_eq!(quoted("a.b-c(1)$ é"), r"a\.b\-c\(1\)\$\ é");
        assert_eq!(encoded("/"), "%2F");
        assert_eq!(encoded(".."), "%2E%2E");
    }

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
    fn user_and_password_are_taken_out() {
        for (text, shown, host) in [
            ("http://me:p%40%23@h:15672", "http://h:15672", "h"),
            (
                "HTTPS://me:p%40%23@[::1]:1/rabbit/",
                "https://[::1]:1/rabbit",
                "::1",
            ),
        ] {
            let (base, at, user, password) = parts(text);
            assert_eq!((base.as_str(), at.as_str()), (shown, host));
            assert_eq!(user.as_deref(), Some("me"));
            assert_eq!(password.as_deref(), Some("p@#"));
        }
        let (base, _, user, password) = parts("http://localhost:15672/");
        assert_eq!(base, "http://localhost:15672");
        assert_eq!((user, password), (None, None));
    }

    #[test]
    fn what_cannot_be_meant_is_refused_without_showing_it() {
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
            assert_eq!(fault.kind, Kind::SetUp, "{text}");
            assert!(!fault.to_string().contains("unter2"), "{fault}");
        }
    }
}
