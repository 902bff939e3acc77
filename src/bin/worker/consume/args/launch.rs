//! Converts the options of `worker -S` to the launcher's configuration.

use super::WorkerArgs;
use std::ffi::OsString;
use work_queue::cli::Common;
use wq_amqp::connector::RetryFor;
use wq_base::output::Report;
use wq_base::{Fault, Kind};
use wq_options::GivenOption;
use wq_ssh::{BrokerAccess, LaunchConfig};

/// The options of `worker -S` that are not passed on unchanged to the workers on the hosts.
const LAUNCHER_OPTIONS: &str = "sshlogin sshloginfile workdir env url password-file cacert color";

impl WorkerArgs {
    /// Builds the configuration for running workers on the hosts. Reads the files of hosts, and the password file.
    pub fn launch_config(&self, report: &Report) -> Result<LaunchConfig<'_>, Fault> {
        let hosts = self.remote.hosts()?;
        let broker = broker_access(&self.common)?;
        let retry_for = self.retry_for.unwrap_or(RetryFor::Forever);

        Ok(LaunchConfig {
            hosts,
            workdir: self.remote.workdir.clone(),
            variables: &self.remote.env,
            options: worker_options(&self.given, report),
            command: self.command.words(),
            transfer: self.command.transfer_settings(),
            broker,
            settings: self
                .work
                .remote_settings(self.command.closing_time(), retry_for),
        })
    }
}

fn broker_access(common: &Common) -> Result<BrokerAccess<'_>, Fault> {
    let [_password_file, cacert, cert, _key] = common.files().map(|(_option, path)| path);
    if cert.is_some() {
        let text = "--cert and `certfile` cannot be used with -S, which copies no private key; \
                    start a worker on each host";
        return Err(Fault::new(Kind::Config, text));
    }

    let urls = common.url_with_password()?;
    let (connect_timeout, heartbeat) = common.timeouts()?;

    Ok(BrokerAccess {
        urls,
        queue: common.work_queue().name,
        cacert: cacert.clone(),
        connect_timeout,
        heartbeat,
        make_connector: Box::new(|nodes, name, interrupt| {
            common.connector_for(nodes, name, RetryFor::Forever, interrupt)
        }),
    })
}

/// Returns the options for the workers: all that were `given`, except those that only concern this process. If `report`
/// prints in colour, the workers are told to use colour too.
fn worker_options(given: &[GivenOption], report: &Report) -> Vec<OsString> {
    let is_launcher_option =
        |option: &GivenOption| LAUNCHER_OPTIONS.split(' ').any(|name| name == option.name);
    let mut options = given.to_vec();
    options.retain(|option| !is_launcher_option(option));

    if !report.highlight_style().is_plain() {
        options.push(GivenOption::with_value("color", "always"));
    }
    options.into_iter().map(|option| option.word).collect()
}
