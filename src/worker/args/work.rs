//! The options that control how tasks are consumed and settled.

use crate::amqp::Prefetch;
use crate::base::duration;
use crate::http::ListenAddress;
use crate::queues::QueueName;
use crate::worker::core::{Ack, EndSettings, FailurePolicy, Prefetching};
use crate::worker::host::{HostLimits, concurrency};
use clap::Args;
use std::num::NonZeroU16;
use std::time::Duration;

#[derive(Args, Debug)]
pub struct WorkArgs {
    /// Run up to N tasks at once; also `100%` of the CPUs, `-1`: one less, `+1`: one more than CPUs
    #[arg(short = 'j', long, value_name = "N", value_parser = concurrency, default_value = "1", allow_hyphen_values = true)]
    pub concurrency: NonZeroU16,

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
    pub ack: Ack,

    /// Without COMMAND: pretend to work for DUR per dot
    #[arg(value_parser = duration, long, value_name = "DUR", default_value = "1s")]
    pub dot: Duration,

    /// Also send results to queue NAME when a task asks for it; may be repeated
    #[arg(long = "reply-to", value_name = "NAME")]
    pub reply_to: Vec<QueueName>,

    #[command(flatten)]
    pub ending: EndSettings,

    #[command(flatten, next_help_heading = "Failures")]
    pub policy: FailurePolicy,

    /// Exit with 1 if a task has become a dead letter or was dropped
    #[arg(long)]
    pub fail: bool,

    /// Dead-letter a task after N returns (its workers died, or were told twice to stop); 0: never
    #[arg(long, value_name = "N", default_value = "20")]
    pub max_redeliveries: u32,

    /// Put dead letters in queue NAME [default: QUEUE.dead]
    #[arg(long, value_name = "NAME")]
    pub dead_letter_queue: Option<QueueName>,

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
    pub metrics: Option<ListenAddress>,

    #[command(flatten, next_help_heading = "Host")]
    pub host: HostLimits,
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

impl WorkArgs {
    /// A usage error that clap cannot detect.
    pub fn mistake(&self) -> Option<String> {
        let is_auto = self.prefetch == Some(PrefetchOption::Auto);
        (is_auto && self.ack != Ack::After)
            .then(|| "--prefetch auto works only with --ack after".to_owned())
    }

    /// How many unacknowledged tasks the broker hands out at first, and whether that stays.
    pub fn prefetch(&self, has_command: bool) -> (Prefetch, Prefetching) {
        let slots = Prefetch::AtMost(self.concurrency);
        match (self.prefetch, self.ack) {
            (Some(PrefetchOption::Auto), _) => (slots, Prefetching::Auto),
            (Some(PrefetchOption::Count(count)), _) => (Prefetch::from(count), Prefetching::Fixed),
            (None, Ack::After) if has_command => (slots, Prefetching::AutoUnlessOrdered),
            // A limit would end the lesson after the first task.
            (None, Ack::Never) => (Prefetch::Unlimited, Prefetching::Fixed),
            (None, _) => (slots, Prefetching::Fixed),
        }
    }
}
