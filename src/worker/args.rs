//! `worker`'s command line, and what a worker works with.

use super::admin::AdminArgs;
use super::core::{self, Ack, EndSettings, FailurePolicy, Input, Prefetching};
use super::host::{HostLimits, concurrency};
use super::session::{Incoming, Outbox};
use super::slots::{ScriptMistake, TaskPassing, TimeLimits, script_mistake};
use crate::amqp::Prefetch;
use crate::amqp::connector::{Connector, RetryFor};
use crate::base::{EndsAt, Fault, Kind, duration, on_signal};
use crate::cli::{CommandLine, Common};
use crate::http::ListenAddress;
use crate::output::Report;
use crate::queues::{QueueName, ReplyPolicy, WorkQueue};
use clap::{Parser, ValueHint};
use crossbeam_channel::Receiver;
use std::ffi::OsString;
use std::num::NonZeroU16;
use std::time::Duration;

/// The forms of the command line.
const USAGE: &str = "worker [OPTIONS] [-- COMMAND [ARG]...]
       worker [OPTIONS] --status [--watch] [--management URL]
       worker [OPTIONS] --cancel ID... | --cancel-batch BATCH | --empty --yes
       worker [OPTIONS] --list-dead | --replay-dead | --drop-dead --yes [--id ID]";

/// Take tasks from a durable queue, one at a time, and run a command for each
///
/// The next task comes only after the last one is done and acknowledged, so busy workers are spared
/// and idle ones are used. Only short tasks are taken ahead, see --prefetch. COMMAND
/// runs without a shell. The task's body replaces every `{}` in its arguments; without any, it is on stdin.
/// Without COMMAND, the worker only pretends to work: one second for each dot in the body.
#[derive(Debug, Parser)]
#[command(name = "worker", version, max_term_width = 100, override_usage = USAGE)]
pub struct WorkerArgs {
    /// Command to run for each task, with its arguments; exit code 0 means done
    #[arg(last = true, value_name = "COMMAND", conflicts_with = "administers", value_hint = ValueHint::CommandWithArguments)]
    pub(super) command: Vec<OsString>,

    #[command(flatten)]
    pub(super) passing: TaskPassing,

    /// Print the command that a task with this body would run, quoted for a shell, then exit
    #[arg(long, value_name = "BODY", requires = "command")]
    pub(super) dry_run: Option<OsString>,

    /// Run up to N tasks at once; also `100%` of the CPUs, `-1`: one less, `+1`: one more than CPUs
    #[arg(short = 'j', long, value_name = "N", value_parser = concurrency, default_value = "1", allow_hyphen_values = true)]
    pub(super) concurrency: NonZeroU16,

    /// Take up to N unacknowledged tasks from the broker, or `auto`; 0: no limit [default: `auto` with
    /// COMMAND, else as --concurrency]
    ///
    /// `auto` measures how long tasks run and how far the broker is. While tasks are short, it takes ahead
    /// what runs in about 40 ms (160 ms if results are sent) and a round trip, so that nothing waits for the
    /// broker. Once a task runs for more than a second, what was taken ahead goes back to the end of the queue
    /// for other workers; a worker that is alone keeps it. `-p 1` (with `-j 4`: `-p 4`) takes none ahead. With
    /// 0, the broker deals tasks out in turn, to busy workers too.
    #[arg(short, long, value_name = "N", value_parser = prefetch)]
    prefetch: Option<PrefetchOption>,

    /// When to acknowledge a task
    #[arg(long, value_name = "WHEN", default_value = "after")]
    pub(super) ack: Ack,

    /// Without COMMAND: pretend to work for DUR per dot
    #[arg(value_parser = duration, long, value_name = "DUR", default_value = "1s")]
    pub(super) dot: Duration,

    /// Also send results to queue NAME when a task asks for it; may be repeated
    #[arg(long = "reply-to", value_name = "NAME")]
    pub(super) reply_to: Vec<QueueName>,

    #[command(flatten)]
    pub(super) ending: EndSettings,

    #[command(flatten, next_help_heading = "Failures")]
    pub(super) limits: TimeLimits,

    #[command(flatten)]
    pub(super) policy: FailurePolicy,

    /// Exit with 1 if a task has become a dead letter or was dropped
    #[arg(long)]
    pub(super) fail: bool,

    /// Dead-letter a task after N returns (its workers died, or were told twice to stop); 0: never
    #[arg(long, value_name = "N", default_value = "20")]
    pub(super) max_redeliveries: u32,

    /// Put dead letters in queue NAME [default: QUEUE.dead]
    #[arg(long, value_name = "NAME")]
    pub(super) dead_letter_queue: Option<QueueName>,

    /// Serve metrics for Prometheus, and probes, at ADDR: `IP:PORT`, or the path of a Unix socket
    ///
    /// The paths are /metrics, /livez and /readyz. ADDR is as in `127.0.0.1:9090`, `[::1]:0` (the
    /// system chooses the port) or `/run/worker.sock`. Whoever can connect to it may read.
    #[arg(
        long,
        value_name = "ADDR",
        conflicts_with = "administers",
        help_heading = "Monitoring"
    )]
    pub(super) metrics: Option<ListenAddress>,

    #[command(flatten, next_help_heading = "Host")]
    pub(super) host: HostLimits,

    #[command(flatten, next_help_heading = "Administration")]
    pub(super) admin: AdminArgs,

    /// Keep trying for DUR, or `forever`, while the broker cannot be reached [default: forever]
    ///
    /// With the options of Administration the default is 10s.
    #[arg(long, value_name = "DUR", help_heading = "Broker")]
    retry_for: Option<RetryFor>,

    #[command(flatten, next_help_heading = "Broker")]
    pub(super) common: Common,
}

/// `--prefetch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PrefetchOption {
    Auto,
    Count(u16),
}

fn prefetch(text: &str) -> Result<PrefetchOption, String> {
    if text == "auto" {
        return Ok(PrefetchOption::Auto);
    }
    let count = text.parse().map(PrefetchOption::Count);
    count.map_err(|_| "it must be a number up to 65535, or `auto`".to_owned())
}

impl CommandLine for WorkerArgs {
    const COMMON_OPTIONS: &str = "command concurrency lines exit_when_empty timeout retries fail \
        status list_dead replay_dead url password_file queue";
    const HELP: &'static str = include_str!("help.txt");

    fn common(&self) -> &Common {
        &self.common
    }

    fn mistake(&self) -> Option<String> {
        let is_auto = self.prefetch == Some(PrefetchOption::Auto);
        let text = match script_mistake(&self.command, self.passing.colsep.as_deref()) {
            _ if is_auto && self.ack != Ack::After => "--prefetch auto works only with --ack after",
            _ if self.passing.lines => {
                self.command.iter().find(|word| *word == "{}")?;
                "with --lines COMMAND reads its tasks from stdin, and `{}` stands for nothing"
            }
            Some(ScriptMistake::RunsTask) if !self.passing.body_as_code => {
                "`{}` in a shell's script would run the task's body as code; pass it as an argument, \
                 as in: sh -c 'convert \"$1\"' sh {} (or allow it by --body-as-code)"
            }
            Some(ScriptMistake::LacksName) => {
                "the first word behind a shell's script is its name, `$0`; write one before `{}`, as \
                 in: sh -c 'convert \"$1\"' sh {}"
            }
            _ => return None,
        };
        Some(text.to_owned())
    }

    fn runs_commands(&self) -> bool {
        !self.command.is_empty() && !self.admin.is_any()
    }
}

impl WorkerArgs {
    /// How long the work for a task takes, if it is pretended: a year at most.
    pub(super) fn pretends(&self, body: &[u8]) -> Option<Duration> {
        const LONGEST: Duration = Duration::from_secs(365 * 24 * 60 * 60);
        let dots = || u32::try_from(memchr::memchr_iter(b'.', body).count()).unwrap_or(u32::MAX);
        let takes = || self.dot.saturating_mul(dots()).min(LONGEST);
        self.command.is_empty().then(takes)
    }

    /// How many unacknowledged tasks the broker hands out at first, and whether that stays.
    fn prefetch(&self) -> (Prefetch, Prefetching) {
        let slots = Prefetch::AtMost(self.concurrency);
        match (self.prefetch, self.ack) {
            (Some(PrefetchOption::Auto), _) => (slots, Prefetching::Auto),
            (Some(PrefetchOption::Count(count)), _) => (Prefetch::from(count), Prefetching::Fixed),
            (None, Ack::After) if self.runs_commands() => (slots, Prefetching::AutoUnlessOrdered),
            // A limit would end the lesson after the first task.
            (None, Ack::Never) => (Prefetch::Unlimited, Prefetching::Fixed),
            (None, _) => (slots, Prefetching::Fixed),
        }
    }
}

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
        let (ends_at, retry_for) = if args.admin.is_any() {
            (EndsAt::FIRST, RetryFor::AtMost(Duration::from_secs(10)))
        } else {
            (EndsAt::WORKER, RetryFor::Forever)
        };
        let (outbox, inbox) = Outbox::new();
        let signals = outbox.clone();
        let cancelled = on_signal(ends_at, move || signals.input(Input::Signal))?;
        let (name, queue) = (format!("worker {}", report.who()), args.common.work_queue());
        let retry_for = args.retry_for.unwrap_or(retry_for);
        let also = args.admin.management()?.map(|address| address.scheme());
        let connector = args.common.connector(name, retry_for, cancelled, also)?;
        let named = args.dead_letter_queue.clone();
        let dead_letters = named.unwrap_or_else(|| queue.name.dead_letters());
        if dead_letters == queue.name {
            let text = "--dead-letter-queue names the work queue itself: a task that fails would \
                        come back for ever; name another queue";
            return Err(Fault::new(Kind::SetUp, text).into());
        }
        let (prefetch, prefetching) = args.prefetch();
        let mut core = core::Settings {
            queue: queue.name.clone(),
            dead_letters,
            replies: ReplyPolicy::new(&queue.name, args.reply_to.clone()),
            host: report.host().to_owned(),
            slots: usize::from(args.concurrency.get()),
            reads_lines: args.passing.lines,
            prefetch,
            prefetching,
            ack: args.ack,
            policy: args.policy.clone(),
            // What only pretends to work kills no worker.
            max_redeliveries: 0,
            ending: args.ending.clone(),
            // A silent broker is given up after two heartbeats, and timers are up to one late.
            unnoticed_loss: connector.options.heartbeat * 3,
        };
        if args.runs_commands() {
            core.max_redeliveries = args.max_redeliveries;
            core.ending.kill_after = Some(args.limits.kill_after);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pretended_work_takes_its_time_for_each_dot() {
        let takes = |dot, body: &[u8]| {
            WorkerArgs::parse_from(["worker", "--dot", dot])
                .pretends(body)
                .unwrap()
                .as_millis()
        };
        assert_eq!(takes("1s", b"Hello..."), 3000);
        assert_eq!(takes("1s", b""), 0);
        assert_eq!(takes("0.5", b".a.\xff."), 1500);
        assert_eq!(takes("300d", b".."), takes("365d", b"."));
    }
}
