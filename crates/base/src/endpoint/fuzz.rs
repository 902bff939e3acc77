//! Property tests: URL parsing preserves every component and never exposes a password.

use super::Endpoint;
use crate::fault::Kind;
use crate::text::escape;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use std::cell::Cell;

/// Whether `text` is free of terminal control characters.
fn is_harmless(text: &str) -> bool {
    text == escape(text.as_bytes())
}

#[test]
fn fuzz_urls() {
    let fragments = proptest::collection::vec(
        prop_oneof![
            2 => proptest::sample::select(vec![
                "amqp://", "amqps://", "://", ":", "@", "/", "//", "#", "?", "%", "%2F", "%ff", "[",
                "]", "[::1]", "localhost", "\\", ",", " ", "\u{1b}[2J", "\0", "5672", "99999", "ü",
                "?heartbeat=", "?cacertfile=", "&",
            ]).prop_map(str::to_owned),
            1 => ".{0,8}",
        ],
        0..10,
    );
    let secret = "hunter2[a-z0-9]{6}";
    let with_secret = (fragments.clone(), secret).prop_map(|(pieces, secret)| {
        // Surround the secret with URL syntax, like a password with special characters.
        let (prefix, suffix) = pieces.split_at(pieces.len() / 2);
        (
            format!(
                "amqp://me:{}{secret}{}@host",
                prefix.concat(),
                suffix.concat()
            ),
            secret,
        )
    });
    let without_secret = fragments.prop_map(|pieces| (pieces.concat(), String::new()));
    // Count the accepted and the rejected URLs that contain the secret.
    let hidden = Cell::new(0);
    let refused = Cell::new(0);
    let count = |cases: &Cell<u32>| cases.set(cases.get() + 1);
    wq_fuzz::check(
        &prop_oneof![with_secret, without_secret],
        |(text, secret)| {
            let (printed, is_secret) = match Endpoint::parse(&text) {
                Ok(endpoint) => {
                    prop_assert!(endpoint.vhost.len() <= 255);
                    // If unencoded syntax ends the password early, the remainder parses as host or
                    // vhost and is printed.
                    let is_secret = endpoint.password.reveal().contains(&secret);
                    (format!("{endpoint} {endpoint:?}"), is_secret)
                }
                Err(fault) => {
                    prop_assert_eq!(fault.kind, Kind::Config);
                    (fault.to_string(), true)
                }
            };
            prop_assert!(is_harmless(&printed), "{:?}", printed);
            if is_secret && !secret.is_empty() {
                prop_assert!(!printed.contains(&secret), "{:?}", printed);
                count(if Endpoint::parse(&text).is_ok() {
                    &hidden
                } else {
                    &refused
                });
            }
            Ok(())
        },
    );
    for cases in [hidden, refused] {
        assert!(cases.get() > 10, "{cases:?} cases show nothing");
    }
}

#[test]
fn fuzz_urls_keep_every_part() {
    let part = || ".{1,40}";
    wq_fuzz::check(
        &(part(), part(), part(), 1..=u16::MAX),
        |(user, password, vhost, port)| {
            let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
            let url = format!(
                "amqp://{}:{}@[::1]:{port}/{}",
                encode(&user),
                encode(&password),
                encode(&vhost)
            );
            // Dot segments have a special meaning in URLs.
            prop_assume!(vhost != "." && vhost != "..");
            let endpoint = Endpoint::parse(&url).unwrap();
            prop_assert_eq!(&endpoint.user, &user);
            prop_assert_eq!(endpoint.password.reveal(), password);
            prop_assert_eq!(&endpoint.vhost, &vhost);
            prop_assert_eq!(endpoint.port, port);
            let reparsed = Endpoint::parse(&endpoint.to_string()).unwrap();
            prop_assert_eq!((reparsed.user, reparsed.vhost), (user, vhost));
            Ok(())
        },
    );
}
