//! Repeats an observation across lost connections.

use crate::admin::config::{Config, Refresh, interrupted};
use crate::amqp::{Connection, OptionalConnection};
use crate::base::{Fault, is_interrupted};
use crate::output::Report;
use std::ops::Range;
use std::time::{Duration, Instant};

/// A connection that is opened on first use and reopened after a transient error.
pub struct Poller<'a> {
    config: &'a Config,
    connection: OptionalConnection,
    reconnects: u64,
    /// From the first loss of the connection to the last reconnect, since this was last taken.
    outage: Option<Range<Instant>>,
}

impl<'a> Poller<'a> {
    pub fn new(config: &'a Config) -> Self {
        Self {
            config,
            connection: OptionalConnection::default(),
            reconnects: 0,
            outage: None,
        }
    }

    /// How often the connection has been lost.
    pub fn reconnects(&self) -> u64 {
        self.reconnects
    }

    /// The time without a connection since the last call, if there was any.
    pub fn take_outage(&mut self) -> Option<Range<Instant>> {
        self.outage.take()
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
            self.outage.get_or_insert(Instant::now()..Instant::now());
        }
        self.config.connect(report, |mut connection| {
            if let Some(outage) = &mut self.outage {
                outage.end = Instant::now();
            }
            let observation = observe(&mut connection)?;
            self.connection = OptionalConnection::new(connection);
            Ok(observation)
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
