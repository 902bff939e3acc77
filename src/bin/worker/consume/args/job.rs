//! Sets the options that `worker run` and `worker --job` decide for a job's workers.
//!
//! The workers on the hosts of `-S` must behave like a worker in this process, so each method also passes its option on
//! to the hosts.

use super::WorkerArgs;
use work_queue::cli::Common;
use wq_amqp::connector::RetryFor;
use wq_base::Fault;
use wq_consumer::concurrency;
use wq_options::GivenOption;
use wq_queue::queues::QueueName;

/// The `--concurrency` of one slot per CPU. Each host counts its own CPUs.
const ALL_CPUS: &str = "100%";

/// How a call of `worker run` or `worker --job` reaches its broker, and what it prints.
pub struct BrokerArgs {
    pub common: Common,
    pub retry_for: Option<RetryFor>,
    /// The options behind `common` and `retry_for` as they were typed, which `-S` passes to the hosts.
    pub words: Vec<GivenOption>,
}

impl WorkerArgs {
    /// Makes the worker reach the job's `queue` as the call does.
    pub fn connect(&mut self, broker: &BrokerArgs, queue: &QueueName) {
        self.common = broker.common.for_job(queue.clone());
        self.retry_for = broker.retry_for;

        self.given.extend_from_slice(&broker.words);
        self.pass_on("queue", queue.as_str());
    }

    /// Gives the hosts this machine's value of the variable `name`, as `--env` does.
    pub fn add_variable(&mut self, name: &str) {
        self.remote.add_variable(name);
        self.pass_on("env", name);
    }

    /// Adds `codes` to those of `--fatal-exit`.
    pub fn add_fatal_exits(&mut self, codes: &[u8]) {
        self.work.failures.fatal_exit.extend_from_slice(codes);

        let codes: Vec<_> = codes.iter().map(u8::to_string).collect();
        self.pass_on("fatal-exit", &codes.join(","));
    }

    pub fn set_retries(&mut self, retries: u32) {
        self.work.failures.retries = retries;
        self.pass_on("retries", &retries.to_string());
    }

    /// Sets the flags that every worker of a job has: `--until-done`, `--fail` and `--history`.
    pub fn work_for_job(&mut self) {
        self.work.until_done = true;
        self.work.failures.fail = true;
        self.work.needs_history = true;

        let flags = ["until-done", "fail", "history"];
        self.given.extend(flags.map(GivenOption::flag));
    }

    /// Gives the worker one slot per CPU. Fails if a worker cannot have so many slots.
    pub fn use_all_cpus(&mut self) -> Result<(), String> {
        self.work.concurrency = concurrency(ALL_CPUS)?;
        self.pass_on("concurrency", ALL_CPUS);
        Ok(())
    }

    /// Returns the slots of all hosts together, for a job with `-j`.
    pub fn total_slots(&self) -> Result<usize, Fault> {
        let concurrency = self.work.concurrency.get();
        if !self.remote.has_hosts() {
            return Ok(concurrency.into());
        }

        let hosts = self.remote.hosts()?;
        Ok(hosts.iter().map(|host| host.slots_with(concurrency)).sum())
    }

    fn pass_on(&mut self, name: &str, value: &str) {
        self.given.push(GivenOption::with_value(name, value));
    }
}
