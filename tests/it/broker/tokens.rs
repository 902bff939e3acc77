//! OAuth 2 tokens that expire while a worker runs.

use crate::env::{self, Broker, Running, Scratch};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::hmac;
use serde_json::json;
use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const SIGNING_KEY: &[u8] = b"a key of the tests, with more than 32 bytes";

/// Long enough for a worker to start on a busy machine.
const SHORT_LIFE: Duration = Duration::from_secs(8);

fn broker_with_tokens() -> Broker {
    let advanced = format!(
        r#"[{{rabbitmq_auth_backend_oauth2, [{{resource_server_id, <<"rabbitmq">>}}, {{key_config, [{{signing_keys,
            #{{<<"k">> => {{map, #{{<<"alg">> => <<"HS256">>, <<"kty">> => <<"oct">>, <<"k">> => <<"{}">>}}}}}}}}]}}]}}]."#,
        BASE64_URL_SAFE_NO_PAD.encode(SIGNING_KEY)
    );
    let broker = Broker::private("", &advanced);

    let enable = "{ok, _} = application:ensure_all_started(rabbitmq_auth_backend_oauth2),
        application:set_env(rabbit, auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_oauth2]).";
    broker.ctl(&["eval", enable]);
    broker
}

fn token(expiry: SystemTime) -> String {
    let scope = ["read", "write", "configure"].map(|right| format!("rabbitmq.{right}:*/*"));
    let expiry = expiry.duration_since(UNIX_EPOCH).unwrap().as_secs();
    let header = json!({ "alg": "HS256", "kid": "k" });
    let claims = json!({ "sub": "app", "aud": ["rabbitmq"], "exp": expiry, "scope": scope });

    let parts = [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()));
    let text = parts.join(".");
    let signature = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, SIGNING_KEY),
        text.as_bytes(),
    );
    format!("{text}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

/// Starts a worker whose tasks succeed at their second attempt, and which logs in with the token in `file`.
fn start_worker(broker: &Broker, queue: &str, file: &Scratch) -> Running {
    let mut command = env::on("worker", &broker.url_with("app", ""), queue);
    command.args(["--password-file", file.as_str(), "--log-format", "json"]);
    command.args(["--retry-for", "3s", "--backoff", "10ms", "--"]);
    command.args(env::sh(r#"[ "$TASK_ATTEMPT" != 1 ]"#));

    let mut worker = env::spawn(command);
    worker.event("waiting");
    worker
}

#[test]
#[ignore = "real time"]
fn a_worker_outlives_its_token_only_if_the_file_has_a_fresh_token() {
    let broker = broker_with_tokens();
    let expiry = SystemTime::now() + SHORT_LIFE;
    let [
        (renewed_queue, renewed_file, mut renewed),
        (stale_queue, _stale_file, stale),
    ] = ["renewed", "stale"].map(|name| {
        let queue = env::unique(name);
        let file = Scratch::file(name, token(expiry));
        let worker = start_worker(&broker, &queue, &file);
        (queue, file, worker)
    });

    let fresh = token(expiry + Duration::from_secs(3600));
    fs::write(renewed_file.as_str(), &fresh).unwrap();
    env::wait_for("the expiry", || (SystemTime::now() > expiry).then_some(()));
    for queue in [&renewed_queue, &stale_queue] {
        env::new_task(&broker, queue, &["late"]).expect(0);
    }

    renewed.event_of("done", "late");
    let ended = renewed.stopped().expect(0);
    assert!(!ended.stderr.contains("set_permissions"), "{ended}");
    assert!(!ended.stderr.contains(&fresh), "{ended}");

    stale
        .ended()
        .expect(77)
        .says("the OAuth 2 token expired at 2");
    assert_eq!(broker.messages(&stale_queue), 1);
}
