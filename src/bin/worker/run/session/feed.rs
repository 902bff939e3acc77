//! A list whose inputs get their positions in the job as they are read.

use super::partial_files::PartialFiles;
use super::review::Review;
use super::sink::LedgerSink;
use crate::consume::CommandArgs;
use crate::run::line::advice::WORDS_TIP;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{iter, mem};
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind};
use wq_job::outputs::Outputs;
use wq_job::store::Job;
use wq_ledger::matching::{Matcher, Mismatch};
use wq_ledger::{DigestFile, Ledger, MAX_DIGESTS};
use wq_sender::{Filter, Filtered, List, ListConfig, ListRecord, Lookahead};

/// The limits, in inputs and in bytes, on how much of an input list is read ahead to decide which job it continues.
const SAMPLE_SIZE: usize = 10_000;
const SAMPLE_BYTES: usize = 1 << 20;

/// Whether an input list has work to do, as found by reading its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Empty,
    /// The list has ended, and each input has succeeded.
    Done,
    Work,
}

/// An input list that has been opened, and is not assigned to a job yet.
pub struct OpenList {
    list: List,
    /// The first inputs of the list, which `sample` has read ahead.
    peeked: VecDeque<ListRecord>,
}

pub struct Feed {
    list: List,
    peeked: VecDeque<ListRecord>,
    matcher: Matcher,
    review: Review,
    partial_files: PartialFiles,
    /// The number of inputs that the job had before it got this input list.
    inputs_before: u64,
    /// The inputs that have been read and given their positions in the job, but have not been sent yet.
    ahead: VecDeque<ListRecord>,
}

impl OpenList {
    /// Opens the list that `config` describes. Blocks on a named pipe, and while a CSV file is validated.
    pub fn open(config: ListConfig, keep_order: bool, report: &Report) -> Result<Self, Fault> {
        let mut list = List::open(config, report)?;
        if list.is_typed() {
            report.note(WORDS_TIP);
        }
        if keep_order {
            list.keep_order();
        }

        let peeked = VecDeque::new();
        Ok(Self { list, peeked })
    }

    /// Returns the first inputs, and whether they are the whole list. On a pipe, this waits only for the first records.
    pub fn sample(&mut self, report: &Report) -> Result<(&VecDeque<ListRecord>, bool), Fault> {
        let wanted = if self.list.may_stall() {
            1
        } else {
            SAMPLE_SIZE
        };

        let mut bytes = 0;
        while self.peeked.len() < wanted && bytes < SAMPLE_BYTES {
            let Some(records) = self.list.read(report)? else {
                return Ok((&self.peeked, true));
            };
            bytes += records
                .iter()
                .map(|record| record.body.len())
                .sum::<usize>();
            self.peeked.extend(records);
        }
        Ok((&self.peeked, false))
    }

    /// Turns the input list into a `Feed`, which numbers the inputs and leaves out the finished ones. If `sample` has
    /// read inputs ahead, call [`Feed::read_ahead`] or [`Feed::into_work`] next, because any other use would lose them.
    pub fn into_feed(self, matcher: Matcher, review: Review) -> Feed {
        Feed {
            list: self.list,
            peeked: self.peeked,
            inputs_before: matcher.inputs(),
            matcher,
            review,
            partial_files: PartialFiles::default(),
            ahead: VecDeque::new(),
        }
    }
}

impl Feed {
    pub fn review(&self) -> Review {
        self.review.clone()
    }

    /// Returns the number of inputs in the job, including the new inputs read so far.
    pub fn inputs(&self) -> u64 {
        self.matcher.inputs()
    }

    pub fn inputs_before(&self) -> u64 {
        self.inputs_before
    }

    /// Returns how many finished inputs [`Self::read_ahead`] has left out.
    pub fn skipped(&self) -> u64 {
        self.matcher.removed_count()
    }

    pub fn is_typed(&self) -> bool {
        self.list.is_typed()
    }

    /// Reads the input list up to the first input that must run, or to its end, and returns whether the list is empty,
    /// done, or has work. With `-n`, it also reads until the list has repeated all of the job's earlier groups of
    /// lines, so that a list that differs from them is refused before anything runs.
    pub fn read_ahead(&mut self, ledger: &Ledger, report: &Report) -> Result<Content, Fault> {
        let mut content = Content::Empty;
        while content != Content::Work || self.matcher.may_refuse() {
            let Some((count, records)) = self.read(report)? else {
                break;
            };

            let must_run = |record: &ListRecord| !ledger.has_succeeded(record.number);
            // An input that was skipped as too large counts as work, so that the code that sends the list runs and
            // reports it.
            if records.iter().any(must_run) || self.list.has_skipped_record() {
                content = Content::Work;
            } else if count > 0 && content == Content::Empty {
                content = Content::Done;
            }
            self.ahead.extend(records);
        }
        Ok(content)
    }

    /// Returns the records that would run, for a dry run.
    pub fn into_work(
        mut self,
        ledger: &Ledger,
        report: &Report,
    ) -> impl Iterator<Item = Result<ListRecord, Fault>> {
        iter::from_fn(move || {
            while self.ahead.is_empty() {
                self.matcher.take_new();
                self.matcher.take_removed();
                match self.read(report).transpose()? {
                    Ok((_, records)) => self.ahead = records,
                    Err(fault) => return Some(Err(fault)),
                }
                self.ahead
                    .retain(|record| !ledger.has_succeeded(record.number));
            }
            self.ahead.pop_front().map(Ok)
        })
    }

    /// Reads and numbers the next records. Returns how many were read, and the records that must still run or print
    /// their output. Returns `None` at the end of the list.
    fn read(&mut self, report: &Report) -> Result<Option<(usize, VecDeque<ListRecord>)>, Fault> {
        let records = if self.peeked.is_empty() {
            self.list.read(report)?
        } else {
            Some(mem::take(&mut self.peeked))
        };
        let Some(mut records) = records else {
            self.review.warn_about_changes();
            return self.matcher.check_end().map(|()| None).map_err(refusal);
        };

        self.partial_files.leave_out(&mut records, report);
        let count = records.len();
        let assigned = self
            .matcher
            .assign(&mut records, &mut self.review.observer());
        assigned.map_err(refusal)?;
        Ok(Some((count, records)))
    }

    /// Stores the hashes of the inputs that are new to `job`. Call this if the input list is not sent because all its
    /// inputs are done ([`Content::Done`]). Such a list can still have new inputs, if other jobs have done them.
    pub fn record_digests(&mut self, job: &Job) -> Result<(), Fault> {
        let new = self.matcher.take_new();
        if new.is_empty() {
            return Ok(());
        }

        let recorded = job.open_digests(self.inputs_before)?.append(&new);
        recorded.map_err(|error| job.cannot_write(&error))
    }

    /// Records in `sink` which inputs the list has. Call this instead of sending the list if all its inputs are already
    /// done ([`Content::Done`]).
    pub fn record_without_sending(mut self, job: &Job, sink: &LedgerSink) {
        sink.admit(&mut self.ahead, &self.matcher.take_removed());
        self.review.finish(job);
    }

    /// Prepares the input list for sending. Returns its unread rest, a filter that numbers and records each input as it
    /// is sent, and a counter of the job's inputs. `sink` records which inputs the list has. It may be `None` for a
    /// job's first list, which simply has all inputs in order.
    pub fn into_parts(
        mut self,
        job: &Job,
        command: &CommandArgs,
        digests: DigestFile,
        sink: Option<LedgerSink>,
        report: &Report,
    ) -> Result<(List, Filter, Arc<AtomicU64>), Fault> {
        if command.display()?.contains_body() {
            self.list.pass_as_arguments();
        }
        let outputs = match command.output_settings() {
            Some(settings) => Some(Outputs::open(job, settings)?),
            None => None,
        };

        let input_count = Arc::new(AtomicU64::new(self.inputs_before));
        let mut selector = Selector {
            partial_files: self.partial_files,
            matcher: self.matcher,
            review: self.review,
            ahead: self.ahead,
            outputs,
            is_holding: false,
        };
        let mut recorder = Recorder {
            job: job.clone(),
            digests,
            input_count: Arc::clone(&input_count),
            sink,
        };
        let report = report.for_thread(Verbosity::Normal);

        // The sender calls the filter with each chunk of records that it reads.
        let filter = move |records: &mut VecDeque<ListRecord>, lookahead| {
            selector.select(records, &report)?;
            if selector.must_hold(records, lookahead) {
                selector.hold(records);
                return Ok(Filtered::Held);
            }

            selector.release(records)?;
            recorder.record(records, &mut selector.matcher, &report)?;
            Ok(Filtered::Passed)
        };
        Ok((self.list, Box::new(filter), input_count))
    }
}

/// Decides which records of a list that is being sent must run, and when they may be sent.
struct Selector {
    partial_files: PartialFiles,
    matcher: Matcher,
    review: Review,
    /// The records that were read ahead or are held.
    ahead: VecDeque<ListRecord>,
    outputs: Option<Outputs>,
    is_holding: bool,
}

impl Selector {
    /// Removes the `records` that need not run, and numbers the rest. Puts the records that were read ahead or held in
    /// front of them.
    fn select(&mut self, records: &mut VecDeque<ListRecord>, report: &Report) -> Result<(), Fault> {
        self.partial_files.leave_out(records, report);
        self.matcher
            .assign(records, &mut self.review.observer())
            .map_err(refusal)?;

        if !self.ahead.is_empty() {
            self.ahead.append(records);
            *records = mem::take(&mut self.ahead);
        }
        Ok(())
    }

    /// Once an output may replace a later input, all records are held until the lookahead is over, so that their
    /// outputs are claimed together.
    fn must_hold(&self, records: &VecDeque<ListRecord>, lookahead: Lookahead) -> bool {
        let Some(outputs) = &self.outputs else {
            return false;
        };

        let may_replace_input = |record| outputs.may_replace_later_input(record);
        let may_hold = lookahead == Lookahead::Allowed;
        may_hold && (self.is_holding || records.iter().any(may_replace_input))
    }

    fn hold(&mut self, records: &mut VecDeque<ListRecord>) {
        self.is_holding = true;
        self.ahead = mem::take(records);
    }

    /// Stops holding records, and claims the outputs of `records`, which are about to be sent.
    fn release(&mut self, records: &mut VecDeque<ListRecord>) -> Result<(), Fault> {
        self.is_holding = false;
        if let Some(outputs) = &mut self.outputs {
            outputs.claim(records)?;
        }
        Ok(())
    }
}

/// Records the inputs of a list that is being sent, for the job's ledger and for a later `--resume`.
struct Recorder {
    job: Job,
    digests: DigestFile,
    input_count: Arc<AtomicU64>,
    sink: Option<LedgerSink>,
}

impl Recorder {
    /// Records the inputs that `matcher` has seen since the previous call. Of those, `records` are about to be sent.
    fn record(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        matcher: &mut Matcher,
        report: &Report,
    ) -> Result<(), Fault> {
        let appended = self.digests.append(&matcher.take_new());
        appended.map_err(|error| self.job.cannot_write(&error))?;

        let count = matcher.inputs();
        let previous_count = self.input_count.swap(count, Ordering::SeqCst);
        let has_just_passed_limit = previous_count <= MAX_DIGESTS && count > MAX_DIGESTS;
        if has_just_passed_limit {
            refuse_or_warn_too_long(&self.job, report)?;
        }

        if let Some(sink) = &self.sink {
            sink.admit(records, &matcher.take_removed());
        }
        Ok(())
    }
}

/// Handles a list that has just grown beyond [`MAX_DIGESTS`] inputs. Fails if `job` has `--transfer`, and otherwise
/// warns if the job was meant to be resumed with its command line.
fn refuse_or_warn_too_long(job: &Job, report: &Report) -> Result<(), Fault> {
    if job.record.work().transfers() {
        let text = format!(
            "{}, and --transfer sends files only for remembered inputs; split the list",
            too_long(job)
        );
        return Err(Fault::new(Kind::Config, text));
    }

    if job.record.keeps_ledger {
        report.warn_always(&format!(
            "{}; the job keeps running, but you cannot resume it by repeating this command line",
            too_long(job)
        ));
    }
    Ok(())
}

pub fn too_long(job: &Job) -> String {
    let millions = MAX_DIGESTS / 1_000_000;
    format!(
        "job {} has more than {millions} million inputs, which is the most that a job can remember",
        job.name
    )
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn refusal(Mismatch(group): Mismatch) -> Fault {
    let text = format!(
        "group {group} of the list differs from the same group of the job's earlier list, and with -n a list may only \
         grow at its end; nothing has run; give the earlier list, or start a new job with another -q NAME"
    );
    Fault::new(Kind::Config, text)
}
