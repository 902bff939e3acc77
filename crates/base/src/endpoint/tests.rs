use super::*;
use std::time::Duration;

fn parse(text: &str) -> Endpoint {
    Endpoint::parse(text).unwrap()
}

fn parse_error(text: &str) -> String {
    let fault = Endpoint::parse(text).unwrap_err();
    assert_eq!(fault.kind, Kind::Config);
    fault.to_string()
}

#[test]
fn omitted_parts_get_defaults() {
    for text in [
        "amqp://",
        "amqp://localhost",
        "amqp://guest:guest@localhost:5672/",
    ] {
        let endpoint = parse(text);
        assert_eq!(endpoint.address(), "localhost:5672", "{text}");
        assert_eq!(endpoint.vhost, "/");
        assert_eq!(endpoint.user, "guest");
        assert_eq!(endpoint.password.reveal(), "guest");
    }
}

#[test]
fn parts_are_percent_decoded() {
    let endpoint = parse("amqp://m%40x:p%23%2Fs%3A@h%C3%BC:1234/a%2Fb");
    assert_eq!(endpoint.user, "m@x");
    assert_eq!(endpoint.password.reveal(), "p#/s:");
    assert_eq!(endpoint.vhost, "a/b");
    assert_eq!(endpoint.host, "hü");
    assert_eq!(parse("amqp://h/%2F").vhost, "/");
}

#[test]
fn ipv6_brackets_appear_only_in_the_address() {
    let endpoint = parse("amqp://[::1]:5673");
    assert_eq!(endpoint.host, "::1");
    assert_eq!(endpoint.address(), "[::1]:5673");
}

#[test]
fn url_selects_tls_and_auth_mechanism() {
    let endpoint = parse("amqps://me:secret@host/v?auth_mechanism=EXTERNAL");
    assert_eq!(endpoint.scheme, Scheme::Tls);
    assert_eq!(endpoint.auth_mechanism, AuthMechanism::Certificate);
    assert_eq!(endpoint.to_string(), "amqps://host:5671/v");
    let endpoint = parse("amqps://[::1]:1234");
    assert_eq!(endpoint.auth_mechanism, AuthMechanism::Password);
    assert_eq!(endpoint.to_string(), "amqps://guest@[::1]:1234");
    assert_eq!(
        parse("amqp://h?auth_mechanism=plain").auth_mechanism,
        AuthMechanism::Password
    );
    for text in [
        "amqps://h?heartbaet=5",
        "amqps://h?",
        "amqps://h?auth_mechanism=x",
    ] {
        assert!(parse_error(text).contains("auth_mechanism"), "{text}");
    }
}

#[test]
fn password_is_never_printed() {
    let endpoint = parse("amqp://me:hunter2@host/prod");
    assert_eq!(endpoint.to_string(), "amqp://me@host:5672/prod");
    assert!(!format!("{endpoint:?}").contains("hunter2"));
    for text in [
        "amqp://me:hunter2#x@host",
        "amqp://me:hunter2/x@host",
        "amqp://me:hunter2?x@host",
        "amqp://me:12#hunter2@host",
        "amqp://me:12?hunter2=1@host",
        "amqps://me:12?auth_mechanism=hunter2@host",
        "hunter2",
        "http://me:hunter2@host",
        "amqp://me:hunter2@host/a/b",
        "amqp://me:hunter2%ff@host",
        "amqp://me:12/hunter2@host",
        "amqps://me:12?cacertfile=hunter2@host",
        "amqps://host?password=hunter2",
        "amqp://host?heartbeat=hunter2",
        "amqp://me:x@host,me:hunter2@other",
    ] {
        let parse_error = parse_error(text);
        assert!(!parse_error.contains("me:"), "{text}: {parse_error}");
        assert!(!parse_error.contains("hunter2"), "{text}: {parse_error}");
    }
}

#[test]
fn rejects_dot_segments() {
    for text in [
        "amqp://h/.",
        "amqp://h/..",
        "amqp://h/%2E%2e",
        "amqp://h/a/../b",
    ] {
        assert!(parse_error(text).contains("vhost"), "{text}");
    }
    assert_eq!(parse("amqp://h/...").vhost, "...");
}

#[test]
fn rejects_control_characters_in_the_host() {
    for text in ["amqp://%1b%5b2J", "amqp://\u{7f}", "amqp://h%E2%80%AE"] {
        assert!(parse_error(text).contains("control characters"), "{text}");
    }
}

#[test]
fn special_characters_in_a_password_get_a_hint() {
    assert!(parse_error("amqp://me:p#w@host").contains("%23"));
    assert!(parse_error("amqp://me:p/w@host").contains("--password-file"));
}

#[test]
fn common_mistakes_get_a_hint() {
    for (text, hint) in [
        ("\"amqp://localhost\"", "quotation mark"),
        ("'amqp://me:pw@h'", "quotation mark"),
        ("localhost:5672", "amqp://user:password@host:5672/vhost"),
        ("localhost", "amqp://user:password@host:5672/vhost"),
        ("http://h:15672", "amqp://user:password@host:5672/vhost"),
        ("amqp://::1:5672", "amqp://[::1]:5672"),
        ("amqp://me:pw@fe80::1/v", "amqp://[::1]:5672"),
    ] {
        assert!(
            parse_error(text).contains(hint),
            "{text}: {}",
            parse_error(text)
        );
    }
}

#[test]
fn with_password_encodes_any_password() {
    for password in ["secret", "a,b%2C@:/ #?[ü]\"", "%"] {
        for url in ["amqp://me@h:1/v", "amqps://me:old@[::1]/%2F"] {
            let complete = with_password(url, &Password::new(password.to_owned()));
            assert!(!complete.contains(','), "{complete}");
            let expected = Endpoint {
                password: Password::new(password.to_owned()),
                ..Endpoint::parse(url).unwrap()
            };
            assert_eq!(Endpoint::parse(&complete).unwrap(), expected);
        }
    }
    let complete = with_password("amqp://h", &Password::new("p".to_owned()));
    assert_eq!(complete, "amqp://guest:p@h");
}

#[test]
fn double_slash_is_the_default_vhost() {
    assert_eq!(parse("amqp://me:p@h//"), parse("amqp://me:p@h"));
    assert_eq!(parse("amqp://h//?heartbeat=5").vhost, "/");
    assert!(parse_error("amqp://h//v").contains("%2F"));
}

#[test]
fn only_a_comma_before_a_scheme_separates_urls() {
    let urls = split_urls("amqp://me:a,ü, c@h, AMQPS://h2,amqp://me:,@h3");
    assert_eq!(urls, ["amqp://me:a,ü, c@h", "AMQPS://h2", "amqp://me:,@h3"]);
    assert_eq!(parse(urls[0]).password.reveal(), "a,ü, c");
    for list in ["amqp://h,h2", "amqp://me:p@h/v,h2", "amqp://h,"] {
        assert_eq!(split_urls(list), [list]);
        assert!(parse_error(list).contains("comma"), "{list}");
    }
}

#[test]
fn parses_query_parameters() {
    let endpoint = parse(
        "amqps://h/v?heartbeat=5&connection_timeout=1500&cacertfile=a/../ca.pem&certfile=C+%40\
         &keyfile=k&verify=verify_peer&server_name_indication=n&channel_max=9\
         &auth_mechanism=external&auth_mechanism=plain",
    );
    let expected = UrlOptions {
        heartbeat: Some(Duration::from_secs(5)),
        connect_timeout: Some(Duration::from_millis(1500)),
        cacert: Some("a/../ca.pem".into()),
        cert: Some("C+@".into()),
        key: Some("k".into()),
    };
    assert_eq!(endpoint.options, expected);
    assert_eq!(endpoint.server_name.as_deref(), Some("n"));
    assert_eq!(endpoint.auth_mechanism, AuthMechanism::Certificate);
    assert_eq!(
        parse("amqp://h?heartbeat=0&connection_timeout=0"),
        parse("amqp://h")
    );
}

#[test]
fn rejects_invalid_query_values() {
    for (query, hint) in [
        ("heartbeat=65536", "at most 65535"),
        ("connection_timeout=1s", "milliseconds"),
        ("cacertfile", "no value"),
        ("verify=verify_none", "always verified"),
        ("server_name_indication=disable", "always verified"),
    ] {
        let error = parse_error(&format!("amqps://h?{query}"));
        assert!(error.contains(hint), "{error}");
    }
}

#[test]
fn explicit_options_override_urls_which_must_otherwise_agree() {
    let nodes = [
        "amqps://a?heartbeat=1&certfile=c&keyfile=k",
        "amqps://b?heartbeat=2&cacertfile=ca",
    ]
    .map(parse);
    let conflict = UrlOptions::default().or_from_urls(&nodes).unwrap_err();
    assert!(conflict.to_string().contains("`heartbeat` differs"));
    let explicit = UrlOptions {
        heartbeat: Some(Duration::from_secs(3)),
        cert: Some("own".into()),
        ..UrlOptions::default()
    };
    let expected = UrlOptions {
        cacert: Some("ca".into()),
        ..explicit.clone()
    };
    assert_eq!(explicit.or_from_urls(&nodes).unwrap(), expected);
}

#[test]
fn verification_without_tls_is_refused() {
    assert!(parse_error("amqp://h?verify=verify_peer").contains("not encrypted"));
    assert!(Endpoint::parse("amqps://h?verify=verify_peer&").is_ok());
}

#[test]
fn amazon_mq_is_recognized_by_its_host_name() {
    let is_amazon_mq = |host| {
        Endpoint::parse(&format!("amqps://{host}"))
            .unwrap()
            .is_amazon_mq()
    };
    for host in [
        "b-1.mq.us-east-1.amazonaws.com",
        "b-1.mq.cn-north-1.amazonaws.com.cn",
        "B-1.MQ.eu-west-1.on.aws.:5671",
        "localhost?server_name_indication=b-1.mq.eu-west-1.on.aws",
    ] {
        assert!(is_amazon_mq(host), "{host}");
    }
    for host in [
        "mq.example.com",
        "ec2-192-0-2-1.eu-west-1.compute.amazonaws.com",
        "b-1.mq.eu-west-1.on.aws.example",
    ] {
        assert!(!is_amazon_mq(host), "{host}");
    }
}
