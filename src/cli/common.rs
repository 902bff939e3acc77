//! The options shared by both commands.

use super::{Choices, Generate};
use clap::{ArgAction, Args, ValueHint};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use wq_amqp::connector::{Connector, RetryFor};
use wq_amqp::{OpenOptions, Route, Stalls, Tls};
use wq_base::output::{Color, LogFormat, Report, Verbosity};
use wq_base::{
    Endpoint, Fault, Kind, Password, Scheme, UrlOptions, WhenInterrupted, duration, duration_in,
    interruptible, split_urls, with_password,
};
use wq_queue::queues::{DEFAULT_QUEUE, Declare, DefaultType, QueueName, QueueType, WorkQueue};

const DEFAULT_URL: &str = "amqp://guest:guest@localhost:5672";
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_HEARTBEAT: Duration = Duration::from_secs(20);

pub const QUEUE_TYPES: Choices<QueueType> = Choices(&[
    (QueueType::Classic, "classic", "On one node"),
    (
        QueueType::Quorum,
        "quorum",
        "Synced to disk, and replicated in a cluster",
    ),
]);

const LOG_FORMATS: Choices<LogFormat> = Choices(&[
    (LogFormat::Text, "text", "Human-readable lines"),
    (
        LogFormat::Json,
        "json",
        "One JSON object per line, on stdout",
    ),
]);

const COLORS: Choices<Color> = Choices(&[
    (
        Color::Auto,
        "auto",
        "On a terminal, unless `NO_COLOR` is set",
    ),
    (Color::Always, "always", "Even in files and pipes"),
    (Color::Never, "never", "No colours"),
]);

/// The options of both commands.
#[derive(Args, Clone, Debug)]
pub struct Common {
    /// URL of the broker [default: guest at localhost]
    ///
    /// The broker is the RabbitMQ server. URL has the form amqp://USER:PASSWORD@HOST:PORT/VHOST, with amqps:// for
    /// TLS. The default is `amqp://guest:guest@localhost:5672`. For a cluster, give the URLs of its nodes, separated
    /// by commas; they are tried in turn. RabbitMQ's query parameters, such as ?heartbeat=30, are accepted;
    /// an option such as --heartbeat overrides its parameter.
    #[arg(
        short,
        long,
        value_name = "URL",
        env = "AMQP_URL",
        hide_env_values = true
    )]
    url: Option<Vec<String>>,

    /// Read the password from FILE
    ///
    /// This keeps the password out of the arguments and the environment. A trailing newline is ignored. FILE may be
    /// up to 64 KiB.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    password_file: Option<PathBuf>,

    /// TLS: trust the CA certificates in file PEM instead of the system's
    #[arg(long, value_name = "PEM", value_hint = ValueHint::FilePath)]
    cacert: Option<PathBuf>,

    /// TLS: present the client certificate in file PEM
    #[arg(long, value_name = "PEM", value_hint = ValueHint::FilePath)]
    cert: Option<PathBuf>,

    /// TLS: read the private key, unencrypted, from file PEM [default: the file of --cert]
    #[arg(long, value_name = "PEM", value_hint = ValueHint::FilePath, requires = "cert")]
    key: Option<PathBuf>,

    /// Time out a connection attempt after DUR, handshakes included [default: 10s]
    #[arg(value_parser = duration, long, value_name = "DUR")]
    connect_timeout: Option<Duration>,

    /// Heartbeat interval; a connection that is silent for twice DUR is closed [default: 20s]
    #[arg(long, value_name = "DUR", value_parser = heartbeat)]
    heartbeat: Option<Duration>,

    /// Name of the work queue
    #[arg(short, long, value_name = "NAME", env = "TASK_QUEUE", hide_env_values = true, default_value = DEFAULT_QUEUE, help_heading = "Queue")]
    queue: QueueName,

    /// Type of the queue
    ///
    /// Without this option, an existing queue is used whatever its type. A new queue is a quorum queue from RabbitMQ
    /// 4.0 on, unless it has --max-priority or belongs to a job. Otherwise it gets the broker's default type.
    #[arg(long, value_name = "TYPE", help_heading = "Queue", value_parser = QUEUE_TYPES)]
    queue_type: Option<QueueType>,

    /// Give a classic queue priorities from 0 to N; RabbitMQ advises at most 5
    ///
    /// Without this option, an existing queue keeps its priorities. A quorum queue does not need the option: its priorities depend on the version of RabbitMQ.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..), help_heading = "Queue")]
    max_priority: Option<u8>,

    /// Use the existing queue without declaring (creating or checking) it; needs no `configure` permission on the
    /// broker
    #[arg(long, conflicts_with_all = ["queue_type", "max_priority"], help_heading = "Queue")]
    no_declare: bool,

    /// Record what is sent and run, for `worker history`
    ///
    /// Give this option to every `new_task` and every worker of the queue. The records are stored on the broker, in
    /// the stream QUEUE.history, which keeps the latest 64 MB. The records contain the start of each task's body.
    #[arg(long, help_heading = "Queue")]
    history: bool,

    /// Print events as text or as JSON objects, one per line
    #[arg(
        long,
        value_name = "FORMAT",
        default_value = "text",
        help_heading = "Output",
        value_parser = LOG_FORMATS
    )]
    pub log_format: LogFormat,

    /// Print shell completions or the manual page, then exit
    #[arg(long, value_name = "WHAT", help_heading = "Output")]
    pub generate: Option<Generate>,

    /// Install all completions and manual pages under DIR, such as ~/.local, then exit
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, conflicts_with = "generate", help_heading = "Output")]
    pub generate_to: Option<PathBuf>,

    /// Hide status lines, progress, notes and minor warnings
    ///
    /// Errors, important warnings, the output of tasks and JSON events are still printed.
    #[arg(long, conflicts_with = "verbose", help_heading = "Output")]
    pub quiet: bool,

    /// Print more detail
    #[arg(short, long, action = ArgAction::Count, help_heading = "Output")]
    pub verbose: u8,

    /// When to use colours
    #[arg(
        long,
        value_name = "WHEN",
        default_value = "auto",
        help_heading = "Output",
        value_parser = COLORS
    )]
    pub color: Color,

    /// Caches [`Common::connection_options`].
    #[arg(skip)]
    connection_options: OnceLock<Result<UrlOptions, Fault>>,
}

impl Common {
    /// Returns a copy of these options that names `queue` on the broker at `url`.
    #[must_use]
    pub fn for_queue(&self, queue: QueueName, url: String) -> Self {
        Self {
            queue,
            url: Some(vec![url]),
            connection_options: OnceLock::new(),
            ..self.clone()
        }
    }

    /// Returns the options of a worker of the job `queue`. The job has created its queue, so no type is asked for.
    #[must_use]
    pub fn for_job(&self, queue: QueueName) -> Self {
        Self {
            queue_type: None,
            ..self.for_queue(queue, self.url())
        }
    }

    /// Replaces the URLs of `--url` or `AMQP_URL`.
    pub fn set_url(&mut self, url: &str) {
        self.url = Some(vec![url.to_owned()]);
        self.connection_options = OnceLock::new();
    }

    /// Builds the work queue's settings from the queue options.
    pub fn work_queue(&self) -> WorkQueue {
        WorkQueue {
            name: self.queue.clone(),
            queue_type: self.queue_type,
            default_type: DefaultType::Safe,
            max_priority: self.max_priority,
            declare: if self.no_declare {
                Declare::No
            } else {
                Declare::Yes
            },
        }
    }

    /// Whether `--history` or the variable `TASK_HISTORY` asks for a record of the tasks that are sent and run.
    pub fn records_history(&self) -> bool {
        self.history || history_variable() == Some(true)
    }

    /// Warns if `TASK_HISTORY` has an unknown value. Such a value is not an error, because a script may
    /// use the variable for a purpose of its own.
    pub fn check_history_variable(&self, report: &Report) {
        if !self.history && history_variable().is_none() {
            report.warn_always(
                "TASK_HISTORY has an unknown value, so no history is recorded; set it to 1 or 0",
            );
        }
    }

    /// Returns the paths of the password, certificate and key files, each with the name of the option that sets it.
    pub fn files(&self) -> [(&'static str, &Option<PathBuf>); 4] {
        let (cacert, cert, key) = match self.connection_options() {
            Ok(options) => (&options.cacert, &options.cert, &options.key),
            // The error (an invalid URL) can be ignored here, because `Self::connector` reports it.
            Err(_) => (&self.cacert, &self.cert, &self.key),
        };

        [
            ("--password-file", &self.password_file),
            ("--cacert", cacert),
            ("--cert", cert),
            ("--key", key),
        ]
    }

    /// Returns the connection options from the command line, completed by the URLs' query parameters.
    fn connection_options(&self) -> Result<&UrlOptions, Fault> {
        let resolved = self.connection_options.get_or_init(|| {
            let explicit = UrlOptions {
                heartbeat: self.heartbeat,
                connect_timeout: self.connect_timeout,
                cacert: self.cacert.clone(),
                cert: self.cert.clone(),
                key: self.key.clone(),
            };
            explicit.or_from_urls(&self.endpoints()?)
        });
        resolved.as_ref().map_err(Fault::clone)
    }

    fn endpoints(&self) -> Result<Vec<Endpoint>, Fault> {
        self.urls()?.into_iter().map(Endpoint::parse).collect()
    }

    /// Returns the timeout for connecting, and the heartbeat interval.
    pub fn timeouts(&self) -> Result<(Duration, Duration), Fault> {
        let options = self.connection_options()?;
        Ok((
            options.connect_timeout.unwrap_or(DEFAULT_CONNECT_TIMEOUT),
            options.heartbeat.unwrap_or(DEFAULT_HEARTBEAT),
        ))
    }

    /// Returns the comma-separated broker URLs, as given.
    pub fn url(&self) -> String {
        let given = self.url.as_ref().map(|urls| urls.join(","));
        given.unwrap_or_else(|| DEFAULT_URL.to_owned())
    }

    /// Whether `--url` or `AMQP_URL` names a broker.
    pub fn has_url(&self) -> bool {
        self.url.is_some()
    }

    /// Returns the comma-separated broker URLs with the password from `--password-file` inserted, for passing to a
    /// child process.
    pub fn url_with_password(&self) -> Result<String, Fault> {
        let Some(path) = &self.password_file else {
            return Ok(self.url());
        };

        let password = Password::read(path)?;
        let urls: Vec<_> = self
            .urls()?
            .into_iter()
            .map(|url| with_password(url, &password))
            .collect();
        Ok(urls.join(","))
    }

    /// Returns the individual broker URLs, or the default URL if none was given. In a process that a worker has started
    /// for a task, a missing URL is an error instead, because the default might not be that worker's broker.
    fn urls(&self) -> Result<Vec<&str>, Fault> {
        match &self.url {
            Some(urls) => Ok(urls.iter().flat_map(|list| split_urls(list)).collect()),
            None if std::env::var_os("WORKER_SLOT").is_none() => Ok(vec![DEFAULT_URL]),
            None => {
                let text = "a task's command does not know the broker's URL; start its worker with \
                            --pass-url, or give --url";
                Err(Fault::new(Kind::Config, text))
            }
        }
    }

    /// Builds the connector for the broker's URLs, and reads the password file. TLS options such as `--cacert` are an
    /// error if nothing uses TLS. For that check, `management_scheme` gives the scheme of RabbitMQ's management API, if
    /// the command uses that API.
    pub fn connector(
        &self,
        connection_name: String,
        retry_for: RetryFor,
        when_interrupted: WhenInterrupted,
        management_scheme: Option<Scheme>,
    ) -> Result<Connector, Fault> {
        let mut endpoints = self.endpoints()?;
        self.reject_unused_tls_options(&endpoints, management_scheme)?;

        if let Some(path) = &self.password_file {
            let path = path.clone();
            let password = interruptible(&when_interrupted, move || Password::read(&path))?;
            for endpoint in &mut endpoints {
                endpoint.password = password.clone();
            }
        }

        Ok(Connector {
            password_file: self.password_file.clone(),
            ..self.connector_for(endpoints, connection_name, retry_for, when_interrupted)?
        })
    }

    /// Fails if a certificate is given although no connection would use TLS.
    fn reject_unused_tls_options(
        &self,
        endpoints: &[Endpoint],
        management_scheme: Option<Scheme>,
    ) -> Result<(), Fault> {
        let options = self.connection_options()?;
        let schemes = endpoints.iter().map(|endpoint| endpoint.scheme);
        let uses_tls = schemes
            .chain(management_scheme)
            .any(|scheme| scheme == Scheme::Tls);
        if uses_tls {
            return Ok(());
        }

        let tls_options = [
            ("--cacert", &self.cacert),
            ("--cert", &self.cert),
            ("cacertfile", &options.cacert),
            ("certfile", &options.cert),
        ];
        let Some((option, _)) = tls_options.into_iter().find(|(_, path)| path.is_some()) else {
            return Ok(());
        };

        let text = format!(
            "{option} is for TLS, but the broker's URL is amqp://, which would not be \
             encrypted; write amqps://, or leave {option} out"
        );
        Err(Fault::new(Kind::Config, text))
    }

    /// Builds a connector for `endpoints`, which must already contain their passwords.
    pub fn connector_for(
        &self,
        endpoints: Vec<Endpoint>,
        connection_name: String,
        retry_for: RetryFor,
        when_interrupted: WhenInterrupted,
    ) -> Result<Connector, Fault> {
        let options = self.connection_options()?.clone();
        let (timeout, heartbeat) = self.timeouts()?;

        Ok(Connector {
            endpoints,
            password_file: None,
            has_connected: Arc::default(),
            preferred_node: Arc::default(),
            options: OpenOptions {
                timeout,
                heartbeat,
                is_supervised: false,
                tls: Tls::new(options.cacert, options.cert, options.key),
                connection_name,
                expected_queue: None,
                stalls: Stalls::default(),
                route: Route::default(),
                when_interrupted,
            },
            retry_for,
        })
    }

    /// Builds the `Report` that prints events and messages. `secrets` holds `(secret, replacement)` pairs, by which
    /// passwords are redacted in the messages.
    pub fn report(&self, secrets: Vec<(String, String)>) -> Report {
        let verbosity = match (self.quiet, self.verbose) {
            (true, _) => Verbosity::Quiet,
            (false, 0) => Verbosity::Normal,
            (false, _) => Verbosity::Verbose,
        };
        Report::new(self.log_format, verbosity, self.color, secrets)
    }
}

/// Returns whether `TASK_HISTORY` turns the history on, or `None` if the variable has an unknown value.
fn history_variable() -> Option<bool> {
    let value = std::env::var_os("TASK_HISTORY").unwrap_or_default();
    match value.to_str()?.trim().to_ascii_lowercase().as_str() {
        "1" | "true" | "yes" | "on" => Some(true),
        "" | "0" | "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Parses a heartbeat interval.
fn heartbeat(text: &str) -> Result<Duration, String> {
    // AMQP encodes the interval as 16 bits of whole seconds.
    let range = Duration::from_secs(1)..=Duration::from_secs(u64::from(u16::MAX));
    duration_in(text, range, "it must be between 1s and 65535s")
}
