//! A client for RabbitMQ's management HTTP API, which reports what AMQP does not: a queue's
//! unacknowledged tasks, and the tasks in all of its delay queues.
//!
//! `address` parses the API's URL, `client` sends requests, and `tls` carries `https://`.

mod address;
mod client;
mod tls;

pub use address::Address;

use client::{Client, TIMED_OUT};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::time::{Duration, Instant};
use wq_amqp::OpenOptions;
use wq_base::{
    AuthMechanism, Endpoint, Fault, Kind, Password, WhenInterrupted, escape, run_with_timeout,
};
use wq_observer::observe::QueueStats;
use wq_queue::queues::QueueName;

/// The total time allowed for all HTTP requests that fetch the counts of one queue.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The query parameters that request a queue's own message totals instead of the sampled
/// statistics, which are seconds old.
const TOTALS: &str = "disable_stats=true&enable_queue_totals=true";

/// The management API of a broker.
#[derive(Clone)]
pub struct Management {
    client: Client,
    vhost: String,
    when_interrupted: WhenInterrupted,
}

impl Management {
    /// Creates a client for the API at `address`. It uses the broker's TLS `options`, and the
    /// credentials of `endpoint` unless `address` has its own.
    ///
    /// # Errors
    /// [`Kind::Config`] if there are no credentials.
    pub fn new(
        address: &Address,
        endpoint: &Endpoint,
        options: &OpenOptions,
    ) -> Result<Self, Fault> {
        let user = match (&address.user, endpoint.auth_mechanism) {
            (Some(user), _) => user.clone(),
            (None, AuthMechanism::Password) => endpoint.user.clone(),
            (None, AuthMechanism::Certificate) => {
                let text = "the management API needs a user and a password, and the broker's URL \
                            logs in by certificate; put them in the URL of --management";
                return Err(Fault::new(Kind::Config, text));
            }
        };

        let password: &Password = address.password.as_ref().unwrap_or(&endpoint.password);
        Ok(Self {
            client: Client::new(address, user, password, &options.tls),
            vhost: endpoint.vhost.clone(),
            when_interrupted: options.when_interrupted.clone(),
        })
    }

    /// Fetches the task counts of `queue`.
    ///
    /// # Errors
    /// [`Kind::Interrupted`] on cancellation; otherwise the reason why a request failed.
    pub(crate) fn queue_stats(&self, queue: &QueueName) -> Result<QueueStats, Fault> {
        let api = self.clone();
        let queue = queue.clone();
        let stats = run_with_timeout(TIMEOUT, &self.when_interrupted, move || {
            let deadline = Instant::now() + TIMEOUT;
            Ok(QueueStats {
                unacknowledged: api.unacknowledged(&queue, deadline)?,
                delayed: api.delayed(&queue, deadline)?,
            })
        });

        // `None` means that `run_with_timeout` gave up. Unlike the HTTP timeout, it also covers name resolution.
        stats.unwrap_or_else(|| Err(self.client.fault(TIMED_OUT)))
    }

    /// Returns the names of all queues in the vhost.
    pub fn queue_names(&self) -> Result<Vec<String>, Fault> {
        let api = self.clone();
        let list = run_with_timeout(TIMEOUT, &self.when_interrupted, move || {
            api.list("columns=name", Instant::now() + TIMEOUT)
        });

        let list = list.unwrap_or_else(|| Err(self.client.fault(TIMED_OUT)))?;
        let list = list.ok_or_else(|| self.client.fault("it lists no queues"))?;
        let names = list.iter().filter_map(|item| item["name"].as_str());
        Ok(names.map(str::to_owned).collect())
    }

    fn unacknowledged(&self, queue: &QueueName, deadline: Instant) -> Result<u64, Fault> {
        let name = queue.as_str();
        // The names `.` and `..` would change the request path, even when percent-encoded.
        if !matches!(name, "." | "..") {
            let suffix = format!("/{}?{TOTALS}", percent_encode(name));
            if let Some(count) = unacknowledged_count(&self.queues(&suffix, deadline)?) {
                return Ok(count);
            }
        }

        // Fall back to listing the queues, because before RabbitMQ 3.13.1 only a list includes the message totals.
        let pattern = name_filter(&escape_regex(name));
        let list = format!("?{TOTALS}&page=1&page_size=1&use_regex=true&name={pattern}");
        let response = self.queues(&list, deadline)?;

        let mut items = response["items"].as_array().into_iter().flatten();
        let item = items.find(|item| item["name"] == name);
        item.and_then(unacknowledged_count).ok_or_else(|| {
            let vhost = escape(self.vhost.as_bytes());
            self.client.fault(&format!(
                "it reports no count for queue `{queue}` in vhost `{vhost}`; is the queue's node down?"
            ))
        })
    }

    fn delayed(&self, queue: &QueueName, deadline: Instant) -> Result<Option<u64>, Fault> {
        let pattern = name_filter(&format!(r"{}\.delay\.[0-9]+", escape_regex(queue.as_str())));
        let query = format!("columns=messages&use_regex=true&name={pattern}");

        // Unlike `messages_ready`, `messages` includes tasks that are due but could not be moved to the work queue yet.
        let sum = |items: Vec<Value>| {
            let counts = items.iter().filter_map(|item| item["messages"].as_u64());
            counts.fold(0, u64::saturating_add)
        };
        Ok(self.list(&query, deadline)?.map(sum))
    }

    /// Returns the queues that match `query`, from all pages, or `None` if the response has no list of queues.
    fn list(&self, query: &str, deadline: Instant) -> Result<Option<Vec<Value>>, Fault> {
        let mut all = Vec::new();
        for page in 1_u64.. {
            // 500 is the API's maximum page size.
            let suffix = format!("?{TOTALS}&page={page}&page_size=500&{query}");
            let mut response = self.queues(&suffix, deadline)?;
            let Some(Value::Array(items)) = response.get_mut("items") else {
                return Ok(None);
            };
            all.append(items);

            let pages = response["page_count"].as_u64();
            if pages.is_none_or(|pages| page >= pages) {
                break;
            }
        }
        Ok(Some(all))
    }

    /// Requests `/api/queues/VHOST` followed by `suffix`.
    fn queues(&self, suffix: &str, deadline: Instant) -> Result<Value, Fault> {
        let path = format!("/api/queues/{}{suffix}", percent_encode(&self.vhost));
        self.client.get(&path, deadline)
    }
}

fn unacknowledged_count(queue: &Value) -> Option<u64> {
    queue["messages_unacknowledged"].as_u64()
}

/// Builds the management API's `name` parameter that selects the queues whose whole name matches `regex`. `(?-i)` is
/// added because the API ignores letter case by default, whereas queue names are case-sensitive.
fn name_filter(regex: &str) -> String {
    percent_encode(&format!("(?-i)^{regex}$"))
}

fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// Escapes `name` for literal use in a regular expression.
fn escape_regex(name: &str) -> String {
    let mut escaped = String::new();
    for c in name.chars() {
        if c.is_ascii_punctuation() || c.is_ascii_whitespace() {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The integration tests show that a request ends at this timeout, without measuring it.
    const _: () = assert!(TIMEOUT.as_secs() <= 5, "a silent API holds up `status`");

    #[test]
    fn escapes_names_for_patterns_and_paths() {
        assert_eq!(escape_regex("a.b-c(1)$ é"), r"a\.b\-c\(1\)\$\ é");
        assert_eq!(percent_encode("/"), "%2F");
        assert_eq!(percent_encode(".."), "%2E%2E");
    }
}
