//! The broker that this invocation uses: where its jobs are recorded, and how a suggested command names it.

use super::destination;
use super::record::Record;
use super::record::transition::Transition;
use super::store::{Job, Store, file_name};
use super::whole_line::{explain_placeholders, introduce, whole_line};
use wq_admin as admin;
use wq_amqp::connector::Connector;
use wq_amqp::{Connection, Route};
use wq_base::output::Report;
use wq_base::{Endpoint, Fault, Kind, quoted, split_urls, state_home, without_password};
use wq_observer::observe::JobQueues;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_options::scope::{Scope, within};
use wq_private_broker as private;
use wq_private_broker::ownership::check_state_owner;
use wq_queue::queues::{Auxiliary, Declare, DefaultType, QueueName, WorkQueue, declare_stream};

pub struct Broker {
    pub store: Store,
    pub is_private: bool,
    /// The URL and credential options of this invocation as shell text, with a space before each option. This text is
    /// appended to each `worker` command that a message suggests to the user.
    access_options: String,
    /// The `-S` and `--sshloginfile` options of this invocation.
    hosts: Vec<GivenOption>,
}

impl Broker {
    /// Describes the broker at `url`, or else the private broker, without contacting it. `given` are the options of this
    /// invocation.
    pub fn new(url: Option<&str>, given: &[GivenOption], report: &Report) -> Result<Self, Fault> {
        Ok(Self {
            store: store_of(url, report)?,
            is_private: chooses_private(url, report),
            access_options: access_options(given),
            hosts: within(given, &[Scope::Hosts]),
        })
    }

    /// Returns the command that continues the job `name`.
    pub fn resume_hint(&self, name: &QueueName) -> String {
        format!(
            "worker run {}{}",
            name.as_option("--resume"),
            self.access_options
        )
    }

    /// Returns a `worker run` command line that repeats the command and the input list of `job`. Returns
    /// `None` if the job has not stored the hashes of its inputs, which are needed to match the list against the job.
    pub fn whole_line(&self, job: &Job) -> Option<String> {
        self.whole_line_with(job, &destination::latest_redirection(job))
    }

    /// Returns the words that introduce `line` in a message: `text`, the explanation of any placeholders, and a colon.
    pub fn introduce(&self, text: &str, line: &str, job: &Job) -> String {
        introduce(text, line, job, &self.access_options)
    }

    /// Builds an error with `text`, followed by the `line` that continues `job`.
    pub fn fault_with_line(&self, kind: Kind, text: &str, line: String, job: &Job) -> Fault {
        Fault::new(kind, self.introduce(text, &line, job)).with_commands(vec![line])
    }

    /// Says what the user must type in place of each placeholder of `line`, which continues `job`.
    pub(crate) fn explain_placeholders(&self, line: &str, job: &Job) -> Vec<String> {
        explain_placeholders(line, job, &self.access_options)
    }

    /// Like [`Self::whole_line`], but the line ends in `redirection`.
    pub fn whole_line_with(&self, job: &Job, redirection: &str) -> Option<String> {
        whole_line(job, &self.access_options, redirection)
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
pub(crate) fn deletion_config(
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

/// Declares the queue and the history of a finished `job` that has had nothing to send, so that the subcommands find
/// that job like any other.
pub fn declare_unused_queue(
    job: &Job,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let is_unused = |job: &Job| {
        let Record {
            queues,
            keeps_ledger,
            ..
        } = &job.record;
        (queues.is_pruned || queues.are_inherited) && job.record.has_succeeded() && !keeps_ledger
    };
    if !is_unused(job) {
        return Ok(());
    }
    let (Some(_lock), Some(mut job)) = (job.try_lock()?, job.reload()?.filter(is_unused)) else {
        return Ok(());
    };

    if job.record.queues.are_inherited {
        admin::delete_if_empty(&deletion_config(connector, &job, report)?, report)?;
    }
    with_connection(connector, report, |connection| {
        work_queue(&job.name).open(connection)?;
        declare_stream(connection, Auxiliary::History, &job.name)
    })?;
    job.advance(Transition::QueueDeclared)
}

/// Describes the work queue of the job `name`, without requiring a queue type.
pub fn work_queue(name: &QueueName) -> WorkQueue {
    WorkQueue {
        name: name.clone(),
        queue_type: None,
        default_type: DefaultType::OfVhost,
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

/// Returns the directory with the job records of the broker at `url`, or of the user's private local broker if `url` is
/// `None`. The private broker has the records inside its own directory, so that they are deleted with its data.
pub(crate) fn store_of(url: Option<&str>, report: &Report) -> Result<Store, Fault> {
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

/// Whether a call with this `url`, or without one, uses the private broker.
pub fn chooses_private(url: Option<&str>, report: &Report) -> bool {
    url.is_none_or(|url| is_private(url, report))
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
