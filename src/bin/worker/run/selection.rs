//! Points the shared options at the queue and the broker of the job that `--job` selects.

use super::client::given_url;
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_base::{Fault, Kind};
use wq_job::lookup::{Reach, announce, find_job, no_job, on_other_machine};
use wq_job::store::Job;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_private_broker as private;
use wq_queue::queues::QueueName;

/// Returns the job `name`, and a copy of `common` that selects the job's queue and broker. Starts the private broker if
/// the job is there.
pub fn select_job(
    name: &QueueName,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> anyhow::Result<(Job, Common)> {
    let (job, reach, mut common) = locate_job(name, common, given, report)?;
    if reach == Reach::Private {
        common = common.for_queue(job.name.clone(), private::running_url(report)?);
    }
    Ok((job, common))
}

/// Like [`select_job`], but starts no broker.
pub fn locate_job(
    name: &QueueName,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> Result<(Job, Reach, Common), Fault> {
    let (job, reach) =
        find_job(name, given_url(common).as_deref(), report)?.ok_or_else(|| no_job(name))?;
    announce(name, &job, report);
    let common = options_to_reach(&job, reach, common, given, report)?;
    Ok((job, reach, common))
}

/// Returns a copy of `common` that selects the queue and the broker of `job`. Starts no broker.
pub fn options_to_reach(
    job: &Job,
    reach: Reach,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> Result<Common, Fault> {
    let name = job.name.clone();
    let has_url_option = Name::Url.is_in(given);

    let url = match reach {
        Reach::GivenUrl => common.url(),
        // The job is on the user's private local broker, so fail if `--url` names another broker. Another broker in
        // `AMQP_URL` is no error, because that variable is only a default.
        Reach::Private if has_url_option && private::saved_url(report) != Some(common.url()) => {
            let text = format!("job {name} is on the private broker; leave out --url");
            return Err(Fault::new(Kind::Config, text));
        }
        Reach::Private => private::saved_url(report).unwrap_or_default(),
        Reach::OtherMachine => return Err(on_other_machine(job, Kind::Config)),
        Reach::NeedsUrl => {
            let text =
                format!("job {name} is on another broker; give its URL with --url or AMQP_URL");
            return Err(Fault::new(Kind::Config, text));
        }
    };

    name.hint_as_job();
    Ok(common.for_queue(name, url))
}
