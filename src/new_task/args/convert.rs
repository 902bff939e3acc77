//! Converts the parsed command line to the components' settings.

use super::NewTaskArgs;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::output::{LogFormat, Report};
use wq_base::{Fault, WhenInterrupted};
use wq_queue::queues::Destination;
use wq_queue::task::{TaskOptions, trace_headers};
use wq_sender::joblog::{LogMode, Resend};
use wq_sender::{
    BlankLines, BodySource, BulkConfig, Config, LineFormat, ListSource, Mode, Positions,
    PrinterConfig, ReporterConfig, ResultFormat, ResultMode, ResultsConfig, SendConfig,
    check_distinct, hints,
};

/// The longest expiry that every RabbitMQ accepts, ten years. Named results have an expiry at all because `worker delete`
/// tells their queues from work queues by that argument.
const NAMED_RESULTS_EXPIRY: Duration = Duration::from_hours(10 * 365 * 24);

/// How long the results of an interrupted `--wait` stay.
const ABANDONED_RESULTS_EXPIRY: Duration = Duration::from_hours(7 * 24);

impl NewTaskArgs {
    /// Fails if an option that writes a file names the same file as another option.
    pub(in crate::new_task) fn check_files(&self) -> Result<(), Fault> {
        let mut read = vec![
            ("--file", &self.list.file),
            ("--csv", &self.list.csv),
            ("--body-file", &self.body_file),
        ];
        read.extend(self.common.files());

        let written = [
            ("--skip-sent", &self.skip_sent),
            ("--unsent", &self.unsent),
            ("--joblog", &self.joblog),
            ("--metrics-file", &self.metrics_file),
        ];

        check_distinct(&read, &written)
    }

    /// Warns about options that are valid but probably surprising.
    pub(in crate::new_task) fn warn(&self, report: &Report) {
        if self.collect.is_none() {
            self.common.check_history_variable(report);
        }

        if let Some(warning) = self.output_dir.as_deref().and_then(hints::for_output_dir) {
            report.warn_always(warning);
        }

        let wants_results = self.wait || self.results.is_some();
        if self.ttl.is_some() && wants_results && self.wait_timeout.is_none() {
            let option = if self.wait { "--wait" } else { "--collect" };
            report.warn(&format!(
                "a task that expires (--ttl) has no result, so {option} would wait for ever; use \
                 {option} with --wait-timeout"
            ));
        }
    }

    pub(in crate::new_task) fn connector(
        &self,
        name: String,
        when_interrupted: WhenInterrupted,
    ) -> Result<Connector, Fault> {
        self.common
            .connector(name, self.retry_for, when_interrupted, None)
    }

    /// Returns the settings of all components, as the command line gives them.
    pub(in crate::new_task) fn config(&self) -> Config {
        let mode = self.mode();
        let is_list = matches!(mode, Mode::Bulk(_));
        let destination = match self.delay {
            Some(delay) if !delay.is_zero() => Destination::Delay(delay),
            _ => Destination::Work,
        };

        let send = SendConfig {
            queue: self.common.work_queue(),
            destination,
            is_list,
            notes_leftovers: is_list && self.skip_sent.is_none() && !self.common.quiet,
            has_priority: self.priority.is_some(),
            window: self.window,
            confirm_timeout: self.confirm_timeout,
            max_backlog: self.max_backlog,
            backlog_timeout: self.backlog_timeout,
            is_backlog_implied: false,
            records_history: self.common.records_history(),
        };

        Config {
            mode,
            task: self.task_options(&send),
            send,
            results: self.results_config(),
            printer: self.printer_config(),
            reporter: ReporterConfig {
                queue: self.common.work_queue(),
                waits: self.wait,
                suggests_cancelling: true,
                positions: self.positions(),
                output_dir: self.output_dir.clone(),
                joblog: self.joblog.clone(),
            },
        }
    }

    /// Returns what this call does: collect results or print their status, send a list, or send a single task.
    pub(super) fn mode(&self) -> Mode {
        if let Some(name) = self.collect.clone() {
            return if self.status {
                Mode::Status(name)
            } else {
                Mode::Collect(name)
            };
        }

        if let Some(source) = self.list_source() {
            return Mode::Bulk(BulkConfig {
                source,
                group: self.list.group,
                empty: self.list.empty_records(),
                unsent: self.unsent.clone(),
                skip_sent: self.skip_sent.clone(),
                metrics_file: self.metrics_file.clone(),
            });
        }

        Mode::Single(match &self.body_file {
            Some(path) => BodySource::File(path.clone()),
            None => BodySource::Words(self.words.clone()),
        })
    }

    fn positions(&self) -> Positions {
        if self.list.group.is_some() || self.keep_order || self.output_dir.is_some() {
            Positions::Used
        } else if self.results.is_some() {
            Positions::MayBeUsed
        } else {
            Positions::Unused
        }
    }

    /// Returns where the list of tasks comes from, or `None` if the command line names no list.
    fn list_source(&self) -> Option<ListSource> {
        let separator = if self.null { b'\0' } else { b'\n' };
        if self.each.is_empty() {
            let format = if self.null || self.list.group.is_some() {
                LineFormat::exact(separator)
            } else {
                let blank = BlankLines::Empty {
                    column_separator: None,
                };
                LineFormat { separator, blank }
            };
            return self.list.source(format, Vec::new());
        }

        let words = self.each.clone();
        Some(ListSource::Words { words, separator })
    }

    fn task_options(&self, send: &SendConfig) -> TaskOptions {
        let mut headers = self.headers.clone();
        headers.extend(trace_headers(&headers, |name| std::env::var(name).ok()));

        TaskOptions {
            batch: None,
            run: None,
            priority: self.priority,
            // Without `--ttl`, a delayed task gets its delay as its expiration time (except with `--no-declare`),
            // because the broker may fail to apply the delay queue's own TTL.
            ttl: self.ttl.or(send.destination.expiration(send.queue.declare)),
            headers,
            id: self.id.clone(),
            has_key: send.records_history,
            group: self.list.group,
            content_type: self.content_type.clone(),
        }
    }

    fn results_config(&self) -> ResultsConfig {
        let default_expiry = if self.results.is_some() {
            NAMED_RESULTS_EXPIRY
        } else {
            ABANDONED_RESULTS_EXPIRY
        };

        ResultsConfig {
            mode: match &self.results {
                Some(name) => ResultMode::Store(name.clone()),
                None if self.wait => ResultMode::Wait,
                None => ResultMode::Ignore,
            },
            wait_timeout: self.wait_timeout,
            expires: self.results_expire.unwrap_or(default_expiry),
            halt: self.halt,
            ahead: self.ahead,
        }
    }

    pub(super) fn log_mode(&self) -> LogMode {
        if self.collect.is_some() {
            LogMode::Append
        } else if self.resume_failed {
            LogMode::Resume(Resend::Failed)
        } else if self.resume {
            LogMode::Resume(Resend::Nothing)
        } else {
            LogMode::Overwrite
        }
    }

    fn printer_config(&self) -> PrinterConfig {
        let collects = self.collect.is_some();
        PrinterConfig {
            format: ResultFormat {
                tag: self.tag,
                events_have_bodies: collects && self.common.log_format == LogFormat::Json,
                output_dir: self.output_dir.clone(),
            },
            keep_order: self.keep_order,
            joblog: self.joblog.clone(),
            log_mode: self.log_mode(),
        }
    }
}
