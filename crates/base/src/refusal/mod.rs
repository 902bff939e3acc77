//! Classifies the broker's error replies and turns them into messages for users. No I/O.

use crate::endpoint::{AuthMechanism, Endpoint};
use crate::fault::{Fault, Kind, Reply};
use crate::text::escape;

/// The difference between a queue's declaration and the existing queue, parsed from the broker's error reply 406
/// (`PRECONDITION_FAILED`).
#[derive(Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The property that differs, such as `durable` or `x-queue-type`.
    pub argument: String,
    /// The queue's name.
    pub queue: String,
    /// The value that the property has in the existing queue, such as `true` or `quorum`, or `none` if it is unset.
    /// Empty if the value was cut off, because the broker truncates reply texts to 255 bytes.
    pub current: String,
}

impl Mismatch {
    /// Parses RabbitMQ's `inequivalent arg 'A' for queue 'Q' in vhost 'V': received R but current
    /// is C`, where R and C are `none`, `the value 'X' of type 'T'` or `'X'`.
    pub fn parse(text: &str) -> Option<Self> {
        let (_, text) = text.split_once("inequivalent arg '")?;
        let (argument, text) = text.split_once("' for queue '")?;
        let (queue, text) = text.split_once("' in vhost '").unwrap_or((text, ""));

        let (_, current) = text.rsplit_once(" but current is ").unwrap_or_default();
        let current = match current.split_once('\'') {
            Some((_, value)) => before_closing_quote(value),
            None if current.ends_with("...") => "",
            None => current,
        };

        Some(Self {
            argument: argument.to_owned(),
            queue: queue.to_owned(),
            current: current.trim().to_owned(),
        })
    }
}

/// Returns the value at the start of `text`, which may itself contain quotes, or nothing if its end is cut off.
fn before_closing_quote(text: &str) -> &str {
    let parts = text
        .rsplit_once("' of type")
        .or_else(|| text.rsplit_once('\''));
    parts.map_or("", |(value, _)| value)
}

/// Whether `reply` reports that `queue` does not exist.
pub fn is_missing(reply: &Reply, queue: &str) -> bool {
    after_missing_queue(reply).is_some() && names_queue(reply, queue)
}

/// If `reply` reports a missing queue, returns its text from the queue's name on.
fn after_missing_queue(reply: &Reply) -> Option<&str> {
    // How the reply for a missing queue starts: RabbitMQ's two wordings, then that of LavinMQ, another AMQP broker.
    const PREFIXES: [&str; 3] = ["no queue '", "No queue '", "Queue '"];

    if reply.code != 404 {
        return None;
    }
    PREFIXES
        .iter()
        .find_map(|prefix| reply.detail().strip_prefix(prefix))
}

/// Whether `reply` names `queue`. If the broker truncated the text to 255 bytes, which it marks
/// with `...`, a prefix of the name is enough.
pub fn names_queue(reply: &Reply, queue: &str) -> bool {
    let elsewhere = || Some(reply.text.split_once("queue '")?.1);
    let Some(name) = after_missing_queue(reply).or_else(elsewhere) else {
        return false;
    };

    let is_exact = name
        .strip_prefix(queue)
        .is_some_and(|rest| rest.starts_with('\''));
    let truncated = name.strip_suffix("...");
    is_exact || truncated.is_some_and(|truncated| queue.starts_with(truncated))
}

/// Whether the broker has closed the connection because a quorum queue could not register a consumer,
/// as when it has no leader or no majority.
pub fn is_failed_consumer(reply: &Reply) -> bool {
    ["failed", "timed out"]
        .iter()
        .filter_map(|outcome| reply.detail().strip_prefix(outcome))
        .any(|rest| rest.starts_with(" consuming from quorum queue"))
}

/// Whether `reply` is a 404 (not found) for a queue that exists but is temporarily unavailable: the queue timed out, or
/// its node is down, starting or stopping. Every 404 without a known wording for "missing" counts as temporary, because
/// wrongly treating a queue as missing would report that it has no tasks.
fn is_temporarily_unavailable(reply: &Reply) -> bool {
    // How the reply for a missing queue or exchange starts: two wordings of RabbitMQ, then two of LavinMQ, another AMQP
    // broker.
    const PREFIXES: [&str; 4] = ["no ", "No ", "Queue '", "Exchange '"];
    let detail = reply.detail();
    reply.code == 404 && !PREFIXES.iter().any(|prefix| detail.starts_with(prefix))
}

/// Whether a `reply` with the code 403 says "queue 'Q' in vhost 'V' in exclusive use". The end may be cut off, but a
/// reply about permissions starts differently.
fn has_exclusive_consumer(reply: &Reply) -> bool {
    let detail = reply.detail();
    detail.starts_with("queue '")
        && (detail.ends_with("in exclusive use") || detail.ends_with("..."))
}

/// Whether `reply` refuses access because the connection's OAuth 2 token has expired. That is the only error of this
/// backend after a login, so the rest of the text, which may be cut off, is not needed.
pub fn is_expired_token(reply: &Reply) -> bool {
    reply.code == 403 && reply.text.contains("', backend rabbit_auth_backend_oauth2")
}

/// Whether `reply` says that a queue already exists with other properties, without saying which property differs.
pub fn is_unexplained_mismatch(reply: &Reply) -> bool {
    // LavinMQ, another AMQP broker, words the reply this way.
    reply.code == 406 && reply.detail().starts_with("Existing queue '")
}

/// Whether `reply` says that the connected node has no replica of the stream that is being read. RabbitMQ 4 also sends
/// this reply while the replica is starting.
pub fn lacks_replica(reply: &Reply) -> bool {
    let detail = reply.detail();
    // With a long stream name, the broker truncates the end of the text, so the start is checked too.
    reply.code == 406
        && (detail.ends_with("replica on the local node") || detail.starts_with("stream queue '"))
}

/// Returns the name of the queue that `reply` reports as missing, if any.
pub fn missing_queue(reply: &Reply) -> Option<&str> {
    let rest = after_missing_queue(reply)?;
    let (queue, _) = rest
        .rsplit_once("' in vhost")
        .or_else(|| rest.rsplit_once("' "))?;
    Some(queue).filter(|queue| is_missing(reply, queue))
}

/// Converts the reply of a `channel.close` to a fault.
pub fn explain(reply: Reply) -> Fault {
    let reason = escape(reply.text.as_bytes());

    let (kind, message) = match reply.code {
        403 if has_exclusive_consumer(&reply) => (
            Kind::Lost,
            format!("another program is the queue's exclusive consumer ({reason})"),
        ),
        403 => (Kind::Refused, describe_access_refused(&reason)),
        404 if is_temporarily_unavailable(&reply) => (
            Kind::Lost,
            format!("the queue is temporarily unavailable: {reason}"),
        ),
        404 => (
            Kind::Queue,
            format!("not found: {reason}; without --no-declare the queue would be created"),
        ),
        405 => (
            Kind::Queue,
            format!("the queue is exclusive to another connection: {reason}"),
        ),
        406 => explain_failed_precondition(&reply, &reason),
        _ => (
            Kind::Lost,
            format!("the broker closed the channel: {reason}"),
        ),
    };

    Fault::new(kind, message).with_reply(reply)
}

/// Returns the kind of fault and the message for a `reply` with the code 406. `reason` is the reply's escaped text.
fn explain_failed_precondition(reply: &Reply, reason: &str) -> (Kind, String) {
    if reply.limit().is_some() {
        let message = format!(
            "the broker's queue limit is reached ({reason}); delete unused queues, or raise \
             `max-queues` with `rabbitmqctl set_vhost_limits`"
        );
        return (Kind::Queue, message);
    }

    // Look only at the text before the first quote, because the quoted names are chosen by users and must not affect
    // the classification.
    let before_names = reply.text.split('\'').next().unwrap_or_default();
    if before_names.contains("delivery acknowledgement") {
        let message = format!(
            "the broker waited too long for an acknowledgement and closed the channel \
             ({reason}); for longer tasks raise `consumer_timeout` in rabbitmq.conf, or \
             `x-consumer-timeout` of the queue (milliseconds; RabbitMQ's default is 30 minutes)"
        );
        return (Kind::AcknowledgementTimeout, message);
    }
    if before_names.contains("larger than") {
        let message = format!(
            "the body is larger than the broker accepts ({reason}); send a reference to the data \
             instead, or raise `max_message_size` in rabbitmq.conf"
        );
        return (Kind::NotAccepted, message);
    }

    (Kind::Queue, describe_unsuitable_queue(reply, reason))
}

/// Returns the message for a `reply` with the code 406 that concerns the state or the properties of a queue.
fn describe_unsuitable_queue(reply: &Reply, reason: &str) -> String {
    if lacks_replica(reply) {
        return format!(
            "the broker's node has no replica of the stream; unless the node has just started, \
             run `rabbitmq-streams add_replica -p VHOST STREAM NODE` ({reason})"
        );
    }
    if is_unexplained_mismatch(reply) {
        return format!(
            "the broker refused: {reason}; adapting to an existing queue is unsupported on \
             brokers other than RabbitMQ: repeat the --queue-type and --max-priority that it \
             was created with, or use another name with --queue"
        );
    }

    match Mismatch::parse(&reply.text) {
        Some(mismatch) => describe_mismatch(&mismatch),
        None => format!("the broker refused: {reason}"),
    }
}

fn describe_access_refused(reason: &str) -> String {
    let hint = if reason.contains("access to queue") {
        "; if the user may use the queue but not declare it, add --no-declare, otherwise an \
         administrator grants it with `rabbitmqctl set_permissions`"
    } else {
        "; an administrator can grant it with `rabbitmqctl set_permissions`"
    };
    format!("the broker refused access: {reason}{hint}")
}

/// Returns the error message for a queue that exists with a different property than was declared, with advice that
/// depends on the property.
fn describe_mismatch(mismatch: &Mismatch) -> String {
    let texts = [&mismatch.queue, &mismatch.argument, &mismatch.current];
    let [queue, argument, current] = texts.map(|text| escape(text.as_bytes()));

    // `current` is empty if the broker's error text does not include the current value.
    let state = match (argument.as_str(), current.as_str()) {
        ("durable", _) => "is not durable: its tasks would be lost when the broker stops".into(),
        ("auto_delete", "true") => {
            "is deleted with its tasks when its last consumer leaves (`auto_delete`)".into()
        }
        ("x-queue-type", "") => "is of another type".into(),
        // RabbitMQ before 4.0 reports `none` for a queue declared without a type.
        ("x-queue-type", "none") => "is of type classic".into(),
        ("x-queue-type", current) => format!("is of type {current}"),
        (_, "") => format!("has another `{argument}`"),
        (_, current) => format!("has `{argument}` set to {current}"),
    };

    let advice = match (argument.as_str(), current.as_str()) {
        ("x-queue-type", _) => {
            "use another name with --queue, or omit --queue-type to use the queue as it is".into()
        }
        ("x-max-priority", "none") => {
            "omit --max-priority, or use another name with --queue".into()
        }
        ("x-max-priority", "") => "give the --max-priority that it was created with".into(),
        ("x-max-priority", current) => format!("use --max-priority {current}"),
        _ => "use another name with --queue, or delete that queue first".into(),
    };

    format!(
        "queue `{queue}` exists and {state}; a queue's properties cannot be changed afterwards \
         (RabbitMQ's 406 PRECONDITION_FAILED): {advice}"
    )
}

/// Converts the reply that ended a handshake to a fault.
pub fn explain_handshake(endpoint: &Endpoint, reply: Reply) -> Fault {
    let reason = escape(reply.text.as_bytes());

    let (kind, message) = match reply.code {
        403 => (Kind::Refused, describe_refused_login(endpoint, &reason)),
        530 if reply.limit().is_none() => (
            Kind::Refused,
            describe_refused_vhost(endpoint, &reply, &reason),
        ),
        // Other errors, such as a connection limit (530) or a vhost that is down (541), may pass and are worth a retry.
        _ => (
            Kind::Unreachable,
            format!("cannot connect to {endpoint}: {reason}"),
        ),
    };

    Fault::new(kind, message).with_reply(reply)
}

/// Returns the message for a login that the broker has refused for the (escaped) `reason`.
fn describe_refused_login(endpoint: &Endpoint, reason: &str) -> String {
    let address = endpoint.address();

    // RabbitMQ rejects a remote login of `guest` with the same text as a wrong password, so name the likely cause.
    if endpoint.user == "guest" && !endpoint.is_loopback() {
        return format!(
            "the broker at {address} refused the login of user `guest`, who may connect only from \
             the broker's own machine; create another user with `rabbitmqctl add_user` ({reason})"
        );
    }
    if endpoint.auth_mechanism == AuthMechanism::Certificate {
        return format!(
            "the broker at {address} refused the login by certificate: --cert must name one, and \
             the user name that the broker reads from it (`ssl_cert_login_from`) must exist \
             ({reason})"
        );
    }

    if let Some(expiry) = endpoint.password.past_expiry() {
        return format!(
            "the broker at {address} refused the login: the OAuth 2 token expired at {}; keep a fresh token in \
             --password-file ({reason})",
            humantime::format_rfc3339_seconds(expiry)
        );
    }

    let user = escape(endpoint.user.as_bytes());
    let hint = match endpoint.password.oddity() {
        Some(oddity) => format!("the password {oddity}, which is sent too; "),
        None => String::new(),
    };
    format!(
        "the broker at {address} refused the login of user `{user}`: wrong password or no \
         such user; {hint}check --url or AMQP_URL, and --password-file ({reason})"
    )
}

/// Returns the message for a vhost that is missing, or that the user may not access. `reason` is the escaped text of
/// `reply`.
fn describe_refused_vhost(endpoint: &Endpoint, reply: &Reply, reason: &str) -> String {
    let address = endpoint.address();
    let vhost = escape(endpoint.vhost.as_bytes());

    let is_missing = reply.detail().starts_with("vhost ");
    if is_missing {
        return format!(
            "the broker at {address} has no vhost `{vhost}`; check the path of the URL, or create it \
             with `rabbitmqctl add_vhost` ({reason})"
        );
    }

    let user = escape(endpoint.user.as_bytes());
    format!(
        "the broker at {address} refused user `{user}` access to the vhost `{vhost}`; an \
         administrator grants it with `rabbitmqctl set_permissions` ({reason})"
    )
}

#[cfg(test)]
mod tests;
