//! Metrics and health probes over HTTP (`worker --metrics`).

mod addresses;
mod clients;
mod numbers;
mod states;

/// Options that serve metrics on an ephemeral port.
const ANY_PORT: [&str; 2] = ["--metrics", "127.0.0.1:0"];
