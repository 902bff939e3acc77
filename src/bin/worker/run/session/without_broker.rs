//! Ends a call whose list needs no task. The job is recorded like any other, but no broker is started or contacted.

use super::Origin;
use super::conclusion::Conclusion;
use super::ending::{Stop, Verdict};
use super::feed::Feed;
use super::sink::LedgerSink;
use crate::run::client::BrokerClient;
use crate::run::line::job_args::JobArgs;
use crate::run::line::request::RunRequest;
use work_queue::cli::Common;
use wq_admin as admin;
use wq_base::output::{Report, Verbosity};
use wq_base::{ExitCode, Fault, interrupt_handle};
use wq_job::broker::Broker;
use wq_job::store::{Job, Lock};

/// A job whose record and digests already have the list of `feed`.
pub struct IdleJob {
    pub job: Job,
    pub lock: Lock,
    pub origin: Origin,
    pub args: JobArgs,
    pub feed: Feed,
}

impl IdleJob {
    /// Records the inputs, prints any stored output and the summary, and returns the exit code.
    pub fn conclude(
        self,
        request: &RunRequest,
        common: &Common,
        broker: &Broker,
        report: &mut Report,
    ) -> Result<ExitCode, Fault> {
        let started = self.feed.started;
        let sink = self.open_ledger(report)?;
        self.feed.record_without_sending(&self.job, &sink);

        let late_report = report.for_thread(Verbosity::Normal);
        let (_handle, never) = interrupt_handle();
        let connect = || {
            let client = BrokerClient::open(common, request.call(), &late_report)?;
            Ok(client
                .connector(admin::RETRY_FOR, &never, None)?
                .without_retries())
        };

        let conclusion = Conclusion {
            job: self.job,
            lock: self.lock,
            broker,
            watch: None,
            config: None,
            connect_late: Some(&connect),
            started,
            sink,
            errors: Vec::new(),
        };
        let stop = Stop {
            verdict: Some(Verdict::default()),
            ..Stop::default()
        };
        Ok(conclusion.finish(self.origin, stop, report))
    }

    fn open_ledger(&self, report: &Report) -> Result<LedgerSink, Fault> {
        // Only the inputs that are skipped for their outputs get a line in the job log.
        let joblog = match self.job.record.output() {
            Some(_) => self.origin.open_joblog(&self.job, &self.args, report)?,
            None => None,
        };

        let mut sink = LedgerSink::open_without_workers(&self.job, &self.args, joblog, report)?;
        if let Origin::Later { is_first_call } = self.origin {
            sink.expect_later_list();
            if is_first_call {
                sink.warn_about_overwriting();
            }
        }
        Ok(sink)
    }
}
