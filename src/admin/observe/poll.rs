//! Repeats an observation across lost connections.

use crate::admin::config::{Config, Refresh, interrupted};
use crate::amqp::{Connection, OptionalConnection};
use crate::base::{Fault, is_interrupted};
use crate::output::Report;
use std::time::{Duration, Instant};

/// A connection that is opened on first use and reopened after a transient error.
pub struct Poller<'a> {
    config: &'a Config,
    connection: OptionalConnection,
    reconnects: u64,
    had_outage: bool,
}

impl<'a> Poller<'a> {
    pub fn new(config: &'a Config) -> Self {
        Self {
            config,
            connection: OptionalConnection::default(),
            reconnects: 0,
            had_outage: false,
        }
    }

    /// How often the connection has been lost.
    pub fn reconnects(&self) -> u64 {
        self.reconnects
    }

    /// Whether the broker has been unreachable since the last call.
    pub fn take_outage(&mut self) -> bool {
        std::mem::take(&mut self.had_outage)
    }

    /// Calls `observe` until it succeeds, fails permanently, or `--retry-for` has passed.
    pub fn poll<T>(
        &mut self,
        report: &Report,
        mut observe: impl FnMut(&mut Connection) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        if let Some(connection) = self.connection.current() {
            match observe(connection) {
                Err(_) if is_interrupted(self.config.interrupt()) => return Err(interrupted()),
                Err(fault) if fault.is_transient() => {
                    report.warn(&format!("{fault}; reconnecting"));
                }
                result => return result,
            }
            self.connection.discard();
            self.reconnects += 1;
        }
        let first_step = |mut connection| {
            let observation = observe(&mut connection)?;
            self.connection = OptionalConnection::new(connection);
            Ok(observation)
        };
        self.config
            .connector
            .connect_with(None, first_step, |fault| {
                self.had_outage |= fault.is_outage();
                report.warn(&format!("{fault}; retrying"));
            })
    }
}

/// Calls `show` once, or every second. After the first call, a signal ends the loop without error.
pub fn repeat(
    config: &Config,
    refresh: Refresh,
    mut show: impl FnMut() -> Result<(), Fault>,
) -> Result<(), Fault> {
    const INTERVAL: Duration = Duration::from_secs(1);
    let mut started = Instant::now();
    show()?;
    while refresh == Refresh::Watch && config.sleep_until(started + INTERVAL).is_ok() {
        started = Instant::now();
        match show() {
            Err(_) if is_interrupted(config.interrupt()) => break,
            result => result?,
        }
    }
    Ok(())
}
