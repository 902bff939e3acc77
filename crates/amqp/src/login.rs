//! Checks whether a broker on this machine accepts a login.

use crate::{OpenOptions, Route, Stalls, Tls};
use std::time::Duration;
use wq_base::{Endpoint, Fault, interrupt_handle};

const TIMEOUT: Duration = Duration::from_secs(10);

pub fn try_login(endpoint: &Endpoint) -> Result<(), Fault> {
    let (_interrupt, when_interrupted) = interrupt_handle();
    let options = OpenOptions {
        route: Route::default(),
        timeout: TIMEOUT,
        heartbeat: TIMEOUT,
        is_supervised: false,
        tls: Tls::default(),
        connection_name: "worker (checking the broker)".to_owned(),
        expected_queue: None,
        stalls: Stalls::default(),
        when_interrupted,
    };
    let _ = crate::open(endpoint, &options)?.close();
    Ok(())
}
