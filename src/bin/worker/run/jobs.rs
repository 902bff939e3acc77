//! `worker jobs`: opens the broker, and has its jobs listed or deleted.

use super::client::{BrokerClient, Call, given_url};
use super::line::args::JobsArgs;
use super::line::job_args::takes_input_as_argument;
use work_queue::cli::Common;
use wq_admin::management::Address;
use wq_admin::{self as admin, Consent};
use wq_base::output::Report;
use wq_base::{ExitCode, SignalEscalation, on_signal};
use wq_job::overview::{self, Deletion, ListConfig};
use wq_options::name::Name;
use wq_queue::queues::QueueName;

/// Runs `worker jobs`. If `--job` has selected a job, `only` is its name.
pub fn list_jobs(
    args: &JobsArgs,
    only: Option<&QueueName>,
    common: &Common,
    call: Call<'_>,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let url = given_url(common);
    let url = url.as_deref();
    if overview::has_never_run_job(url, report) {
        overview::note_other_jobs(0, url, report)?;
        return Ok(ExitCode::DONE);
    }

    let config = ListConfig {
        url,
        only,
        management: Address::given(args.management.clone())?,
        deletion: deletion(args, call),
    };
    let client = match BrokerClient::open(common, call, report) {
        Ok(client) => client,
        Err(error) => {
            // Without a broker, show what the ledgers know before failing.
            if config.deletion.is_none() {
                overview::print_from_ledgers(only, url, report);
            }
            return Err(error);
        }
    };

    let interrupt = on_signal(SignalEscalation::FIRST, || {})?;
    let api_scheme = config.management.as_ref().map(Address::scheme);
    let connector = client.connector(admin::RETRY_FOR, &interrupt, api_scheme)?;
    Ok(overview::run(&config, &client.broker, &connector, report)?)
}

fn deletion<'a>(args: &JobsArgs, call: Call<'a>) -> Option<Deletion<'a>> {
    let consent = if args.yes {
        Consent::Given
    } else {
        Consent::Missing
    };

    Some(Deletion {
        older_than: args.delete_older_than?,
        queue: Name::Queue.value(call.given),
        consent,
        takes_argument: takes_input_as_argument,
    })
}
