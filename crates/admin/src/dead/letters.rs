//! Selects and counts the dead letters that one command works on, and shows the command's progress.

use super::cursor::Cursor;
use super::letter::{Letter, Selection, failed_since};
use super::other_queues::{Left, other_queue};
use std::collections::{BTreeMap, HashSet};
use std::time::SystemTime;
use wq_amqp::{AckToken, Properties};
use wq_base::output::Report;
use wq_base::output::progress::SendBar;
use wq_base::{Fault, Kind, WhenInterrupted, counted, is_interrupted};
use wq_queue::queues::QueueName;
use wq_queue::task::headers;

/// Whether a command only reads the dead letters that it selects, or removes them from their queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    /// Like `Read`, but the queue may be somebody's work queue, so its messages are never replaced by copies.
    Identify,
    Remove,
    /// Like `Remove`, but a letter of another work queue stays, unless it is selected by an ID that no letter of this
    /// work queue has. An exchange gives all its queues the same ID.
    Replay,
}

/// Which dead letters a command applies to, and what it does with them.
pub(super) struct Scope<'a> {
    pub queue: &'a QueueName,
    pub work: &'a QueueName,
    pub selection: &'a Selection,
    pub purpose: Purpose,
    /// If set, dead letters that failed after this time are not selected. It is set to the command's start time if the
    /// command removes letters and had to wait for another reader, so that failures during that wait are not removed.
    pub failed_before: Option<SystemTime>,
}

impl Scope<'_> {
    /// Whether `letter` failed too late to be selected.
    fn is_too_new(&self, letter: &Letter) -> bool {
        self.failed_before
            .is_some_and(|began| failed_since(&letter.task, began))
    }

    /// Returns the other work queue from which a replay would take `letter`, if any.
    fn taken_from(&self, letter: &Letter) -> Option<String> {
        if self.purpose != Purpose::Replay {
            return None;
        }
        other_queue(&letter.task, self.work, self.queue)
    }

    fn selects_by_id(&self) -> bool {
        !self.selection.ids.is_empty()
    }

    /// Whether `letter` can be judged only once the IDs of the work queue's own letters are known.
    fn postpones(&self, letter: &Letter) -> bool {
        self.selects_by_id()
            && self.selection.matches(&letter.task)
            && self.taken_from(letter).is_some()
    }

    /// Whether `letter` came from another work queue. Several work queues may share one dead-letter queue.
    fn is_foreign(&self, letter: &Letter) -> bool {
        let origin = letter.task.properties.header(headers::QUEUE);
        let origin = origin.or_else(|| other_queue(&letter.task, self.work, self.queue));
        origin.is_some_and(|origin| origin != self.work.as_str())
    }
}

/// The numbers of dead letters that have been read so far.
#[derive(Default)]
struct Tally {
    read: u32,
    selected: u32,
    /// The number of dead letters that match the selection, but are kept because they failed after the command began.
    too_new: u32,
    /// The number of selected dead letters that came from a different work queue, which shares this dead-letter queue.
    foreign: u32,
    /// The dead letters that match the selection, but are left for their own work queues.
    left: BTreeMap<String, Left>,
    /// The selected IDs that letters of this work queue have.
    own_ids: HashSet<String>,
}

impl Tally {
    /// Counts `letter`, and returns whether `scope` selects it.
    fn record(&mut self, letter: &Letter, scope: &Scope<'_>) -> bool {
        self.read += 1;
        if !scope.selection.matches(&letter.task) {
            return false;
        }
        if self.leaves_for_other_queue(letter, scope) {
            return false;
        }
        if scope.is_too_new(letter) {
            self.too_new += 1;
            return false;
        }

        self.selected += 1;
        if scope.is_foreign(letter) {
            self.foreign += 1;
        }
        true
    }

    /// Returns whether the matching `letter` stays for another work queue, and counts it if so.
    fn leaves_for_other_queue(&mut self, letter: &Letter, scope: &Scope<'_>) -> bool {
        let selected_id = scope.selects_by_id().then(|| letter.task.id().to_owned());
        let Some(queue) = scope.taken_from(letter) else {
            self.own_ids.extend(selected_id);
            return false;
        };

        let is_deliberate_move = selected_id
            .as_ref()
            .is_some_and(|id| !self.own_ids.contains(id));
        if is_deliberate_move {
            return false;
        }

        let left = self.left.entry(queue).or_default();
        left.count += 1;
        left.ids.extend(selected_id);
        true
    }
}

/// Reads and filters the dead letters that were in the queue when this command began to read it.
pub(super) struct Letters<'a> {
    scope: Scope<'a>,
    /// The reader of the dead-letter queue. `None` if that queue is empty.
    cursor: Option<Cursor<'a>>,
    interrupt: &'a WhenInterrupted,
    bar: SendBar,
    tally: Tally,
    /// The letters that are judged after all others.
    postponed: Vec<Letter>,
}

impl<'a> Letters<'a> {
    pub(super) fn new(
        scope: Scope<'a>,
        cursor: Option<Cursor<'a>>,
        interrupt: &'a WhenInterrupted,
        report: &Report,
    ) -> Self {
        Self {
            scope,
            cursor,
            interrupt,
            bar: SendBar::new(report.is_quiet()),
            tally: Tally::default(),
            postponed: Vec::new(),
        }
    }

    /// Returns the number of letters in the queue, whether or not they are selected.
    pub(super) fn total(&self) -> u32 {
        self.cursor.as_ref().map_or(0, Cursor::total)
    }

    /// Returns how many letters [`Self::next_batch`] has returned so far.
    pub(super) fn selected(&self) -> u32 {
        self.tally.selected
    }

    /// Returns the letters that were left for each other work queue.
    pub(super) fn left(&self) -> &BTreeMap<String, Left> {
        &self.tally.left
    }

    /// Returns the properties of the next letter, whether or not it is selected.
    pub(super) fn peek(&self) -> Option<&Properties> {
        self.cursor.as_ref()?.peek()
    }

    /// Fetches the next batch of dead letters and returns those that are selected, possibly none.
    /// Returns `None` after the last batch.
    pub(super) fn next_batch(&mut self) -> Result<Option<Vec<Letter>>, Fault> {
        if is_interrupted(self.interrupt) {
            return Err(Fault::interrupted());
        }
        let Some(cursor) = &mut self.cursor else {
            return Ok(None);
        };

        let total = cursor.total().into();
        let batch = cursor.next_batch(|read| self.bar.count(read.into(), total, "dead letters"))?;
        if batch.is_empty() {
            return Ok(self.select_postponed());
        }

        let mut selected = Vec::new();
        let mut to_requeue = Vec::new();
        for delivery in batch {
            let letter = Letter::new(delivery, self.scope.work);
            if self.scope.postpones(&letter) {
                self.postponed.push(letter);
                continue;
            }

            let is_selected = self.tally.record(&letter, &self.scope);
            let is_removed =
                is_selected && matches!(self.scope.purpose, Purpose::Remove | Purpose::Replay);
            if !is_removed {
                to_requeue.push(letter.token);
            }
            if is_selected {
                selected.push(letter);
            }
        }

        // These letters are requeued in bulk at the end, so save the memory for tracking each delivery.
        cursor.forget_deliveries(&to_requeue);
        Ok(Some(selected))
    }

    /// Returns the postponed letters that are selected, as a last batch.
    fn select_postponed(&mut self) -> Option<Vec<Letter>> {
        let mut letters = std::mem::take(&mut self.postponed);
        letters.retain(|letter| self.tally.record(letter, &self.scope));
        (!letters.is_empty()).then_some(letters)
    }

    /// Acknowledges the dead letters with these `tokens`, which removes them from their queue.
    pub(super) fn acknowledge(&mut self, tokens: Vec<AckToken>) -> Result<(), Fault> {
        self.cursor
            .as_mut()
            .map_or(Ok(()), |cursor| cursor.acknowledge(tokens))
    }

    /// Hides the progress bar while `print` writes to the terminal.
    pub(super) fn with_bar_hidden<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    pub(super) fn remove_bar(&mut self) {
        self.bar.clear();
    }

    /// Requeues all dead letters that were not acknowledged, which lets other commands read the queue.
    pub(super) fn requeue(&mut self) -> Result<(), Fault> {
        let closed = self.cursor.as_mut().map_or(Ok(()), Cursor::close);
        self.bar.clear();
        closed
    }

    /// Requeues all dead letters that were not acknowledged, and prints any warnings. Call this after the last batch.
    ///
    /// # Errors
    /// [`Kind::NotAccepted`] if some letters could not be read, and [`Kind::Other`] if the selection
    /// has criteria that no letter met.
    pub(super) fn finish(mut self, report: &Report) -> Result<(), Fault> {
        self.requeue()?;

        let queue = self.scope.queue;
        if self.tally.too_new > 0 {
            let letters = counted(self.tally.too_new.into(), "dead letter");
            report.warn_always(&format!(
                "kept {letters} that failed after this command had started, while it waited for another client to \
                 finish reading"
            ));
        }
        if self.tally.foreign > 0 {
            let letters = counted(self.tally.foreign.into(), "dead letter");
            report.warn(&format!(
                "this includes {letters} from work queues other than `{}`",
                self.scope.work
            ));
        }

        if self.tally.read < self.total() {
            let text = format!(
                "only {} of {} could be read; another client has taken the others \
                 from queue `{queue}`",
                self.tally.read,
                counted(self.total().into(), "dead letter")
            );
            return Err(Fault::new(Kind::NotAccepted, text));
        }

        let matching_letters = self.tally.selected + self.tally.too_new;
        match self.scope.selection.describe() {
            Some(criteria) if matching_letters == 0 && self.tally.left.is_empty() => {
                let text = format!("no dead letter in queue `{queue}` has {criteria}");
                Err(Fault::new(Kind::Other, text))
            }
            _ => Ok(()),
        }
    }
}

impl Drop for Letters<'_> {
    fn drop(&mut self) {
        self.bar.clear();
    }
}
