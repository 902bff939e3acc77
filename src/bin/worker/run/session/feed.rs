//! A list whose inputs get their positions in the job as they are read.

use super::output_check::OutputCheck;
use super::review::Review;
use super::selector::{Memory, Selector, prepend, refusal};
use super::sink::LedgerSink;
use crate::consume::CommandArgs;
use crate::run::line::advice::WORDS_TIP;
use crate::run::line::plan::Plan;
use crate::run::line::refusals::ListCheck;
use crate::run::line::request::RunRequest;
use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind};
use wq_files::output_file::Skip;
use wq_job::store::Job;
use wq_ledger::{DigestFile, Ledger, MAX_DIGESTS, Order};
use wq_sender::{Filter, Filtered, List, ListConfig, ListRecord, Lookahead};

/// How long a pipe may stay silent before a new job starts although it has no work yet. Other commands may be waiting to see
/// that job.
const MAX_SILENCE: Duration = Duration::from_millis(500);

/// After this time, a note says why nothing runs yet.
const SLOW_CHECK: Duration = Duration::from_secs(3);

/// The limits, in inputs and in bytes, on how much of an input list is read ahead to decide which job it continues.
const SAMPLE_SIZE: usize = 10_000;
const SAMPLE_BYTES: usize = 1 << 20;

/// Whether an input list has work to do, as found by reading its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Empty,
    /// The list has ended, and each input has succeeded or needs no task because of its output.
    Done,
    Work,
}

/// An input list that has been opened, and is not assigned to a job yet.
pub struct OpenList {
    list: List,
    check: ListCheck,
    /// The first inputs of the list, which `sample` has read ahead.
    peeked: VecDeque<ListRecord>,
}

pub struct Feed {
    list: List,
    peeked: VecDeque<ListRecord>,
    selector: Selector,
    /// The number of inputs that the job had before it got this input list.
    inputs_before: u64,
    pub started: Instant,
    /// What the list has shown so far.
    content: Content,
    /// The inputs that have been read and selected, but have not been sent yet.
    ahead: VecDeque<ListRecord>,
}

impl OpenList {
    /// Opens the list that `config` describes. Blocks on a named pipe, and while a CSV file is validated.
    pub fn open(
        config: ListConfig,
        request: &RunRequest,
        plan: &Plan,
        report: &Report,
    ) -> Result<Self, Fault> {
        let check = ListCheck::new(request, plan, &config)?;
        let mut list = List::open(config, report)?;
        if list.is_typed() {
            report.note(WORDS_TIP);
        }
        if request.output.keeps_order {
            list.keep_order();
        }

        let peeked = VecDeque::new();
        Ok(Self {
            list,
            check,
            peeked,
        })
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
    /// read inputs ahead, call [`Feed::read_ahead`] or [`Feed::preview`] next, because any other use would lose them.
    pub fn into_feed(self, memory: Memory, review: Review, outputs: Option<OutputCheck>) -> Feed {
        Feed {
            list: self.list,
            peeked: self.peeked,
            inputs_before: memory.matcher.inputs(),
            selector: Selector::new(self.check, memory, review, outputs),
            started: Instant::now(),
            content: Content::Empty,
            ahead: VecDeque::new(),
        }
    }
}

impl Feed {
    pub fn review(&self) -> Review {
        self.selector.review.clone()
    }

    /// Returns the number of inputs in the job, including the new inputs read so far.
    pub fn inputs(&self) -> u64 {
        self.selector.matcher.inputs()
    }

    pub fn inputs_before(&self) -> u64 {
        self.inputs_before
    }

    pub fn is_typed(&self) -> bool {
        self.list.is_typed()
    }

    /// Reads the input list up to the first input that must run, or to its end, and returns whether the list is empty,
    /// done, or has work. With `-n`, it also reads until the list has repeated all of the job's earlier groups of
    /// lines, so that a list that differs from them is refused before anything runs.
    pub fn read_ahead(&mut self, ledger: &Ledger, report: &Report) -> Result<Content, Fault> {
        self.read_while(ledger, report, |_| Ok(true))?;
        Ok(self.content)
    }

    /// Like [`Self::read_ahead`], for a new job. Returns whether the whole list is known to need no task because of its
    /// outputs.
    pub fn has_nothing_to_do(&mut self, report: &Report) -> Result<bool, Fault> {
        let may_skip = self
            .selector
            .outputs
            .as_ref()
            .is_some_and(OutputCheck::may_skip_inputs);
        if !may_skip || self.is_typed() {
            return Ok(false);
        }

        let no_outcomes = Ledger::new(Order::AsFinished);
        let has_ended =
            self.read_while(&no_outcomes, report, |list| list.await_records(MAX_SILENCE))?;
        Ok(has_ended && self.content == Content::Done)
    }

    /// Reads ahead while no input must run and the list `is_ready`. Returns whether the list has ended.
    fn read_while(
        &mut self,
        ledger: &Ledger,
        report: &Report,
        is_ready: impl Fn(&mut List) -> Result<bool, Fault>,
    ) -> Result<bool, Fault> {
        let mut note_due = Some(self.started + SLOW_CHECK);
        while self.content != Content::Work || self.selector.matcher.may_refuse() {
            if !is_ready(&mut self.list)? {
                return Ok(false);
            }
            let Some(records) = self.read(report)? else {
                if self.selector.is_holding() {
                    self.select_ahead(VecDeque::new(), Lookahead::Ended, ledger, report)?;
                }
                return Ok(true);
            };
            self.select_ahead(records, Lookahead::Allowed, ledger, report)?;

            if self.content == Content::Done
                && note_due.take_if(|due| *due < Instant::now()).is_some()
            {
                report.note("checking the list; no input has had to run so far");
            }
        }
        Ok(false)
    }

    /// Selects among `records` those to send later, and notes what they show about the list.
    fn select_ahead(
        &mut self,
        mut records: VecDeque<ListRecord>,
        lookahead: Lookahead,
        ledger: &Ledger,
        report: &Report,
    ) -> Result<(), Fault> {
        let count = self.selector.select(&mut records, lookahead, report)?;

        // An input that was skipped as too large counts as work, so that the code that sends the list runs and
        // reports it. So does a list that is too long for a job to remember.
        let has_work = records
            .iter()
            .any(|record| self.selector.must_run(record, ledger))
            || self.selector.is_holding_work()
            || self.list.has_skipped_record()
            || self.inputs() > MAX_DIGESTS;
        if has_work {
            self.content = Content::Work;
        } else if count > 0 && self.content == Content::Empty {
            self.content = Content::Done;
        }

        self.ahead.extend(records);
        Ok(())
    }

    /// For a dry run, passes each input that has not succeeded to `show`, with the reason if it needs no task.
    pub fn preview(
        mut self,
        ledger: &Ledger,
        report: &Report,
        mut show: impl FnMut(&ListRecord, Option<Skip>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut lookahead = Lookahead::Allowed;
        while lookahead == Lookahead::Allowed {
            let records = self.read(report)?;
            if records.is_none() {
                lookahead = Lookahead::Ended;
            }

            let mut records = records.unwrap_or_default();
            self.selector.select(&mut records, lookahead, report)?;
            for record in records
                .iter()
                .filter(|record| self.selector.is_open(record, ledger))
            {
                show(record, self.selector.skip(record))?;
            }

            self.selector.discard_unsaved();
        }
        Ok(())
    }

    /// Returns the next records, or `None` at the end of the list.
    fn read(&mut self, report: &Report) -> Result<Option<VecDeque<ListRecord>>, Fault> {
        if !self.peeked.is_empty() {
            return Ok(Some(mem::take(&mut self.peeked)));
        }

        let records = self.list.read(report)?;
        if records.is_none() {
            self.selector.review.note_gone_output(report);
            self.selector.matcher.check_end().map_err(refusal)?;
        }
        Ok(records)
    }

    /// Stores the hashes of the inputs that are new to `job`. Call this if the input list is not sent because all its
    /// inputs are done ([`Content::Done`]). Such a list can still have new inputs, if other jobs have done them.
    pub fn record_digests(&mut self, job: &Job) -> Result<(), Fault> {
        self.selector.save(job, self.inputs_before)?;

        let new = self.selector.matcher.take_new();
        if new.is_empty() {
            return Ok(());
        }
        let recorded = job.open_digests(self.inputs_before)?.append(&new);
        recorded.map_err(|error| job.cannot_write(&error))
    }

    /// Records in `sink` which inputs the list has. Call this instead of sending the list if all its inputs are already
    /// done ([`Content::Done`]).
    pub fn record_without_sending(mut self, job: &Job, sink: &LedgerSink) {
        self.selector.review.begin(job);
        sink.report_successes_to(self.review());
        self.selector.admit(&mut self.ahead, sink);
    }

    /// Prepares the input list for sending. Returns its unread rest, a filter that numbers each input and records it in
    /// `sink` as it is sent, and a counter of the job's inputs.
    pub fn into_parts(
        mut self,
        job: &Job,
        command: &CommandArgs,
        digests: DigestFile,
        sink: LedgerSink,
        report: &Report,
    ) -> Result<(List, Filter, Arc<AtomicU64>), Fault> {
        if command.display()?.contains_body() {
            self.list.pass_as_arguments();
        }
        if let Some(grouper) = &self.selector.grouper {
            self.list.pass_as_groups(grouper.max_inputs());
        }

        let input_count = Arc::new(AtomicU64::new(self.inputs_before));
        let mut recorder = Recorder {
            job: job.clone(),
            digests,
            inputs_before: self.inputs_before,
            input_count: Arc::clone(&input_count),
            sink,
        };
        let report = report.for_thread(Verbosity::Normal);

        // The sender calls the filter with each chunk of records that it reads.
        let Self {
            list,
            mut selector,
            mut ahead,
            ..
        } = self;
        let filter = move |records: &mut VecDeque<ListRecord>, lookahead| {
            selector.select(records, lookahead, &report)?;
            if selector.awaits_outputs() {
                return Ok(Filtered::Held);
            }

            prepend(&mut ahead, records);
            recorder.record(records, &mut selector, &report)?;
            Ok(if selector.is_holding() {
                Filtered::Held
            } else {
                Filtered::Passed
            })
        };
        Ok((list, Box::new(filter), input_count))
    }
}

/// Records the inputs of a list that is being sent, for the job's ledger and for a later `--resume`.
struct Recorder {
    job: Job,
    digests: DigestFile,
    inputs_before: u64,
    input_count: Arc<AtomicU64>,
    sink: LedgerSink,
}

impl Recorder {
    /// Records the inputs that `selector` has seen since the previous call, and leaves those in `records` that are to be sent.
    fn record(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        selector: &mut Selector,
        report: &Report,
    ) -> Result<(), Fault> {
        selector.save(&self.job, self.inputs_before)?;
        let appended = self.digests.append(&selector.matcher.take_new());
        appended.map_err(|error| self.job.cannot_write(&error))?;

        let count = selector.matcher.inputs();
        let previous_count = self.input_count.swap(count, Ordering::SeqCst);
        let has_just_passed_limit = previous_count <= MAX_DIGESTS && count > MAX_DIGESTS;
        if has_just_passed_limit {
            refuse_or_warn_too_long(&self.job, report)?;
        }

        selector.admit(records, &self.sink);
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
