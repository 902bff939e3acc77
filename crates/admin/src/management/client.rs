//! HTTP requests to the management API, bounded in time and size.

use super::address::Address;
use super::tls::TlsConnector;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;
use std::io::ErrorKind;
use std::time::Instant;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{Connector as _, TcpConnector};
use ureq::{Agent, Error};
use wq_amqp::Tls;
use wq_base::{Fault, Kind, Password, escape};

/// The size limit of a response body. The description of one queue takes a kilobyte, or a few kilobytes with a policy
/// and arguments.
const MAX_BODY_BYTES: u64 = 256 * 1024;

/// Error reasons from the API are truncated to this many characters.
const MAX_REASON_CHARS: usize = 200;

pub(super) const TIMED_OUT: &str = "the request timed out";

const PLUGIN_HINT: &str = "is the port right, and is the plugin enabled \
                      (rabbitmq-plugins enable rabbitmq_management)?";

/// An authenticated HTTP client for one management API.
#[derive(Clone)]
pub(super) struct Client {
    address: Address,
    user: String,
    authorization: String,
    agent: Agent,
}

impl Client {
    pub(super) fn new(address: &Address, user: String, password: &Password, tls: &Tls) -> Self {
        let config = Agent::config_builder()
            // Proxies and redirects are disabled, so that no other server receives the password.
            .proxy(None)
            .max_redirects(0)
            .http_status_as_error(false)
            .max_idle_connections(0)
            .user_agent(concat!("work-queue/", env!("CARGO_PKG_VERSION")))
            .accept("application/json")
            .build();

        let connector = TcpConnector::default().chain(TlsConnector::new(address, tls));
        let credentials = format!("{user}:{}", password.reveal());
        Self {
            address: address.clone(),
            user,
            authorization: format!("Basic {}", BASE64_STANDARD.encode(credentials)),
            agent: Agent::with_parts(config, connector, DefaultResolver::default()),
        }
    }

    /// Sends a GET request for `path` and returns the JSON object in the response.
    pub(super) fn get(&self, path: &str, deadline: Instant) -> Result<Value, Fault> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let mut response = self
            .agent
            .get(format!("{}{path}", self.address))
            .header("authorization", &self.authorization)
            .config()
            .timeout_global(Some(timeout))
            .build()
            .call()
            .map_err(|error| self.transport_fault(error))?;

        let body = response
            .body_mut()
            .with_config()
            .limit(MAX_BODY_BYTES)
            .read_to_vec()
            .map_err(|error| self.transport_fault(error))?;

        parse_response(response.status().as_u16(), &body, &self.user)
            .map_err(|reason| self.fault(&reason))
    }

    /// Builds the fault for a request that failed for `reason`.
    pub(super) fn fault(&self, reason: &str) -> Fault {
        let text = format!(
            "cannot query the management API at {}: {reason}",
            self.address
        );
        Fault::new(Kind::Unreachable, text)
    }

    fn transport_fault(&self, error: Error) -> Fault {
        let reason = match error {
            Error::Other(error) => match error.downcast::<Fault>() {
                Ok(tls_fault) => return *tls_fault,
                Err(error) => error.to_string(),
            },
            Error::Timeout(_) => TIMED_OUT.to_owned(),
            Error::BodyExceedsLimit(_) | Error::LargeResponseHeader(..) => {
                "its response is too large; is it a management API?".to_owned()
            }
            Error::Protocol(_) => format!("the server does not speak HTTP; {PLUGIN_HINT}"),
            Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => {
                format!("connection refused; {PLUGIN_HINT}")
            }
            Error::Io(error) => format!("{error}; {PLUGIN_HINT}"),
            error => error.to_string(),
        };
        self.fault(&reason)
    }
}

/// Parses the JSON object in `body`, or explains why the request by `user` failed.
fn parse_response(status: u16, body: &[u8], user: &str) -> Result<Value, String> {
    let body = serde_json::from_slice::<Value>(body).ok();
    let json_object = body.filter(Value::is_object);
    let user = escape(user.as_bytes());
    let reason = reason(json_object.as_ref());

    let problem = match (status, json_object) {
        (200, Some(object)) => return Ok(object),
        (401 | 403, _) if reason.contains("Not management user") => format!(
            "user `{user}` may not use it: the tag `management` is needed \
             (rabbitmqctl set_user_tags USER management)"
        ),
        (401 | 403, _) => format!(
            "it refuses user `{user}` (HTTP {status}{reason}); check the password, and that the user \
             may use the vhost"
        ),
        (404, Some(_)) => format!(
            "the queue was not found (HTTP 404); check that the API belongs to the same broker, \
             and that user `{user}` has permissions in the vhost"
        ),
        (300..=399, _) => format!(
            "it redirects (HTTP {status}), which is not followed; use the URL that it redirects to"
        ),
        (200 | 404, None) => {
            format!("the server is not a management API (HTTP {status}); is the URL right?")
        }
        _ => format!("it responds with HTTP {status}{reason}; is the URL right?"),
    };
    Err(problem)
}

/// Formats the API's error reason as `: REASON`, or returns an empty string.
fn reason(body: Option<&Value>) -> String {
    let reason = body.and_then(|body| body["reason"].as_str());
    let reason = reason.filter(|reason| !reason.is_empty());
    reason.map_or_else(String::new, |reason| {
        let text: String = reason.chars().take(MAX_REASON_CHARS).collect();
        format!(": {}", escape(text.as_bytes()))
    })
}
