//! `worker --status`: how many tasks are ready, delayed and dead, and how many workers there are.

use super::config::{Config, Refresh};
use crate::amqp::Connection;
use crate::base::{Fault, Kind};
use crate::management::{Management, QueueStats};
use crate::output::{Fields, Report};
use crate::queues::{Destination, inspect};
use crate::worker::paused_mark;
use serde_json::json;
use std::time::{Duration, Instant};

/// How often it is shown with `--watch`.
const INTERVAL: Duration = Duration::from_secs(1);

/// How soon a management API is asked again that has told nothing.
const ASKS_AGAIN: Duration = Duration::from_secs(10);

/// What is kept from one look to the next.
#[derive(Default)]
struct Status {
    management: Option<Management>,
    /// When the management API last told nothing, if it has not told anything since.
    silent: Option<Instant>,
    /// When the last look was, and how many tasks were ready.
    last: Option<(Instant, u32)>,
}

/// Shows the counts of the queues, once or until a signal comes.
pub fn run(config: &Config, refresh: Refresh, report: &mut Report) -> Result<(), Fault> {
    let mut status = Status {
        management: config.management.clone(),
        ..Status::default()
    };
    loop {
        let first =
            |mut connection| Ok((status.look(config, &mut connection, report)?, connection));
        let ((mut text, mut fields), mut connection) = config.connect(report, first)?;
        loop {
            report.event("status", || Some(text), || fields);
            report.flush();
            report.result()?;
            let next = status.last.filter(|_| refresh == Refresh::Watch);
            if next.is_none_or(|(at, _)| config.sleep_until(at + INTERVAL).is_err()) {
                return connection.close().or(Ok(()));
            }
            (text, fields) = match status.look(config, &mut connection, report) {
                Err(_) if crate::base::is_cancelled(config.interrupt()) => return Ok(()),
                Err(fault) if fault.is_transient() => {
                    break report.warn(&format!("{fault}; reconnecting"));
                }
                seen => seen?,
            };
        }
    }
}

impl Status {
    /// The counts, for people and for programs. AMQP cannot list queues, so without the management API only the retries
    /// of a worker with the same options count as delayed.
    fn look(
        &mut self,
        config: &Config,
        connection: &mut Connection,
        report: &Report,
    ) -> Result<(String, Fields), Fault> {
        let (at, name) = (Instant::now(), &config.queue.name);
        let Some(work) = inspect(connection, name.as_str())? else {
            let text = format!(
                "queue `{name}` does not exist yet; the first new_task or worker creates it"
            );
            return Err(Fault::new(Kind::Queue, text));
        };
        let mut count =
            |queue: &str| inspect(connection, queue).map(|is| is.map_or(0, |is| is.ready));
        let mut retries = 0;
        for &delay in &config.retry_delays {
            retries += u64::from(count(&Destination::Delay(delay).queue(name))?);
        }
        let dead = count(config.dead_letters.as_str())?;
        let (told, paused) = (
            self.ask(config, report)?,
            paused_mark::count(connection, name)?,
        );
        // The API hears of them some seconds later.
        let (label, delayed) = match told.and_then(|told| told.delayed) {
            Some(delayed) => ("delayed", delayed.max(retries)),
            None => ("retries", retries),
        };
        let (ready, consumers) = (work.ready, work.consumers);
        let mut fields = json!({
            "queue": name.as_str(), "ready": ready, "consumers": consumers, "paused": paused,
            "delayed": delayed, "dead": dead,
        });
        let (mut text, mut held) = (format!("queue {name}: ready {ready}"), String::new());
        if let Some(QueueStats { unacknowledged, .. }) = told {
            fields["unacknowledged"] = json!(unacknowledged);
            held = format!(", unacknowledged {unacknowledged}");
        }
        if let Some((then, before)) = self.last.replace((at, ready)) {
            let rate = (f64::from(ready) - f64::from(before)) / (at - then).as_secs_f64();
            fields["ready_per_second"] = json!(rate);
            text = format!("{text} ({rate:+.1}/s)");
        }
        text = format!("{text}{held}, consumers {consumers}");
        text.extend((paused > 0).then(|| format!(" ({paused} paused)")));
        Ok((format!("{text}, {label} {delayed}, dead {dead}"), fields))
    }

    /// What the management API tells, if it may be asked. That it does not is told once; then it is asked now and then, as
    /// it may take all of its time.
    fn ask(&mut self, config: &Config, report: &Report) -> Result<Option<QueueStats>, Fault> {
        let asks = self.silent.is_none_or(|at| at.elapsed() >= ASKS_AGAIN);
        let Some(management) = self.management.as_ref().filter(|_| asks) else {
            return Ok(None);
        };
        let told = management.ask(&config.queue.name);
        match (&told, self.silent) {
            (Err(fault), _) if fault.kind == Kind::Interrupted => return Err(fault.clone()),
            (Err(why), None) => report.warn(&format!("unacknowledged tasks are not shown: {why}")),
            _ => {}
        }
        self.silent = told.is_err().then(Instant::now);
        Ok(told.ok())
    }
}
