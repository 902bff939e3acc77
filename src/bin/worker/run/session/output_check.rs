//! Judges the `--output` files of a list before its inputs are sent, by the rules that the slots apply again. An input whose
//! output is up to date or outdated needs no task.

use crate::run::line::job_args::JobArgs;
use std::collections::{HashMap, HashSet, VecDeque};
use std::path::{Path, PathBuf};
use std::{iter, mem};
use wq_base::number_map::NumberMap;
use wq_base::output::Report;
use wq_base::{Fault, concurrently};
use wq_files::output_file::{ExtraFiles, OutputSettings, Skip, Target, Warning, is_extra_file};
use wq_job::outputs::Outputs;
use wq_job::record::work::Work;
use wq_sender::{Filtered, ListRecord, Lookahead};

/// How many threads judge a long list.
const THREADS: usize = 4;

/// Fewer inputs are not worth a further thread.
const MIN_SHARED: usize = 256;

/// The longest chain of symbolic links that Linux follows.
const MAX_LINKS: usize = 40;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Judge {
    /// Only the slots judge the outputs.
    Nobody,
    Run,
    DryRun,
}

pub struct OutputCheck {
    settings: OutputSettings,
    judge: Judge,
    pub outputs: Outputs,
    /// Why each input that needs no task does not run, by position.
    skips: NumberMap<Option<Skip>>,
    /// The canonical names of the files that the sent inputs may change.
    changing: HashSet<PathBuf>,
    is_holding: bool,
    /// How often each kind of warning has applied.
    warnings: HashMap<&'static str, u64>,
}

impl OutputCheck {
    /// Returns the check for a run, if its line has `--output`.
    pub fn of_run(work: &Work, args: &JobArgs) -> Option<Self> {
        let settings = args.worker.command.output_settings()?;

        // Under `--workdir`, the outputs need not be here. `--halt` must count successes in the order of the list.
        let leaves_it_to_slots =
            settings.is_forced || work.workdir().is_some() || args.run.halts_on_success();
        let judge = if leaves_it_to_slots {
            Judge::Nobody
        } else {
            Judge::Run
        };
        Some(Self::new(
            settings,
            judge,
            work.workdir().unwrap_or(Path::new(".")),
        ))
    }

    /// Like [`Self::of_run`], but the check changes no file. The outputs must be in the working directory, if anywhere.
    pub fn of_dry_run(args: &JobArgs, can_see_outputs: bool) -> Option<Self> {
        let judge = if can_see_outputs {
            Judge::DryRun
        } else {
            Judge::Nobody
        };
        Some(Self::new(
            args.worker.command.output_settings()?,
            judge,
            Path::new("."),
        ))
    }

    fn new(settings: OutputSettings, judge: Judge, workdir: &Path) -> Self {
        Self {
            outputs: Outputs::new(settings.clone(), workdir),
            settings,
            judge,
            skips: NumberMap::default(),
            changing: HashSet::new(),
            is_holding: false,
            warnings: HashMap::new(),
        }
    }

    pub fn may_skip_inputs(&self) -> bool {
        self.judge != Judge::Nobody
    }

    /// Claims and judges the outputs of `records`. Once an output may replace a later input, all records must be held until
    /// the lookahead is over, so that their outputs are claimed together.
    pub fn check(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        lookahead: Lookahead,
        report: &Report,
    ) -> Result<Filtered, Fault> {
        let may_hold = lookahead == Lookahead::Allowed;
        if may_hold && self.is_holding {
            return Ok(Filtered::Held);
        }

        let skips = self.judge_all(records.make_contiguous(), THREADS);
        let mut to_run = records
            .iter()
            .zip(&skips)
            .filter(|(_, skip)| skip.is_none());
        self.is_holding =
            may_hold && to_run.any(|(record, _)| self.outputs.may_replace_later_input(record));
        if self.is_holding {
            return Ok(Filtered::Held);
        }

        self.outputs.claim(records)?;
        for (record, skip) in records.iter().zip(skips) {
            // A slot fails an input whose output belongs to another input.
            let has_rival = record
                .same_output_as
                .is_some_and(|owner| owner.get() != record.number);
            match skip {
                Some(skip) if !has_rival && !self.reads_changing_file(record) => {
                    self.settle(record, skip, report);
                }
                _ => self.note_sent(record),
            }
        }
        Ok(Filtered::Passed)
    }

    /// Returns why the input at `position` needs no task, or `None` if it needs one.
    pub fn skip(&self, position: u64) -> Option<Skip> {
        self.skips.get(position)
    }

    /// Removes the inputs that need no task from `records`, and returns them.
    pub fn take_skipped(&mut self, records: &mut VecDeque<ListRecord>) -> Vec<(ListRecord, Skip)> {
        let mut skipped = Vec::new();
        for record in mem::take(records) {
            match self.skips.set(record.number, None) {
                Some(skip) => skipped.push((record, skip)),
                None => records.push_back(record),
            }
        }
        skipped
    }

    /// Judges `records` on up to this many `threads`. Most of the time goes into system calls, which may wait for a disk.
    fn judge_all(&self, records: &[ListRecord], threads: usize) -> Vec<Option<Skip>> {
        if threads < 2 || records.len() < MIN_SHARED || self.judge == Judge::Nobody {
            return records
                .iter()
                .map(|record| self.judge_one(record))
                .collect();
        }

        let (first, second) = records.split_at(records.len() / 2);
        let (first, second) = concurrently(
            || self.judge_all(first, threads / 2),
            || self.judge_all(second, threads / 2),
        );
        [first, second].concat()
    }

    fn judge_one(&self, record: &ListRecord) -> Option<Skip> {
        match self.judge {
            Judge::Nobody => None,
            Judge::DryRun => self.target(record)?.skip(),
            Judge::Run => {
                let target = self.target(record)?;
                target.skip().filter(|_| !target.has_leftovers())
            }
        }
    }

    fn settle(&mut self, record: &ListRecord, skip: Skip, report: &Report) {
        self.skips.set(record.number, Some(skip));
        if self.judge == Judge::DryRun || skip == Skip::UpToDate {
            return;
        }

        if let Some(warning) = self.target(record).and_then(|target| target.on_skip(skip)) {
            self.print(&warning, report);
        }
    }

    fn print(&mut self, warning: &Warning, report: &Report) {
        let count = self.warnings.entry(warning.into()).or_default();
        *count += 1;
        warning.print(*count, report);
    }

    /// Notes the files that the command of `record` may change: its output, and any input file that another row may name.
    fn note_sent(&mut self, record: &ListRecord) {
        if self.judge != Judge::Run {
            return;
        }
        let Ok(target) = Target::new(&self.settings, &record.body) else {
            return;
        };

        let has_columns = self.settings.template().has_columns();
        let shared = target
            .names()
            .iter()
            .filter(|name| has_columns && name.is_file());
        for file in shared.map(PathBuf::as_path).chain([target.path()]) {
            self.changing.extend(self.outputs.canonical_name(file));
        }
    }

    /// Whether `record` names a file that an input which is sent may change, a file inside such a directory, or perhaps one
    /// of its extra files. Then only the slot can judge.
    fn reads_changing_file(&mut self, record: &ListRecord) -> bool {
        if self.changing.is_empty() {
            return false;
        }
        let Ok(target) = Target::new(&self.settings, &record.body) else {
            return false;
        };

        let keeps_extras = self.settings.extra_files == Some(ExtraFiles::Keep);
        let is_changing = |name: PathBuf| name.ancestors().any(|path| self.changing.contains(path));
        let mut files = target
            .names()
            .iter()
            .flat_map(|name| with_linked_files(name));
        files.any(|file| {
            self.outputs.canonical_name(&file).is_some_and(is_changing)
                || (keeps_extras && is_extra_file(&file))
        })
    }

    fn target<'a>(&'a self, record: &'a ListRecord) -> Option<Target<'a>> {
        Target::new(&self.settings, &record.body).ok()
    }
}

/// Returns `name`, and each name that it leads to as a symbolic link. The last of them need not exist.
fn with_linked_files(name: &Path) -> impl Iterator<Item = PathBuf> {
    let follow = |link: &PathBuf| Some(link.with_file_name(link.read_link().ok()?));
    iter::successors(Some(name.to_owned()), follow).take(MAX_LINKS)
}
