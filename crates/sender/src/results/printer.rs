//! Prints and logs results, optionally in task order, and tracks which may be acknowledged.

use super::ordered::ReorderBuffer;
use super::render::ResultFormat;
use super::state::{JournalState, ResultKey};
use super::task_result::TaskResult;
use crate::joblog::{JobLog, LogMode, LoggedTasks};
use crate::option_files::write_error;
use crate::reporter::Reporter;
use std::fs;
use std::path::PathBuf;
use wq_amqp::AckToken;
use wq_base::Fault;
use wq_base::output::Report;

/// The settings of a `Printer`.
#[derive(Clone, Debug)]
pub struct PrinterConfig {
    pub format: ResultFormat,
    pub keep_order: bool,
    pub joblog: Option<PathBuf>,
    pub log_mode: LogMode,
}

/// Prints and logs the results of tasks, in task order if requested, and gathers the tokens of the
/// messages to acknowledge.
pub(crate) struct Printer {
    format: ResultFormat,
    keep_order: bool,
    buffer: ReorderBuffer,
    log: Option<JobLog>,
    /// The results that were printed but are not yet recorded as collected in the broker.
    printed: JournalState,
    acks: Vec<AckToken>,
    has_seen_simulated: bool,
    /// The first write error. No result is printed after it, because the output would have a gap but look complete.
    fault: Option<Fault>,
}

impl Printer {
    /// Creates the output directory and opens the job log.
    pub(crate) fn open(config: &PrinterConfig, report: &Report) -> Result<Self, Fault> {
        if let Some(path) = &config.format.output_dir {
            fs::create_dir_all(path).map_err(|error| write_error("--output-dir", path, &error))?;
        }

        let open_log = |path| JobLog::open(path, config.log_mode, report);
        Ok(Self {
            format: config.format.clone(),
            keep_order: config.keep_order,
            buffer: ReorderBuffer::default(),
            log: config.joblog.as_deref().map(open_log).transpose()?,
            printed: JournalState::default(),
            acks: Vec::new(),
            has_seen_simulated: false,
            fault: None,
        })
    }

    /// Removes and returns the tasks that the job log already listed, if a run is being resumed.
    pub(crate) fn take_logged(&mut self) -> Option<LoggedTasks> {
        self.log.as_mut()?.take_logged()
    }

    /// Whether a task's body is printed or logged with its result.
    pub(crate) fn needs_bodies(&self) -> bool {
        self.format.tag || self.format.events_have_bodies || self.log.is_some()
    }

    pub(crate) fn keeps_order(&self) -> bool {
        self.keep_order
    }

    /// Returns the number of results that `--keep-order` holds back until an earlier result is printed.
    pub(crate) fn held(&self) -> usize {
        self.buffer.len()
    }

    /// Prints a result or, with `--keep-order`, holds it for [`Printer::print_until`].
    pub(crate) fn accept(
        &mut self,
        mut result: TaskResult,
        reporter: &mut Reporter<'_>,
    ) -> Result<(), Fault> {
        if result.is_simulated && !self.has_seen_simulated {
            self.has_seen_simulated = true;
            let host = result.host.as_deref().unwrap_or("an unknown host");
            reporter.warn(&format!(
                "a worker on {host} has no command and only simulated the work; to run tasks, \
                 restart it with `-- COMMAND`"
            ));
        }

        if result.is_success() && !self.needs_bodies() {
            result.body = None;
        }

        if self.keep_order {
            self.buffer.hold(result)
        } else {
            self.print(&result, reporter)
        }
    }

    /// Prints the results that `--keep-order` has held back, up to and including the key `last`.
    pub(crate) fn print_until(
        &mut self,
        last: ResultKey,
        reporter: &mut Reporter<'_>,
    ) -> Result<(), Fault> {
        while let Some(result) = self.buffer.next_until(last)? {
            self.print(&result, reporter)?;
        }
        Ok(())
    }

    fn print(&mut self, result: &TaskResult, reporter: &mut Reporter<'_>) -> Result<(), Fault> {
        if self.fault.is_none() {
            self.fault = self.write(result, reporter).err();
        }
        if let Some(fault) = &self.fault {
            return Err(fault.clone());
        }

        self.printed.collected(result.key, result.is_success());
        self.acks.extend(result.token);
        Ok(())
    }

    fn write(&mut self, result: &TaskResult, reporter: &mut Reporter<'_>) -> Result<(), Fault> {
        reporter.result(result, &self.format)?;
        self.log.as_mut().map_or(Ok(()), |log| log.add(result))
    }

    /// Marks the message of `token` for acknowledgement without printing it.
    pub(crate) fn discard(&mut self, token: AckToken) {
        self.acks.push(token);
    }

    /// Handles a duplicate message for the result `key`. If that result is still held back for `--keep-order`, marks
    /// the older message for acknowledgement, keeps the duplicate's `token` instead, and returns `true`.
    pub(crate) fn merge_duplicate(&mut self, key: ResultKey, token: AckToken) -> bool {
        let older = self.buffer.replace_token(key, token);
        self.acks.extend(older);
        older.is_some()
    }

    /// If `--keep-order` holds back the result `key`, marks it for acknowledgement without printing it.
    pub(crate) fn discard_held(&mut self, key: ResultKey) {
        self.acks.extend(self.buffer.remove(key));
    }

    /// Discards the held-back results (`--keep-order`) that `state` lists as already collected, and returns their keys.
    pub(crate) fn discard_collected(&mut self, state: &JournalState) -> Vec<ResultKey> {
        let dropped = self
            .buffer
            .drop_collected(|key, is_done| state.is_collected(key, is_done));
        self.acks
            .extend(dropped.iter().filter_map(|(_, token)| *token));
        dropped.into_iter().map(|(key, _)| key).collect()
    }

    /// Returns the results printed since [`Printer::clear_printed`], for the caller to record as collected.
    pub(crate) fn printed(&self) -> &JournalState {
        &self.printed
    }

    pub(crate) fn clear_printed(&mut self) {
        self.printed = JournalState::default();
    }

    pub(crate) fn pending_acks(&self) -> usize {
        self.acks.len()
    }

    /// Removes and returns the ack tokens of all printed or discarded results, for the caller to acknowledge.
    pub(crate) fn take_acks(&mut self) -> Vec<AckToken> {
        std::mem::take(&mut self.acks)
    }
}
