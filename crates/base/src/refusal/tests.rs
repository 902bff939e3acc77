use super::*;
use crate::Limit;

fn reply(code: u16, text: &str) -> Reply {
    let text = text.to_owned();
    Reply { code, text }
}

#[test]
fn parses_mismatches_of_all_broker_versions() {
    let durable = "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'q' in vhost \
                   '/': received 'true' but current is 'false'";
    let kind = "PRECONDITION_FAILED - inequivalent arg 'x-queue-type' for queue 'it's' in \
                vhost '/': received none but current is the value 'quorum' of type 'longstr'";
    let none = "PRECONDITION_FAILED - inequivalent arg 'x-max-priority' for queue 'q' in vhost \
                '/': received the value '5' of type 'signedint' but current is none";
    for (text, argument, queue, current) in [
        (durable, "durable", "q", "false"),
        (kind, "x-queue-type", "it's", "quorum"),
        (none, "x-max-priority", "q", "none"),
    ] {
        let expected = Mismatch {
            argument: argument.to_owned(),
            queue: queue.to_owned(),
            current: current.to_owned(),
        };
        assert_eq!(Mismatch::parse(text), Some(expected));
        assert_eq!(explain(reply(406, text)).kind, Kind::Queue);
    }
    assert_eq!(
        Mismatch::parse("PRECONDITION_FAILED - unknown delivery tag 7"),
        None
    );
}

/// RabbitMQ truncates reply texts to 255 bytes, even within a value.
#[test]
fn truncated_value_is_not_parsed() {
    for current in ["the value 'quorum' of type 'longstr'", "'quorum'"] {
        let text = format!(
            "PRECONDITION_FAILED - inequivalent arg 'x-queue-type' for queue 'q' in vhost '/': \
             received none but current is {current}"
        );
        for end in text.find(" in vhost").unwrap()..text.len() {
            let found = Mismatch::parse(&format!("{}...", &text[..end])).unwrap();
            assert!(
                ["", "quorum"].contains(&found.current.as_str()),
                "{found:?}"
            );
        }
    }
    let text = "inequivalent arg 'x-max-priority' for queue 'q' in vhost '/': received 1 but current is no...";
    assert_eq!(Mismatch::parse(text).unwrap().current, "");
}

#[test]
fn reply_text_is_escaped() {
    let fault = explain(reply(404, "NOT_FOUND - no queue '\x1b[2J'"));
    assert!(!fault.to_string().contains('\x1b'));
}

#[test]
fn only_temporary_handshake_errors_are_transient() {
    let endpoint = Endpoint::parse("amqp://me:secret@h/v").unwrap();
    let explain = |code, text| explain_handshake(&endpoint, reply(code, text));
    assert!(!explain(403, "ACCESS_REFUSED - Login was refused").is_transient());
    assert!(!explain(530, "NOT_ALLOWED - vhost v not found").is_transient());
    let refused = explain(530, "NOT_ALLOWED - access to vhost 'v' refused");
    assert!(!refused.is_transient());
    assert!(
        refused
            .to_string()
            .contains("user `me` access to the vhost `v`")
    );
    assert!(explain(530, "NOT_ALLOWED - connection limit (1) is reached").is_transient());
    assert!(explain(541, "INTERNAL_ERROR - vhost 'v' is down").is_transient());
    assert!(explain(320, "CONNECTION_FORCED - broker forced close").is_transient());
}

/// Covers the 404 texts of `rabbit_amqqueue:absent`. Only one means that the queue is missing.
#[test]
fn unavailable_queue_is_not_missing() {
    let is_transient = |text: &str| {
        let reply = reply(404, &format!("NOT_FOUND - {text}"));
        assert!(names_queue(&reply, "q"), "{text}");
        assert_eq!(
            is_missing(&reply, "q"),
            !is_temporarily_unavailable(&reply),
            "{text}"
        );
        explain(reply).is_transient()
    };
    for text in [
        "home node 'a@b' of durable queue 'q' in vhost '/' is down or inaccessible",
        "queue 'q' in vhost '/' process is stopped by supervisor",
        "queue 'q' in vhost '/' has crashed and failed to restart",
        "failed to perform operation on queue 'q' in vhost '/' due to timeout",
        "failed to perform operation on queue 'q' in vhost '/': its leader <0.1.0> may be stopping",
    ] {
        assert!(is_transient(text), "{text}");
    }
    assert!(!is_transient("no queue 'q' in vhost '/'"));
}

/// RabbitMQ's reply does not mention that `guest` is restricted to loopback.
#[test]
fn remote_guest_login_gets_a_hint() {
    let message = |url| {
        let text = "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN";
        explain_handshake(&Endpoint::parse(url).unwrap(), reply(403, text)).to_string()
    };
    assert!(message("amqp://guest:guest@broker").contains("only from the broker's own machine"));
    for url in [
        "amqp://me:x@broker",
        "amqp://guest:x@localhost",
        "amqp://guest:x@[::1]",
    ] {
        assert!(message(url).contains("wrong password"), "{url}");
    }
}

#[test]
fn a_refused_password_is_described_but_not_shown() {
    for (password, hint) in [
        ("secret%20%20", "ends with a space"),
        ("secret%C2%A0", "ends with a space"),
        ("%09secret", "begins with a space"),
        ("secret%0D", "contains a line break"),
        ("%22secret%22", "is in quotes"),
        ("my%20secret", "no such user; check"),
    ] {
        let endpoint = Endpoint::parse(&format!("amqp://me:{password}@h")).unwrap();
        let text = explain_handshake(&endpoint, reply(403, "ACCESS_REFUSED")).to_string();
        assert!(text.contains(hint) && !text.contains("secret"), "{text}");
    }
}

#[test]
fn classifies_limits() {
    let limit = |detail| reply(530, &format!("NOT_ALLOWED - {detail}")).limit();
    for detail in [
        "access to vhost 'v' refused for user 'u': connection limit (1) is reached",
        "access to vhost 'long' refused for user 'u': connection limit (1) is...",
        "connection refused for user 'u': user connection limit (1) is reached",
        "connection refused: node connection limit (1) is reached",
    ] {
        assert_eq!(limit(detail), Some(Limit::Connections), "{detail}");
    }
    for detail in [
        "number of channels opened for user 'u' has reached the maximum allowed user limit of 2",
        "number of channels opened (2) has reached the negotiated channel_max (2)",
    ] {
        assert_eq!(limit(detail), Some(Limit::Channels), "{detail}");
    }
    for end in [
        "q': queue limit in vhost 'v' (1) is reached",
        "larger than...",
    ] {
        let text = format!("PRECONDITION_FAILED - cannot declare queue '{end}");
        let fault = explain(reply(406, &text));
        assert_eq!(fault.limit(), Some(Limit::Queues), "{text}");
        assert_eq!(fault.kind, Kind::Queue);
    }
}

#[test]
fn names_do_not_affect_the_classification() {
    let endpoint = Endpoint::parse("amqp://me:secret@h/v").unwrap();
    for name in [
        "rate-limiter",
        "connection limit (1) is reached",
        "is down",
        "not found",
        "larger than",
        "delivery acknowledgement",
    ] {
        let missing = format!("NOT_ALLOWED - vhost {name} not found");
        let denied = format!("NOT_ALLOWED - access to vhost '{name}' refused for user '{name}'");
        for (text, advice) in [(missing, "add_vhost"), (denied, "set_permissions")] {
            let fault = explain_handshake(&endpoint, reply(530, &text));
            assert_eq!(fault.kind, Kind::Refused, "{text}");
            assert!(fault.to_string().contains(advice), "{fault}");
        }
        let text = format!("PRECONDITION_FAILED - inequivalent arg 'durable' for queue '{name}'");
        let fault = explain(reply(406, &text));
        assert_eq!(fault.kind, Kind::Queue, "{text}");
        assert!(!fault.is_limit(), "{text}");
    }
}

#[test]
fn missing_objects_are_recognized_in_the_wording_of_lavinmq() {
    for text in [
        "Queue 'q' doesn't exists",
        "Queue 'q' not declared",
        "Queue 'q' not found",
        "No queue 'q' in vhost '/'",
    ] {
        let reply = reply(404, &format!("NOT_FOUND - {text}"));
        assert_eq!(missing_queue(&reply), Some("q"), "{text}");
        assert!(!is_missing(&reply, "other"), "{text}");
        assert!(!explain(reply).is_transient(), "{text}");
    }
    let reply = reply(404, "NOT_FOUND - Exchange 'q' doesn't exists");
    assert!(!is_missing(&reply, "q"));
    assert!(!explain(reply).is_transient());
}

#[test]
fn a_missing_replica_names_the_remedy_on_all_broker_versions() {
    for text in [
        "queue 'queue 's' in vhost '/'' does not have a replica on the local node",
        "stream queue 's' in vhost '/' does not have a running replica on the local node",
        "stream queue 'a long name' in vhost '/' does not ha...",
    ] {
        let fault = explain(reply(406, &format!("PRECONDITION_FAILED - {text}")));
        assert!(fault.to_string().contains("add_replica"), "{fault}");
    }
}

#[test]
fn both_texts_for_a_consumer_without_a_majority_are_known() {
    let is_known = |detail| is_failed_consumer(&reply(541, &format!("INTERNAL_ERROR - {detail}")));
    assert!(is_known(
        "failed consuming from quorum queue 'q' in vhost '/': noproc"
    ));
    assert!(is_known(
        "timed out consuming from quorum queue 'q' in vhost '/': {'%2F_q',rabbit@a}"
    ));
    assert!(!is_known(
        "cannot declare queue 'failed consuming from quorum queue'"
    ));
}
