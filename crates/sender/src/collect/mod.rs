//! Collects the results that `--results` or an interrupted `--wait` left in the broker.

mod collector;
mod status;

use crate::config::{Config, MakeConnector};
use crate::reporter::Reporter;
use crate::results::{JournalState, Printer, journal};
use collector::{Collector, CollectorConfig};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, SignalEscalation, counted, on_signal};
use wq_queue::queues::{IndexWriter, QueueType, ResultsName, ResultsQueue};

/// Runs `--collect`: prints the results that are stored as `name`, until no more are expected.
pub(crate) fn run(
    config: &Config,
    name: &ResultsName,
    make_connector: MakeConnector<'_>,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let connector = make_connector(on_signal(SignalEscalation::FIRST, || {})?)?;
    let queue = config.results.queue(&config.send.queue, name)?;
    let index = IndexWriter::new(&connector, &config.send.queue);

    // The journal records which tasks were sent, and which results are already collected.
    let state = match read_journal(&connector, &queue, report) {
        Ok((_, state)) => state,
        Err(fault) => {
            // If the results queue is missing, perhaps because it has expired, also clean up the index (the queue that
            // lists the names of stored results). The index is deleted if no other results remain.
            if fault.kind == Kind::Queue {
                index.prune_results();
            }
            return Err(fault);
        }
    };

    let printer = Printer::open(&config.printer, report)?;
    let mut reporter = Reporter::new(&config.reporter, report);
    reporter.show_bar();

    let settings = CollectorConfig {
        queue: ResultsQueue {
            queue_type: QueueType::Quorum,
            ..queue
        },
        work_queue: config.send.queue.name.clone(),
        wait_timeout: config.results.wait_timeout,
    };
    let mut collector = Collector::new(settings, state, printer, &mut reporter);
    let outcome = collector.run(&connector);

    let counts = collector.counts();
    let failures_in_all = collector.failures_in_all();
    let remaining = collector.remaining();
    reporter.clear_bar();
    reporter.collect_summary(counts);

    if let Err(fault) = outcome {
        if fault.kind == Kind::Interrupted {
            reporter.collect_hint(name, remaining);
        }
        return Err(fault);
    }

    index.prune_results();
    // Fail if stdout could not be written.
    report.result()?;

    match (counts.failed, failures_in_all) {
        (0, 0) => Ok(ExitCode::DONE),
        (0, earlier) => {
            let tasks = counted(earlier, "failed task");
            let text =
                format!("the results `{name}` include {tasks}, which an earlier call has printed");
            Err(Fault::new(Kind::Other, text))
        }
        _ => Ok(ExitCode::FAILURE),
    }
}

/// Runs `--collect --status`: prints the counts of the results that are stored as `name`, without collecting any.
pub(crate) fn print_status(
    config: &Config,
    name: &ResultsName,
    make_connector: MakeConnector<'_>,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let connector = make_connector(on_signal(SignalEscalation::FIRST, || {})?)?;
    let queue = config.results.queue(&config.send.queue, name)?;

    let (ready, state) = read_journal(&connector, &queue, report)?;
    status::print(ready, &state, name, report)
}

fn read_journal(
    connector: &Connector,
    queue: &ResultsQueue,
    report: &Report,
) -> Result<(u32, JournalState), Fault> {
    let read = |mut connection: Connection| journal::read(&mut connection, queue);
    let retrying = |fault: &Fault| report.warn(&format!("{fault}; retrying"));
    connector.connect_with(None, read, retrying)
}
