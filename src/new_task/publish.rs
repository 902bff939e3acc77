//! Sends the tasks of an input: sets up the engine that publishes, runs it, and finds out what is left.

use super::args::NewTaskArgs;
use super::awaited::AwaitedResults;
use super::collect::{self, ResultKey, State};
use super::halt::{Backlog, Workers};
use super::input::{Batch, Pending, TaskInput};
use super::reporter::Reporter;
use super::sender::Sender;
use crate::amqp::connector::{Connector, RetryFor};
use crate::base::{Fault, Kind, WhenCancelled};
use crate::output::Report;
use crate::publisher::core::{Action, Config, Core, PATIENCE, Sent, Size, Upkeep};
use crate::publisher::{Driver, PublisherHooks as _, WINDOW_BYTES};
use crate::queues::{Care, Declare, Destination, QueueType, ResultsName, ResultsQueue};
use crate::task::{TaskOptions, Template, trace_headers};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How the broker is reached.
pub(super) fn connector(
    args: &NewTaskArgs,
    when_cancelled: WhenCancelled,
    report: &Report,
) -> Result<Connector, Fault> {
    let name = format!("new_task {}", report.who());
    let common = &args.common;
    common.connector(name, args.retry_for, when_cancelled, None)
}

/// Sends what is `read`, and all tasks of `input`, and tells what happens. Returns why it ended before all was done, and
/// what was not looked at.
pub(super) fn send(
    args: &NewTaskArgs,
    connector: &Connector,
    (input, read): (Option<TaskInput>, Batch),
    reporter: &mut Reporter<'_>,
) -> (Option<Fault>, Pending) {
    let now = Instant::now();
    let delay = args.delay.filter(|delay| !delay.is_zero());
    let to = delay.map_or(Destination::Work, Destination::Delay);
    let config = config(args, connector);
    let mut headers = args.headers.clone();
    headers.extend(trace_headers(&headers, |name| std::env::var(name).ok()));
    let template = Template::new(&TaskOptions {
        priority: args.priority,
        // Tasks that lie in a delay queue carry their own expiration.
        ttl: args.ttl.or(to.expiration(config.work.declare)),
        headers,
        id: args.id.clone(),
        content_type: args.content_type.clone(),
    });
    reporter.batch = args.id.is_none().then(|| template.batch());
    let mut core = Core::new(config, now);
    core.prepare(&to);
    let mut sender = Sender {
        pending: Pending {
            input,
            read,
            template,
            is_halted: false,
            fault: None,
        },
        to,
        results: AwaitedResults {
            run: Uuid::now_v7(),
            ..AwaitedResults::default()
        },
        reporter,
        workers: Workers::default(),
        backlog: args
            .max_backlog
            .map(|max| Backlog::new(max, args.backlog_timeout, now)),
        away: None,
        idle_at: now,
    };
    let (mut core, mut ended) = match sender.begin_results(connector) {
        Ok(()) => Driver::new(connector.clone(), core, &mut sender).run(),
        Err(fault) => (core, Err(fault)),
    };
    let noted = sender.leave_results(connector, ended.as_ref().err());
    let printed = sender.reporter.print_until(ResultKey::LAST);
    ended = ended.and(noted).and(printed);
    let left = core.take_unfinished();
    // Of those whose results have come, some were not confirmed yet.
    while let Some(action) = core.next_output() {
        if let Action::PublishOutcome(verdict) = action {
            ended = ended.and(sender.verdict(verdict));
        }
    }
    let perhaps = left.iter().any(|(_, _, sent)| *sent == Sent::Perhaps);
    let fault = ended.err().map(|fault| match fault.kind {
        Kind::Interrupted if !left.is_empty() => interrupted(left.len(), perhaps),
        _ if perhaps && !args.is_list() && fault.is_transient() => {
            let text = format!("{fault}. The task may or may not be in the queue");
            Fault::new(fault.kind, text)
        }
        _ => fault,
    });
    sender.reporter.bar.clear();
    if let Some(fault) = &fault {
        for (_, task, _) in &left {
            sender.reporter.failed(task, fault);
        }
    }
    (fault, sender.pending)
}

/// The user has interrupted; `count` tasks are unconfirmed, and `perhaps` in the queue.
fn interrupted(count: usize, perhaps: bool) -> Fault {
    let (tasks, were) = match count {
        1 => ("the task".to_owned(), "was"),
        _ => (format!("{count} tasks"), "were"),
    };
    let text = if perhaps {
        format!(
            "interrupted before the broker had confirmed; {tasks} may or may not be in the queue"
        )
    } else {
        format!("interrupted; {tasks} {were} not sent")
    };
    Fault::new(Kind::Interrupted, text)
}

impl Sender<'_, '_> {
    /// Finds the queue of the results. Where they are collected later, it is made now.
    fn begin_results(&mut self, connector: &Connector) -> Result<(), Fault> {
        let work = &self.reporter.queue;
        if let Some(name) = &self.reporter.args.results {
            let queue = results_queue(self.reporter.args, name)?;
            let retrying = |fault: &Fault| self.reporter.retrying(fault);
            let begun = State::of(self.results.run, None);
            collect::note(connector, &queue, &begun, Some(work), retrying)?;
            self.results.queue = Some(queue);
        } else if self.reporter.args.wait && work.declare == Declare::Yes {
            self.results.queue = results_queue(self.reporter.args, &ResultsName::unique()).ok();
        }
        Ok(())
    }

    /// Leaves the results that are not printed to `--collect`, and tells it which these are. Of those that
    /// are missing here, the user is told.
    fn leave_results(&mut self, connector: &Connector, fault: Option<&Fault>) -> Result<(), Fault> {
        let Some(queue) = &self.results.queue else {
            return Ok(());
        };
        let sent = self.results.sent();
        let unanswered = sent.len_without(&self.results.others);
        let mut state = State::of(self.results.run, Some(sent));
        state.merge(&self.reporter.printer.printed);
        let left = state.counts().waiting;
        let connector = &collect::undeterred(connector);
        if !self.reporter.args.wait {
            return collect::end(connector, queue, &state);
        }
        // Those that wait for their turn are left, too.
        self.reporter.printer.ordered = None;
        if left > 0 {
            self.reporter.counts.unanswered += unanswered;
            let is_away = fault.is_some_and(Fault::is_transient);
            let is_noted =
                !is_away && collect::note(connector, queue, &state, None, |_| {}).is_ok();
            self.reporter.still_to_collect(&queue.results, left);
            if !is_noted {
                self.reporter
                    .warn("their number could not be noted, so --collect will not end by itself");
            }
        }
        Ok(())
    }
}

/// The queue that keeps these results.
pub(super) fn results_queue(args: &NewTaskArgs, name: &ResultsName) -> Result<ResultsQueue, Fault> {
    let work = args.common.work_queue();
    let Some(queue) = name.queue(&work.name) else {
        let text = format!("the name of the results `{name}` is too long");
        return Err(Fault::new(Kind::SetUp, text));
    };
    Ok(ResultsQueue {
        results: name.clone(),
        name: queue,
        queue_type: work.queue_type.unwrap_or(QueueType::Classic),
        expires: args.results_expire,
    })
}

fn config(args: &NewTaskArgs, connector: &Connector) -> Config {
    let work = args.common.work_queue();
    let keep_channel = match (args.wait, connector.endpoints.len()) {
        (false, _) => Duration::ZERO,
        // Another channel helps where a queue's leader has died, which takes a cluster.
        (true, 0..=1) => Duration::MAX,
        (true, _) => PATIENCE,
    };
    // Whether the queue heeds a priority is found out, which takes one or two round trips.
    let care = match args.priority {
        Some(_) => Care::Thorough,
        None => Care::Quick,
    };
    Config {
        work,
        upkeep: Upkeep::Ours(care),
        // No dead letters are sent, so the type of their queue does not matter.
        queue_type: QueueType::Classic,
        window: Size {
            messages: usize::try_from(args.window.get()).unwrap_or(usize::MAX),
            bytes: WINDOW_BYTES,
        },
        confirm_timeout: Some(args.confirm_timeout),
        retry_for: match connector.retry_for {
            RetryFor::Forever => None,
            RetryFor::AtMost(limit) => Some(limit),
        },
        keep_channel,
    }
}
