//! The broker that this invocation uses: how to reach it, and where its jobs are recorded.

use super::destination;
use super::store::{Job, Store, file_name};
use super::whole_line::whole_line;
use crate::run::line::call::BrokerOptions;
use std::time::Duration;
use work_queue::cli::Common;
use wq_admin as admin;
use wq_amqp::connector::{Connector, RetryFor};
use wq_amqp::{Connection, Route};
use wq_base::output::Report;
use wq_base::{
    Endpoint, Fault, Kind, Scheme, WhenInterrupted, quoted, request_stop, split_urls, state_home,
    without_password,
};
use wq_observer::observe::JobQueues;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_options::scope::{Scope, within};
use wq_private_broker as private;
use wq_private_broker::ownership::check_state_owner;
use wq_queue::queues::{Declare, QueueName, WorkQueue};

/// The minimum time for which a failed request is retried on the private broker (the RabbitMQ server that this program
/// starts itself), so that the broker has time to restart.
const RESTART_TIME: Duration = Duration::from_secs(60);

pub struct Broker {
    pub store: Store,
    pub is_private: bool,
    /// Monitors the private broker (the RabbitMQ server that this program starts itself) while a job runs on it.
    pub watch: Option<private::Watch>,
    pub options: BrokerOptions,
    /// The URL and credential options of this invocation as shell text, with a space before each option. This text is
    /// appended to each `worker` command that a message suggests to the user.
    access_options: String,
    /// The `-S` and `--sshloginfile` options of this invocation.
    hosts: Vec<GivenOption>,
    connection_name: String,
}

impl Broker {
    /// Like [`Self::for_job`], but fails at once if the private broker (the RabbitMQ server that this program starts
    /// itself) is chosen and has too little disk space to accept tasks.
    pub fn for_new_job(
        common: &Common,
        given: &[GivenOption],
        report: &Report,
    ) -> anyhow::Result<Self> {
        if chooses_private(common, report) {
            private::check_space(report)?;
        }
        Self::for_job(common, given, report)
    }

    /// Like [`Self::open`], but also keeps the private broker (the RabbitMQ server that this program starts itself)
    /// running, if that is the chosen broker. If it is lost for good, `worker run` stops as it does after a signal.
    pub fn for_job(
        common: &Common,
        given: &[GivenOption],
        report: &Report,
    ) -> anyhow::Result<Self> {
        let mut broker = Self::open(common, given, report)?;
        if broker.is_private {
            broker.watch = Some(private::Watch::start(report, request_stop)?);
        }
        Ok(broker)
    }

    /// Chooses the broker at the user's URL or, by default, the user's private local broker, which is started if
    /// necessary.
    pub fn open(common: &Common, given: &[GivenOption], report: &Report) -> anyhow::Result<Self> {
        let url = if chooses_private(common, report) {
            private::running_url(report)?
        } else {
            common.url()
        };
        Ok(Self::at(&url, common, given, report)?)
    }

    /// Chooses the broker without starting it, for callers that only read job records or suggest commands.
    pub fn offline(common: &Common, given: &[GivenOption], report: &Report) -> Result<Self, Fault> {
        Self::at(&common.url(), common, given, report)
    }

    /// Describes the broker at `url`, without contacting it. `url` replaces any `--url` among the `given` options.
    fn at(
        url: &str,
        common: &Common,
        given: &[GivenOption],
        report: &Report,
    ) -> Result<Self, Fault> {
        let is_private = chooses_private(common, report);

        Ok(Self {
            store: store(common, report)?,
            is_private,
            watch: None,
            options: BrokerOptions::new(given, url)?,
            access_options: access_options(given),
            hosts: within(given, &[Scope::Hosts]),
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

    /// Returns the command that continues the job `name`.
    pub fn resume_hint(&self, name: &QueueName) -> String {
        format!(
            "worker run {}{}",
            name.as_option("--resume"),
            self.access_options
        )
    }

    /// Returns a `worker run --resume` command line that repeats the command and the input list of `job`. Returns
    /// `None` if the job has not stored the hashes of its inputs, which are needed to match the list against the job.
    pub fn whole_line(&self, job: &Job) -> Option<String> {
        whole_line(
            job,
            &self.access_options,
            &destination::latest_redirection(job),
        )
    }

    /// Returns the command line that continues `job` and appends to the job's recorded output file. If `needs_list` is
    /// set, the line repeats the job's command and input list where possible, instead of only naming the job.
    pub fn next_line(&self, job: &Job, needs_list: bool) -> String {
        let redirection = destination::redirection(job);
        match whole_line(job, &self.access_options, &redirection) {
            Some(line) if needs_list => line,
            _ => self.resume_hint(&job.name) + &redirection,
        }
    }

    /// Builds the error for an attempt to run `job` while another process is already running it.
    pub fn already_running_fault(&self, job: &Job) -> Fault {
        self.already_running_fault_with_tip(job, "")
    }

    /// Like [`Self::already_running_fault`], with a `tip` after the statement that the job is running.
    pub fn already_running_fault_with_tip(&self, job: &Job, tip: &str) -> Fault {
        let name = &job.name;
        let lock = job.lock_file();

        let machine = match lock.other_machine() {
            Some(machine) if lock.is_flocked() => {
                let text = format!(
                    "job {name} is running on {machine}{tip}; if that machine has crashed and left its lock on NFS, \
                     remove the lock:"
                );
                let remove = format!("rm {}", quoted(lock.0.as_os_str().as_encoded_bytes()));
                return Fault::new(Kind::NotAccepted, text).with_commands(vec![remove]);
            }
            Some(machine) => machine,
            None if job.store() != self.store => job.record.host.clone(),
            None => return self.running_here_fault(job, tip),
        };

        Fault::new(
            Kind::NotAccepted,
            format!("job {name} is running on {machine}{tip}"),
        )
    }

    fn running_here_fault(&self, job: &Job, tip: &str) -> Fault {
        let name = &job.name;
        let mut commands = vec![self.job_hint("status --watch", name)];
        let mut purpose = "to watch it";

        let recorded = job.record.work().options;
        let is_new = |host: &&GivenOption| recorded.iter().all(|old| old.word != host.word);
        let hosts: Vec<_> = self.hosts.iter().filter(is_new).map(host_option).collect();
        if !hosts.is_empty() {
            purpose = "to watch it, or to add these hosts";
            commands.push(self.hint(&format!("{} {}", name.as_option("--job"), hosts.join(" "))));
        }

        Fault::new(
            Kind::NotAccepted,
            format!("job {name} is running{tip}; {purpose}:"),
        )
        .with_commands(commands)
    }

    /// Returns the command that applies `subcommand` to the job `name`.
    pub fn job_hint(&self, subcommand: &str, name: &QueueName) -> String {
        self.hint(&format!("{subcommand} {}", name.as_option("--job")))
    }

    /// Returns the command that runs `worker` with `arguments` on this broker.
    pub fn hint(&self, arguments: &str) -> String {
        format!("worker {arguments}{}", self.access_options)
    }
}

/// Returns the settings of an administrative command on the job `name`.
pub fn admin_config(connector: &Connector, name: &QueueName) -> Result<admin::Config, Fault> {
    let queues = JobQueues {
        work: name.clone(),
        dead_letters: name.dead_letters(),
        retry_delays: Vec::new(),
    };
    admin::Config::new(work_queue(name), queues, connector.clone(), None)
}

/// Returns the settings of the administrative command that deletes `job`. If the job is on the user's private local
/// broker, the deletion's many small requests to the broker are sent together.
pub fn deletion_config(
    connector: &Connector,
    job: &Job,
    report: &Report,
) -> Result<admin::Config, Fault> {
    let mut config = admin_config(connector, &job.name)?;
    if store_of(None, report).is_ok_and(|private| private == job.store()) {
        config.connector.options.route = Route::eager();
        config.delete_stream = Some(private::delete_stream);
    }
    Ok(config)
}

/// Describes the work queue of the job `name`, without requiring a queue type.
pub fn work_queue(name: &QueueName) -> WorkQueue {
    WorkQueue {
        name: name.clone(),
        queue_type: None,
        max_priority: None,
        declare: Declare::Yes,
    }
}

/// Calls `request` on a new connection. Transient errors are retried for `--retry-for`.
pub fn with_connection<T>(
    connector: &Connector,
    report: &Report,
    mut request: impl FnMut(&mut Connection) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let request = |mut connection: Connection| {
        let result = request(&mut connection)?;
        let _ = connection.close();
        Ok(result)
    };

    connector.connect_with(None, request, |fault| {
        report.warn(&format!("{fault}; retrying"));
    })
}

/// Returns the directory with the job records of the broker that `common` selects. If that is the user's private local
/// broker, the records are inside the broker's own directory, so that they are deleted with its data.
pub fn store(common: &Common, report: &Report) -> Result<Store, Fault> {
    if chooses_private(common, report) {
        store_of(None, report)
    } else {
        store_of(Some(&common.url()), report)
    }
}

/// Returns the directory with the job records of the broker at `url`, or of the user's private local broker if `url` is
/// `None`.
pub fn store_of(url: Option<&str>, report: &Report) -> Result<Store, Fault> {
    let path = if let Some(url) = url.filter(|url| !is_private(url, report)) {
        state_home()?.join("jobs").join(store_name(url)?)
    } else {
        private::directory(report)?.join("jobs")
    };

    check_state_owner(&path)?;
    Ok(Store(path))
}

fn store_name(url: &str) -> Result<String, Fault> {
    let nodes = split_urls(url).into_iter().map(Endpoint::parse);
    let nodes = nodes.map(|node| node.map(|node| format!("{}/{}", node.address(), node.vhost)));

    // Use the smallest node address, so that the name does not depend on the order of a cluster's URLs.
    let first = nodes.collect::<Result<Vec<_>, _>>()?.into_iter().min();
    Ok(file_name(&first.unwrap_or_default()))
}

fn chooses_private(common: &Common, report: &Report) -> bool {
    !common.has_url() || is_private(&common.url(), report)
}

fn is_private(url: &str, report: &Report) -> bool {
    private::saved_url(report).is_some_and(|own| own == url)
}

fn host_option(option: &GivenOption) -> String {
    let name = if Name::Sshlogin.matches(option) {
        "-S"
    } else {
        "--sshloginfile"
    };
    format!("{name} {}", quoted(option.value().as_encoded_bytes()))
}

/// Returns the `given` URL and credential options as shell text without passwords, each preceded by a space.
fn access_options(given: &[GivenOption]) -> String {
    let is_for_access =
        |option: &&GivenOption| Name::Url.matches(option) || Scope::Credentials.has(&option.name);
    let options = given.iter().filter(is_for_access);

    let words = options.flat_map(|option| {
        let value = without_password(&option.value().to_string_lossy());
        [" --", &option.name, " ", &quoted(value.as_bytes())].map(str::to_owned)
    });
    words.collect()
}
