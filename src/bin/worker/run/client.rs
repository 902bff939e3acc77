//! Starts the broker of a call if that is necessary, and connects to it with the call's options.

use crate::consume::BrokerArgs;
use std::time::Duration;
use work_queue::cli::Common;
use wq_amqp::connector::{Connector, RetryFor};
use wq_base::output::Report;
use wq_base::{Fault, Scheme, WhenInterrupted, request_stop};
use wq_job::broker::{Broker, chooses_private};
use wq_options::GivenOption;
use wq_options::scope::{Scope, within};
use wq_private_broker as private;

/// The minimum time for which a failed request is retried on the private broker (the RabbitMQ server that this program
/// starts itself), so that the broker has time to restart.
const RESTART_TIME: Duration = Duration::from_secs(60);

/// The options of a call that [`Common`] lacks.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    pub retry_for: Option<RetryFor>,
    pub logs_progress: bool,
    /// All options as words, for the hosts and for suggested command lines.
    pub given: &'a [GivenOption],
}

pub struct BrokerClient {
    pub broker: Broker,
    /// Monitors the private broker (the RabbitMQ server that this program starts itself) while a job runs on it.
    pub watch: Option<private::Watch>,
    pub options: BrokerArgs,
    /// Whether the call has `--progress`.
    pub logs_progress: bool,
    connection_name: String,
}

impl BrokerClient {
    /// Like [`Self::for_job`], but fails at once if the private broker (the RabbitMQ server that this program starts
    /// itself) is chosen and has too little disk space to accept tasks.
    pub fn for_new_job(common: &Common, call: Call<'_>, report: &Report) -> anyhow::Result<Self> {
        if chooses_private(given_url(common).as_deref(), report) {
            private::check_space(report)?;
        }
        Self::for_job(common, call, report)
    }

    /// Like [`Self::open`], but also keeps the private broker (the RabbitMQ server that this program starts itself)
    /// running, if that is the chosen broker. If it is lost for good, `worker run` stops as it does after a signal.
    pub fn for_job(common: &Common, call: Call<'_>, report: &Report) -> anyhow::Result<Self> {
        let mut client = Self::open(common, call, report)?;
        if client.broker.is_private {
            client.watch = Some(private::Watch::start(report, request_stop)?);
        }
        Ok(client)
    }

    /// Chooses the broker at the user's URL or, by default, the user's private local broker, which is started if
    /// necessary.
    pub fn open(common: &Common, call: Call<'_>, report: &Report) -> anyhow::Result<Self> {
        let url = if chooses_private(given_url(common).as_deref(), report) {
            private::running_url(report)?
        } else {
            common.url()
        };
        Ok(Self::at(&url, common, call, report)?)
    }

    /// Chooses the broker without starting it, for callers that only read job records or suggest commands.
    pub fn offline(common: &Common, call: Call<'_>, report: &Report) -> Result<Self, Fault> {
        Self::at(&common.url(), common, call, report)
    }

    /// Describes the broker at `url`, without contacting it. `url` replaces any `--url`.
    fn at(url: &str, common: &Common, call: Call<'_>, report: &Report) -> Result<Self, Fault> {
        let mut options = BrokerArgs {
            common: common.clone(),
            retry_for: call.retry_for,
            words: within(call.given, &[Scope::Credentials, Scope::Call]),
        };
        options.common.set_url(url);

        Ok(Self {
            broker: Broker::new(given_url(common).as_deref(), call.given, report)?,
            watch: None,
            options,
            logs_progress: call.logs_progress,
            connection_name: format!("worker {}", report.worker_id()),
        })
    }

    /// Builds a connector for this broker. `retry_for` is the default for `--retry-for`. `management` is the URL scheme
    /// of the management API, if the caller uses that API.
    pub fn connector(
        &self,
        retry_for: RetryFor,
        interrupt: &WhenInterrupted,
        management: Option<Scheme>,
    ) -> Result<Connector, Fault> {
        let retry_for = match retry_for {
            RetryFor::AtMost(limit) if self.watch.is_some() => {
                RetryFor::AtMost(limit.max(RESTART_TIME))
            }
            other => other,
        };
        let retry_for = self.options.retry_for.unwrap_or(retry_for);

        let name = self.connection_name.clone();
        self.options
            .common
            .connector(name, retry_for, interrupt.clone(), management)
    }
}

/// Returns the URL of `--url` or `AMQP_URL`. Without a URL, jobs use the private broker.
pub fn given_url(common: &Common) -> Option<String> {
    common.has_url().then(|| common.url())
}
