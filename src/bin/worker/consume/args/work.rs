//! The options that control how tasks are consumed and when the worker exits.

use super::failures::FailureArgs;
use clap::Args;
use std::hash::{BuildHasher as _, RandomState};
use std::num::{NonZeroU16, NonZeroU64};
use std::time::{Duration, UNIX_EPOCH};
use work_queue::cli::{Choices, Common};
use wq_amqp::Prefetch;
use wq_amqp::connector::{Connector, RetryFor};
use wq_base::{Fault, Kind, duration, milliseconds, positive};
use wq_consumer::core::{
    Ack, BreakerMode, ExitSettings, OnFailure, PrefetchMode, Settings, watcher_id,
};
use wq_consumer::{
    Config, HostLimits, ListenAddress, MinMemory, Role, concurrency, max_load, min_memory,
};
use wq_queue::queues::{DefaultType, QueueName, ReplyPolicy};
use wq_slots::TaskCommand;
use wq_slots::sink::Hosted;
use wq_ssh::SupervisorSettings;

const ACK_MODES: Choices<Ack> = Choices(&[
    (Ack::After, "after", "After the work"),
    (
        Ack::Auto,
        "auto",
        "On delivery: a killed worker loses tasks",
    ),
    (
        Ack::Never,
        "never",
        "Never: the broker's memory grows, and the tasks are requeued when the worker exits. A quorum \
         queue may discard a task that is requeued over 20 times",
    ),
]);

#[derive(Args, Debug)]
pub struct WorkArgs {
    /// Run up to N tasks at once; `100%` is one per CPU
    ///
    /// `-1` is one fewer than the number of CPUs, and `+1` one more.
    #[arg(short = 'j', long, value_name = "N", value_parser = concurrency, default_value = "1", allow_hyphen_values = true)]
    pub(super) concurrency: NonZeroU16,

    /// Limit task starts across all workers, as in `5/s` or `1000/h`
    ///
    /// Starts are evenly spaced, and a retry counts as a start. Give every worker the same RATE.
    #[arg(long, value_name = "RATE", value_parser = start_interval)]
    rate: Option<Duration>,

    /// Hold up to N unacknowledged tasks (basic.qos); 0 is unlimited
    ///
    /// N includes the running tasks. The default is `auto` with COMMAND, and otherwise the value of --concurrency.
    ///
    /// A prefetched task is reserved for this worker but has not started. `auto` prefetches only while tasks are
    /// short: enough tasks for about 40 ms of work (160 ms if results are sent back), plus one round trip to the
    /// broker. If a task then runs for more than a second and the queue has other workers, the prefetched tasks go
    /// back to the end of the queue.
    ///
    /// If N equals --concurrency, nothing is prefetched. With 0, the broker hands tasks to the workers in turn,
    /// even to busy workers.
    #[arg(short, long, value_name = "N", value_parser = prefetch)]
    prefetch: Option<PrefetchOption>,

    /// When to acknowledge a task, which makes the broker delete it
    #[arg(long, value_name = "WHEN", default_value = "after", value_parser = ACK_MODES)]
    ack: Ack,

    /// Without COMMAND: simulate DUR of work for each dot in the task's body [default: 1s]
    #[arg(value_parser = duration, long, value_name = "DUR")]
    dot: Option<Duration>,

    /// Allow results to be sent to queue NAME, if a task's `reply_to` property asks for it; may be repeated
    ///
    /// This option is for tasks from other AMQP programs. `new_task --wait` does not need it.
    #[arg(long = "reply-to", value_name = "NAME")]
    reply_to: Vec<QueueName>,

    /// Exit when no task is waiting and this worker's own retries are done
    ///
    /// If the worker is stopped while tasks remain, its exit code is 75. The worker does not wait for other workers'
    /// tasks and retries, so use --until-done --fail before a step that relies on all tasks.
    #[arg(long)]
    exit_when_empty: bool,

    /// Exit when no task is waiting, delayed or running on any worker
    ///
    /// Use this for a job on several machines, where any worker may have to take over the last tasks. The worker
    /// exits when `worker wait` would return. If the worker stops before then, its exit code is 75.
    #[arg(long, conflicts_with_all = ["exit_when_empty", "no_declare"])]
    pub(super) until_done: bool,

    /// Exit after DUR without a task
    ///
    /// The worker does not time out during `worker pause`, and DUR starts anew after `worker resume`.
    #[arg(value_parser = duration, long, value_name = "DUR")]
    idle_timeout: Option<Duration>,

    /// Exit after N tasks; each retry counts as a task
    #[arg(long, value_name = "N", value_parser = positive::<NonZeroU64>)]
    max_tasks: Option<NonZeroU64>,

    /// After Ctrl+C, TERM or HUP, wait at most DUR for running tasks [default: no limit]
    #[arg(value_parser = duration, long, value_name = "DUR")]
    grace: Option<Duration>,

    #[command(flatten, next_help_heading = "Failures")]
    pub(super) failures: FailureArgs,

    /// Put dead letters (tasks that have failed for good) in queue NAME [default: QUEUE.dead]
    #[arg(long, value_name = "NAME")]
    dead_letter_queue: Option<QueueName>,

    /// Serve Prometheus metrics and health probes at ADDR: `IP:PORT`, or the path of a Unix socket
    ///
    /// The paths are /metrics, /livez and /readyz. Examples of ADDR are `127.0.0.1:9090`, `[::1]:0`
    /// (the system chooses the port) and `/run/worker.sock`. There is no authentication.
    #[arg(long, value_name = "ADDR", help_heading = "Monitoring")]
    metrics: Option<ListenAddress>,

    /// Start no task while the load average is above N, or `N%` of the CPUs
    ///
    /// The worker checks the one-minute load average. While the load is too high, the worker returns its prefetched
    /// tasks to the queue.
    #[arg(long, value_name = "N", value_parser = max_load, help_heading = "Host")]
    max_load: Option<f64>,

    /// Start no task while less than SIZE of memory is available, such as `500M`, `2G` or `10%`
    ///
    /// The memory limit of a container or systemd unit counts too. While memory is short, the worker returns its
    /// prefetched tasks to the queue.
    ///
    /// A new task takes time to fill its memory, so slots come into use in steps. With a SIZE of 2G and 8G
    /// available, the worker adds at most four tasks per second. Choose a SIZE that is at least the memory of one
    /// task.
    #[arg(long, value_name = "SIZE", value_parser = min_memory, help_heading = "Host")]
    min_memory: Option<MinMemory>,

    /// Whether the worker records history even without `--history`, as the workers of a job do.
    #[arg(skip)]
    pub(super) needs_history: bool,
}

impl WorkArgs {
    /// Returns a usage error that clap cannot detect, if these options have such an error.
    pub fn mistake(&self) -> Option<String> {
        if self.until_done && self.ack == Ack::Never {
            return Some(
                "with --ack never no task is ever finished, so --until-done cannot work".to_owned(),
            );
        }

        let option = match self.failures.circuit_breaker {
            _ if self.ack == Ack::After => return None,
            _ if self.prefetch == Some(PrefetchOption::Auto) => "--prefetch auto",
            Some(BreakerMode::Outage(_)) => "--circuit-breaker",
            _ => return None,
        };
        Some(format!("{option} works only with --ack after"))
    }

    /// Whether these options let the worker remove tasks, and do not ask for simulated work.
    pub fn needs_command(&self) -> bool {
        self.dot.is_none() && self.ack != Ack::Never
    }

    pub fn has_metrics_socket(&self) -> bool {
        matches!(self.metrics, Some(ListenAddress::Unix(_)))
    }

    /// Builds the settings for running workers on the SSH hosts of `-S`. `closing_time` is how long a persistent
    /// command may take to exit after its last task.
    pub fn remote_settings(
        &self,
        closing_time: Duration,
        retry_for: RetryFor,
    ) -> SupervisorSettings {
        let drops = self.failures.policy().on_failure == OnFailure::Drop;
        SupervisorSettings {
            // With `--until-done`, `--fail` finds failed tasks by checking the dead-letter queue. Failures must then be
            // counted only if failed tasks are dropped, because those never reach that queue.
            counts_failures: self.failures.fail && (!self.until_done || drops),
            counts_dead_letters: !self.failures.fail,
            until_done: self.until_done,
            exit_when_empty: self.exit_when_empty,
            has_max_tasks: self.max_tasks.is_some(),
            closing_time: closing_time + self.rate.unwrap_or_default(),
            retry_for,
        }
    }

    pub fn retry_delays(&self) -> Vec<Duration> {
        self.failures.policy().retry_delays()
    }

    /// Builds the configuration of a worker on the machine named `host`.
    pub fn config(
        &self,
        common: &Common,
        connector: Connector,
        command: Option<&TaskCommand>,
        host: &str,
        role: Role,
    ) -> Result<Config, Fault> {
        let mut queue = common.work_queue();
        if role.belongs_to_run() {
            queue.default_type = DefaultType::OfVhost;
        }
        let slots = self.slots(role.hosted());

        let core = Settings {
            queue: queue.name.clone(),
            dead_letters: self.dead_letters(&queue.name)?,
            replies: ReplyPolicy::new(&queue.name, self.reply_to.clone()),
            worker_id: uuid::Uuid::now_v7().to_string(),
            host: host.to_owned(),
            alias: role.alias().map(str::to_owned),
            slots: slots.get().into(),
            is_simulated: command.is_none(),
            is_persistent: command.is_some_and(TaskCommand::is_persistent),
            has_outputs: command.is_some_and(|command| command.output().is_some()),
            transfers: command.is_some_and(|command| command.transfer().is_some()),
            has_peers: role.hosted().is_some_and(Hosted::shares_job),
            prefetch: self.initial_prefetch(slots),
            prefetch_mode: match self.prefetch {
                Some(PrefetchOption::Auto) => PrefetchMode::Auto,
                None if self.ack == Ack::After && command.is_some() => {
                    PrefetchMode::AutoUnlessOrdered
                }
                _ => PrefetchMode::Fixed,
            },
            ack: self.ack,
            policy: self.failures.policy(),
            breaker: match self.ack {
                Ack::After => self.failures.circuit_breaker.unwrap_or(BreakerMode::Peers),
                Ack::Auto | Ack::Never => BreakerMode::Off,
            },
            start_interval: self.rate,
            // Simulated work cannot kill a worker, so its redeliveries need no limit.
            max_redeliveries: command.map_or(0, |_| self.failures.max_redeliveries),
            exit: ExitSettings {
                exit_when_empty: self.exit_when_empty,
                until_done: if self.until_done {
                    Some(new_watcher_id())
                } else {
                    None
                },
                idle_timeout: self.idle_timeout,
                max_tasks: self.max_tasks,
                grace: self.grace,
                kill_after: command.map(TaskCommand::kill_after),
            },
            // The connection counts as lost once the broker has sent nothing for two heartbeat intervals. A third
            // interval is added because the timer may notice the silence one interval late.
            loss_detection_time: connector.options.heartbeat * 3,
        };

        Ok(Config {
            queue,
            connector,
            core,
            dot: self.dot.unwrap_or(Duration::from_secs(1)),
            may_lack_command: command.is_none() && self.needs_command(),
            defaults_to_stdin: command.is_some_and(TaskCommand::defaults_to_stdin),
            fail: self.failures.fail,
            role,
            output: None,
            log_dir: None,
            metrics: self.metrics.clone(),
            records_history: self.needs_history || common.records_history(),
            host: HostLimits {
                max_load: self.max_load,
                min_memory: self.min_memory,
            },
        })
    }

    /// Returns how many tasks the worker runs at once. A host of `-S` may have a share or a number of its own.
    fn slots(&self, hosted: Option<&Hosted>) -> NonZeroU16 {
        let Some(hosted) = hosted else {
            return self.concurrency;
        };

        let shared = self.concurrency.get().saturating_mul(hosted.shares);
        NonZeroU16::new(shared.saturating_add(hosted.slots)).unwrap_or(self.concurrency)
    }

    /// Returns the dead-letter queue of the work queue `work`. Fails if both would be the same queue.
    pub fn dead_letters(&self, work: &QueueName) -> Result<QueueName, Fault> {
        match &self.dead_letter_queue {
            Some(name) if name == work => Err(Fault::new(
                Kind::Config,
                "--dead-letter-queue names the work queue itself: a task that fails would be \
                 redelivered for ever; name another queue",
            )),
            Some(name) => Ok(name.clone()),
            None => Ok(work.dead_letters()),
        }
    }

    fn initial_prefetch(&self, slots: NonZeroU16) -> Prefetch {
        match self.prefetch {
            Some(PrefetchOption::Count(count)) => count.into(),
            // With `--ack never`, a prefetch limit would stop all deliveries for good once it is reached.
            None if self.ack == Ack::Never => Prefetch::Unlimited,
            _ => Prefetch::AtMost(slots),
        }
    }
}

fn new_watcher_id() -> u64 {
    let now = milliseconds(UNIX_EPOCH.elapsed().unwrap_or_default());
    watcher_id(now, RandomState::new().hash_one(std::process::id()))
}

/// The value of `--prefetch`.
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

/// Parses a rate such as `5/s` or `3/10m` into the time between two starts.
fn start_interval(text: &str) -> Result<Duration, String> {
    const FORMAT: &str = "write it as `5/s`, `100/m`, `1000/h` or `3/10s`";

    let (count, period) = text.split_once('/').ok_or(FORMAT)?;
    let count: f64 = count.trim().parse().map_err(|_| FORMAT)?;
    let period = match period.trim() {
        // A capital `M` is rejected because the duration parser would read it as months, not minutes.
        unit if unit.ends_with('M') || !unit.ends_with(char::is_alphabetic) => {
            return Err(FORMAT.to_owned());
        }
        unit if unit.starts_with(char::is_alphabetic) => duration(&format!("1{unit}")),
        period => duration(period),
    };

    let seconds = period.map_err(|_| FORMAT)?.as_secs_f64() / count;
    let interval = Duration::try_from_secs_f64(seconds).unwrap_or_default();
    let range = Duration::from_micros(100)..=Duration::from_hours(24);
    if !range.contains(&interval) {
        return Err("it must be between 1/d and 10000/s".to_owned());
    }
    Ok(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_parsed_into_intervals() {
        for (rate, milliseconds) in [
            ("5/s", 200),
            ("2.5/s", 400),
            ("100/m", 600),
            ("100 / min", 600),
            ("1000/h", 3600),
            ("4/10s", 2500),
        ] {
            assert_eq!(
                start_interval(rate),
                Ok(Duration::from_millis(milliseconds)),
                "{rate}"
            );
        }
        for rate in [
            "", "5", "5/", "0/s", "-1/s", "NaN/s", "5/0s", "5/x", "100/M", "5/2", "10001/s", "1/2d",
        ] {
            assert!(start_interval(rate).is_err(), "{rate}");
        }
    }
}
