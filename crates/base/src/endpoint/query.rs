//! Parses the query parameters of a RabbitMQ URL, such as `?heartbeat=30`.
//!
//! Errors never quote a value or an unknown name, because either may be part of a password.

use super::{AuthMechanism, Endpoint, decode, invalid_url};
use crate::fault::Fault;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// The connection options that both the command line and a URL can set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UrlOptions {
    /// The heartbeat interval, from `--heartbeat` or the URL parameter `heartbeat`.
    pub heartbeat: Option<Duration>,
    /// The timeout for connecting, from `--connect-timeout` or the URL parameter `connection_timeout`.
    pub connect_timeout: Option<Duration>,
    /// The trusted CA certificates, from `--cacert` or the URL parameter `cacertfile`.
    pub cacert: Option<PathBuf>,
    /// The client certificate, from `--cert` or the URL parameter `certfile`.
    pub cert: Option<PathBuf>,
    /// The client certificate's key, from `--key` or the URL parameter `keyfile`.
    pub key: Option<PathBuf>,
}

impl UrlOptions {
    /// Fills each option that is still unset from the URLs of `endpoints`. An option in any one URL applies to all
    /// nodes of the cluster.
    ///
    /// # Errors
    /// Fails if two URLs disagree about an unset option, or if a key has no certificate.
    pub fn or_from_urls(mut self, endpoints: &[Endpoint]) -> Result<Self, Fault> {
        let urls = || endpoints.iter().map(|endpoint| &endpoint.options);
        fill_if_unset(
            &mut self.heartbeat,
            "heartbeat",
            urls().filter_map(|url| url.heartbeat),
        )?;
        fill_if_unset(
            &mut self.connect_timeout,
            "connection_timeout",
            urls().filter_map(|url| url.connect_timeout),
        )?;
        fill_if_unset(
            &mut self.cacert,
            "cacertfile",
            urls().filter_map(|url| url.cacert.clone()),
        )?;

        // A key belongs to its certificate, so with `--cert` the URL's `certfile` and `keyfile` are both ignored.
        if self.cert.is_none() {
            fill_if_unset(
                &mut self.cert,
                "certfile",
                urls().filter_map(|url| url.cert.clone()),
            )?;
            fill_if_unset(
                &mut self.key,
                "keyfile",
                urls().filter_map(|url| url.key.clone()),
            )?;
        }

        if self.key.is_some() && self.cert.is_none() {
            return Err(invalid_url("`keyfile` requires `certfile`"));
        }
        Ok(self)
    }
}

/// Sets `option` to the first of `values`, unless it is already set. Fails if the `values` differ from each other.
fn fill_if_unset<T: PartialEq>(
    option: &mut Option<T>,
    name: &str,
    mut values: impl Iterator<Item = T>,
) -> Result<(), Fault> {
    if option.is_some() {
        return Ok(());
    }

    *option = values.next();
    if values.any(|value| Some(value) != *option) {
        return Err(invalid_url(&format!(
            "`{name}` differs between the nodes; one value applies to all of them"
        )));
    }

    Ok(())
}

/// The parsed query of one URL.
#[derive(Default)]
pub(super) struct Query {
    pub(super) auth_mechanism: Option<AuthMechanism>,
    pub(super) server_name: Option<String>,
    /// Whether the query asks to verify the broker's certificate, which requires `amqps://`.
    pub(super) expects_tls: bool,
    pub(super) options: UrlOptions,
}

impl Query {
    /// Parses a URL's query string, which is the text after the `?`.
    pub(super) fn parse(text: &str) -> Result<Self, Fault> {
        // Reject an `@`: in `amqp://me:12?certfile=x@host`, what looks like a query is really the end of a password.
        if text.contains('@') {
            return Err(invalid_url(
                "there is an `@` after a `?`; write %3F for a `?` in a password, and %40 for an \
                 `@` in a query parameter",
            ));
        }

        let mut query = Self::default();
        for parameter in text.trim_end_matches('&').split('&') {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            query.set(&name.to_ascii_lowercase(), &decode(value, "query")?)?;
        }

        Ok(query)
    }

    /// Applies the query parameter `name`. Fails if the name is unknown or `value` is invalid for it.
    fn set(&mut self, name: &str, value: &str) -> Result<(), Fault> {
        match name {
            // If the parameter is repeated, the first value wins, because the values are in order of preference.
            "auth_mechanism" => {
                self.auth_mechanism = self.auth_mechanism.or(Some(mechanism(value)?));
            }
            // `heartbeat=0` selects the default interval. It does not disable heartbeats, because without them a dead
            // broker would never be detected.
            "heartbeat" => {
                let seconds: u16 = number(name, value, "seconds, at most 65535")?;
                self.options.heartbeat = non_zero(Duration::from_secs(seconds.into()));
            }
            "connection_timeout" => {
                let millis: u32 = number(name, value, "milliseconds, at most 4294967295")?;
                self.options.connect_timeout = non_zero(Duration::from_millis(millis.into()));
            }
            "cacertfile" => self.options.cacert = Some(non_empty(name, value)?.into()),
            "certfile" => self.options.cert = Some(non_empty(name, value)?.into()),
            "keyfile" => self.options.key = Some(non_empty(name, value)?.into()),
            "server_name_indication" => {
                if value == "disable" {
                    return Err(cannot_weaken_verification(name));
                }
                self.server_name = Some(non_empty(name, value)?.into());
            }
            "verify" => {
                if value != "verify_peer" {
                    return Err(cannot_weaken_verification(name));
                }
                self.expects_tls = true;
            }
            // These parameters are ignored: the two maximums are negotiated with the broker, and
            // `fail_if_no_peer_cert` is a server setting.
            "channel_max" | "frame_max" | "fail_if_no_peer_cert" => {}
            _ => {
                return Err(invalid_url(
                    "it has an unknown query parameter; use heartbeat, connection_timeout, \
                     cacertfile, certfile, keyfile, server_name_indication or auth_mechanism",
                ));
            }
        }
        Ok(())
    }
}

/// Returns the error for a parameter `name` whose value would turn off a part of the certificate's verification.
fn cannot_weaken_verification(name: &str) -> Fault {
    invalid_url(&format!(
        "the broker's certificate is always verified; remove `{name}`, and name the CA with \
         `cacertfile` or --cacert"
    ))
}

fn non_empty<'a>(name: &str, value: &'a str) -> Result<&'a str, Fault> {
    if value.is_empty() {
        return Err(invalid_url(&format!("`{name}` has no value")));
    }
    Ok(value)
}

fn mechanism(value: &str) -> Result<AuthMechanism, Fault> {
    match value.to_ascii_lowercase().as_str() {
        "plain" | "amqplain" => Ok(AuthMechanism::Password),
        "external" => Ok(AuthMechanism::Certificate),
        _ => Err(invalid_url("`auth_mechanism` must be plain or external")),
    }
}

fn number<T: FromStr>(name: &str, value: &str, unit: &str) -> Result<T, Fault> {
    value
        .parse()
        .map_err(|_| invalid_url(&format!("`{name}` must be a whole number of {unit}")))
}

fn non_zero(duration: Duration) -> Option<Duration> {
    if duration.is_zero() {
        None
    } else {
        Some(duration)
    }
}
