//! The settings that follow from the command line.

use super::args::WorkerArgs;
use super::core::{self, Input};
use super::inbox::{Incoming, Outbox};
use crate::amqp::connector::{Connector, RetryFor};
use crate::base::{EndsAt, Fault, Kind, on_signal};
use crate::cli::CommandLine as _;
use crate::output::Report;
use crate::queues::{ReplyPolicy, WorkQueue};
use crossbeam_channel::Receiver;
use std::time::Duration;

/// What a worker works with.
pub struct Setup<'a> {
    pub args: &'a WorkerArgs,
    pub queue: WorkQueue,
    pub connector: Connector,
    /// What decisions depend on.
    pub core: core::Settings,
    /// What signals and other threads tell.
    pub inbox: Receiver<Incoming>,
    pub outbox: Outbox,
}

impl<'a> Setup<'a> {
    /// What the command line asks for. Signals come to the inbox from now on.
    pub fn new(args: &'a WorkerArgs, report: &Report) -> anyhow::Result<Self> {
        let (outbox, inbox) = Outbox::new();
        let signals = outbox.clone();
        let cancelled = on_signal(EndsAt::WORKER, move || signals.input(Input::Signal))?;
        let (name, queue) = (format!("worker {}", report.who()), args.common.work_queue());
        let retry_for = args.retry_for.unwrap_or(RetryFor::Forever);
        let connector = args.common.connector(name, retry_for, cancelled, None)?;
        let named = args.work.dead_letter_queue.clone();
        let dead_letters = named.unwrap_or_else(|| queue.name.dead_letters());
        if dead_letters == queue.name {
            let text = "--dead-letter-queue names the work queue itself: a task that fails would \
                        come back for ever; name another queue";
            return Err(Fault::new(Kind::SetUp, text).into());
        }
        let (prefetch, prefetching) = args.work.prefetch(args.runs_commands());
        let mut core = core::Settings {
            queue: queue.name.clone(),
            dead_letters,
            replies: ReplyPolicy::new(&queue.name, args.work.reply_to.clone()),
            host: report.host().to_owned(),
            slots: usize::from(args.work.concurrency.get()),
            reads_lines: false,
            prefetch,
            prefetching,
            ack: args.work.ack,
            policy: args.work.policy.clone(),
            // What only pretends to work kills no worker.
            max_redeliveries: 0,
            ending: args.work.ending.clone(),
            // A silent broker is given up after two heartbeats, and timers are up to one late.
            unnoticed_loss: connector.options.heartbeat * 3,
        };
        if args.runs_commands() {
            core.max_redeliveries = args.work.max_redeliveries;
            core.ending.kill_after = Some(Duration::ZERO);
        }
        Ok(Self {
            args,
            queue,
            connector,
            core,
            inbox,
            outbox,
        })
    }

    /// The connector for a further connection.
    pub fn retrying_for(&self, retry_for: RetryFor) -> Connector {
        Connector {
            retry_for,
            ..self.connector.clone()
        }
    }
}

impl WorkerArgs {
    /// How long the work for a task takes, if it is pretended: a year at most.
    pub(super) fn pretends(&self, body: &[u8]) -> Option<Duration> {
        const LONGEST: Duration = Duration::from_secs(365 * 24 * 60 * 60);
        let dots = || u32::try_from(memchr::memchr_iter(b'.', body).count()).unwrap_or(u32::MAX);
        let takes = || self.work.dot.saturating_mul(dots()).min(LONGEST);
        (!self.command.is_given()).then(takes)
    }
}
