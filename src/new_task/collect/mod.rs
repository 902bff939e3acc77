//! Results that are collected later (`--results`, `--collect`).

mod collector;
mod journal;
mod state;

pub(super) use journal::{note, undeterred};
pub(super) use state::{Numbers, ResultKey, State};

use super::args::NewTaskArgs;
use super::publish::{connector, results_queue};
use super::reporter::Reporter;
use crate::amqp::Connection;
use crate::amqp::connector::Connector;
use crate::base::{EndsAt, ExitCode, Fault, Kind, WhenCancelled, on_signal};
use crate::output::Report;
use crate::output::progress::SendBar;
use crate::queues::{ResultsName, ResultsQueue};
use collector::Collector;
use serde_json::json;
use std::cell::RefCell;
use std::collections::HashSet;
use std::time::{Duration, Instant};

/// A connection that is lost sooner is one that did not come about.
const BRIEF: Duration = Duration::from_secs(1);

/// Notes which tasks were sent, whose results are collected later.
///
/// # Errors
/// [`Kind::NotTaken`]: results are lost, or `--collect` will not end by itself.
pub(super) fn end(connector: &Connector, queue: &ResultsQueue, sent: &State) -> Result<(), Fault> {
    let name = &queue.results;
    let text = match note(connector, queue, sent, None, |_| {}) {
        Ok(true) => return Ok(()),
        Ok(false) => format!(
            "the tasks are in the queue, but the results `{name}` were deleted or have expired \
             meanwhile: those that came before are lost"
        ),
        Err(fault) => format!(
            "the tasks are in the queue, but their number could not be noted ({fault}); \
             `--collect {name}` will print their results and not end"
        ),
    };
    Err(Fault::new(Kind::NotTaken, text))
}

/// Prints the results of this name, or how far they are.
pub(super) fn run(
    args: &NewTaskArgs,
    name: &ResultsName,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let when_cancelled = on_signal(EndsAt::FIRST, || {})?;
    let connector = connector(args, when_cancelled, report)?;
    let queue = results_queue(args, name)?;
    let read = |mut connection: Connection| journal::read(&mut connection, &queue);
    let retrying = |fault: &Fault| report.warn(&format!("{fault}; retrying"));
    let (ready, state) = connector.begin(None, read, retrying)?;
    if args.status {
        return status(ready, &state, name, report);
    }
    collect(args, &connector, queue, state, report)
}

fn collect(
    args: &NewTaskArgs,
    connector: &Connector,
    queue: ResultsQueue,
    state: State,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let mut reporter = Reporter::open(args, report)?;
    reporter.bar = SendBar::new(reporter.report.is_quiet());
    let mut collector = Collector {
        queue,
        state,
        failed: HashSet::new(),
        reporter,
        last: Instant::now(),
    };
    let mut ended = collector.run(connector);
    let (queue, printed) = (&collector.queue, &collector.reporter.printer.printed);
    if !printed.is_empty() {
        // It must not be printed again by the next collector, if there is anything left for one.
        let note = |mut connection: Connection| {
            journal::add(&mut connection, queue, printed)?;
            let _ = connection.close();
            Ok(())
        };
        ended = ended.and(undeterred(connector).begin(None, note, |_| {}));
    }
    let mut reporter = collector.reporter;
    reporter.bar.clear();
    let (done, failed) = (reporter.counts.done, reporter.counts.undone);
    let collected = done + failed;
    let line = format!("collected {collected}: done {done}, failed {failed}");
    reporter.report.line_on_stderr(&line);
    let fields = || json!({ "collected": collected, "done": done, "failed": failed });
    reporter.report.silent("summary", fields);
    reporter.report.flush();
    if let Err(fault) = ended {
        if fault.kind == Kind::Interrupted {
            let waiting = collector.state.counts().waiting;
            reporter.still_to_collect(&collector.queue.results, waiting);
        }
        return Err(fault);
    }
    reporter.report.result()?;
    Ok(match failed {
        0 => ExitCode::DONE,
        _ => ExitCode::FAILURE,
    })
}

impl Collector<'_> {
    /// Collects until all is there, also what others have sent meanwhile.
    pub(super) fn run(&mut self, connector: &Connector) -> Result<(), Fault> {
        let when_cancelled = &connector.options.when_cancelled;
        let this = RefCell::new(self);
        let retrying = |fault: &Fault| this.borrow().reporter.retrying(fault);
        let collect = |connection| {
            this.borrow_mut()
                .over_connection(connection, when_cancelled)
        };
        while let Some(lost) = connector.begin(None, collect, retrying)? {
            retrying(&lost);
        }
        Ok(())
    }

    /// Collects over one connection. If that was lost after a while: why.
    fn over_connection(
        &mut self,
        mut connection: Connection,
        when_cancelled: &WhenCancelled,
    ) -> Result<Option<Fault>, Fault> {
        let began = Instant::now();
        self.reporter.connected(connection.address());
        let Err(fault) = self.collect(&mut connection, when_cancelled) else {
            let _ = connection.close();
            return Ok(None);
        };
        let fault = connection.diagnose(fault);
        let has_stood = self.last > began || began.elapsed() > BRIEF;
        if fault.is_transient() && has_stood {
            return Ok(Some(fault));
        }
        Err(fault)
    }
}

fn status(
    ready: u32,
    state: &State,
    name: &ResultsName,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let counts = state.counts();
    // Some may have been printed by a collector that did not come to acknowledge them.
    let ready = u64::from(ready).min(counts.waiting);
    let waiting = counts.waiting - ready;
    report.event(
        "results",
        || {
            let open = match counts.open {
                0 => "",
                _ => " (still sending)",
            };
            Some(format!(
                "results {name}: sent {}{open}, done {}, failed {}, ready {ready}, waiting {waiting}",
                counts.sent, counts.done, counts.failed
            ))
        },
        || {
            json!({
                "results": name.as_str(),
                "sent": counts.sent,
                "is_complete": counts.open == 0,
                "done": counts.done,
                "failed": counts.failed,
                "ready": ready,
                "waiting": waiting,
            })
        },
    );
    report.flush();
    report.result()?;
    Ok(ExitCode::DONE)
}
