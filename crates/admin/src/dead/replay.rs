//! `worker dead replay`: sends dead letters to the work queue again.

use super::letter::{Copies, Letter, Selection, emit};
use super::letters::{Letters, Purpose};
use super::other_queues::warn_of_left;
use super::room::Admission;
use super::room_watch::RoomWatch;
use super::session::Session;
use crate::config::Config;
use crossbeam_channel::Receiver;
use serde_json::json;
use std::convert::Infallible;
use std::time::{Duration, Instant, SystemTime};
use wq_amqp::AckToken;
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind, counted, is_interrupted, quoted};
use wq_queue::publisher::core::{
    Core, DeclaredBy, Input, Message, Notice, PublishOutcome, Scope, Sent, Size,
};
use wq_queue::publisher::{
    Client, ConfirmHandler, ConnectionEvent, Content, Driver, MessageSource, WINDOW_BYTES,
    core as publishing,
};
use wq_queue::queues::{Destination, QueueType, Thoroughness, WorkQueue};
use wq_queue::task::{Task, headers};

/// How long `worker dead replay` waits for the broker to confirm a task, or to become reachable, before it gives up.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of replayed tasks that may be unconfirmed at once. After a crash, this many
/// tasks may be in both the work queue and the dead-letter queue.
const WINDOW: usize = 1000;

/// What a replay has achieved.
#[derive(Clone, Copy)]
enum Progress<'a> {
    /// The work queue has confirmed these tasks.
    Confirmed(&'a [Replayed]),
    /// The replay has ended. The dead-letter queue had `total` letters.
    Ended { total: u32, counts: &'a Counts },
}

/// Like [`replay_letters`], but prints each task and the totals.
pub(crate) fn replay(
    config: &Config,
    selection: &Selection,
    report: &mut Report,
) -> Result<(), Fault> {
    let diagnostics = report.for_thread(Verbosity::Verbose);
    send(
        config,
        selection,
        &diagnostics,
        &mut |progress| match progress {
            Progress::Confirmed(tasks) => print_tasks(tasks, report),
            Progress::Ended { total, counts } => {
                report.note(&describe_totals(total, counts, config));
            }
        },
    )
}

/// Sends the selected dead letters to the work queue again, with their attempt counts reset.
/// Duplicates of a dead letter are sent only once.
///
/// A letter is acknowledged only after the work queue has confirmed its task.
pub fn replay_letters(
    config: &Config,
    selection: &Selection,
    report: &Report,
) -> Result<(), Fault> {
    send(config, selection, report, &mut |_| {}).map_err(|fault| config.blame_signal(fault))
}

fn print_tasks(tasks: &[Replayed], report: &mut Report) {
    for Replayed { task, attempts, .. } in tasks {
        emit(
            report,
            "Replayed",
            task,
            json!({ "id": task.id(), "attempts": attempts }),
        );
    }
    report.flush();
}

/// Says how many dead letters were sent again, and how many were removed as duplicates.
fn describe_totals(total: u32, counts: &Counts, config: &Config) -> String {
    if total == 0 {
        return format!("queue `{}` is empty", config.dead_letters);
    }

    let total = counted(total.into(), "dead letter");
    let text = format!(
        "{} of {total} sent to queue `{}` again",
        counts.confirmed, config.queue.name
    );
    match counts.duplicates {
        0 => text,
        duplicates => format!("{text}; {duplicates} removed as duplicates of those tasks"),
    }
}

fn send(
    config: &Config,
    selection: &Selection,
    report: &Report,
    on_progress: &mut dyn FnMut(Progress<'_>),
) -> Result<(), Fault> {
    let session = Session::open(config, &config.dead_letters, report)?;
    let letters = session.letters(selection, Purpose::Replay, report)?;
    if letters.total() == 0 {
        on_progress(Progress::Ended {
            total: 0,
            counts: &Counts::default(),
        });
        return letters.finish(report);
    }

    let mut replay = Replay::new(
        config,
        letters,
        session.watch_room(report),
        report,
        on_progress,
    );

    // The publisher pulls the dead letters from `replay`, which acknowledges each once its task is confirmed.
    let mut core = Core::new(publisher_config(config.queue.clone()), Instant::now());
    core.prepare(&Destination::Work);
    let (mut core, publish_result) =
        Driver::new(session.connector().clone(), core, &mut replay).run();

    // A task that was sent but not confirmed may have reached the work queue, although its dead letter remains.
    let unfinished = core.take_unfinished().into_iter();
    let unconfirmed = unfinished.filter(|(_, _, sent)| *sent == Sent::Perhaps);
    replay.finish(selection, publish_result, unconfirmed.count() as u64)
}

/// Builds the error for a `task` that can never fit into the work queue, with a way to run it.
fn too_large(task: &Task, config: &Config) -> Fault {
    let (way, line) = if task.id().is_empty() {
        // Only an ID selects a single letter.
        let work = &config.queue.name;
        let line = work.dead_letter_hint(&config.dead_letters, "dead list --bodies");
        ("pass its body from this list to your command", line)
    } else {
        let source = config.dead_letters.as_option("--dead-letter-queue");
        let id = quoted(task.id().as_bytes());
        let line = format!("worker dead replay -q <OTHER> {source} --id={id}");
        ("move it to another queue, and start a worker there", line)
    };

    let text = format!(
        "tasks that are larger than the queue's `x-max-length-bytes` stay dead letters; to run such a task, {way}:"
    );
    Fault::new(Kind::NotAccepted, text).with_commands(vec![line])
}

fn publisher_config(work: WorkQueue) -> publishing::Config {
    publishing::Config {
        work,
        declared_by: DeclaredBy::Publisher(Thoroughness::Quick),
        // The publisher uses this type only for dead-letter queues. Any value will do, because a replay publishes only
        // to the work queue.
        queue_type: QueueType::Classic,
        window: Size {
            messages: WINDOW,
            bytes: WINDOW_BYTES,
        },
        confirm_timeout: Some(CONFIRM_TIMEOUT),
        retry_for: Some(CONFIRM_TIMEOUT),
        keep_channel: Duration::ZERO,
    }
}

/// A task that is being sent to the work queue again, with the token of the dead letter that it came from.
struct Replayed {
    task: Task,
    letter: AckToken,
    /// The number of attempts that the task had made before it became a dead letter.
    attempts: u64,
}

impl Content for Replayed {
    fn task(&self) -> &Task {
        &self.task
    }
}

#[derive(Default)]
struct Counts {
    published: u64,
    confirmed: u64,
    duplicates: u64,
}

/// The state of `worker dead replay`. It passes dead letters to the publisher as tasks, and
/// acknowledges each dead letter once its task is confirmed.
struct Replay<'a> {
    config: &'a Config,
    report: &'a Report,
    on_progress: &'a mut dyn FnMut(Progress<'_>),
    letters: Letters<'a>,
    /// The dead letters that are fetched but not yet sent. `None` once no more are to be sent.
    unsent: Option<std::vec::IntoIter<Letter>>,
    copies: Copies,
    /// The confirmed tasks whose dead letters are yet to be acknowledged.
    confirmed: Vec<Replayed>,
    /// The duplicate dead letters that are yet to be acknowledged.
    duplicates: Vec<AckToken>,
    counts: Counts,
    /// The room in a bounded work queue.
    watch: Option<RoomWatch<'a>>,
    /// The task that waits for room.
    held: Option<Replayed>,
    has_waited: bool,
    /// The first error that kept a dead letter from being replayed.
    fault: Option<Fault>,
}

impl<'a> Replay<'a> {
    fn new(
        config: &'a Config,
        letters: Letters<'a>,
        watch: Option<RoomWatch<'a>>,
        report: &'a Report,
        on_progress: &'a mut dyn FnMut(Progress<'_>),
    ) -> Self {
        // Start with an empty batch, so that the first `tick` fetches dead letters.
        let empty_batch = Vec::new().into_iter();
        Self {
            config,
            report,
            on_progress,
            letters,
            unsent: Some(empty_batch),
            copies: Copies::default(),
            confirmed: Vec::new(),
            duplicates: Vec::new(),
            counts: Counts::default(),
            watch,
            held: None,
            has_waited: false,
            fault: None,
        }
    }

    /// Stops sending dead letters because of `fault`. The broker's confirms for the tasks already sent are still
    /// awaited, so that their dead letters can be removed and no task ends up in both queues.
    fn stop(&mut self, fault: Fault) {
        self.unsent = None;
        self.held = None;
        self.fault.get_or_insert(fault);
    }

    /// Takes the next fetched dead letter that is not a duplicate of an earlier letter.
    fn next_to_send(&mut self) -> Option<Letter> {
        for letter in self.unsent.as_mut()? {
            let recorded = self.copies.record(&letter.task);
            if !recorded.is_repeat {
                return Some(letter);
            }

            // A duplicate can be removed without being sent. The task cannot be lost, because the earlier letter stays
            // in the queue until the broker has confirmed its replay.
            self.counts.duplicates += 1;
            self.duplicates.push(letter.token);
        }
        None
    }

    /// Passes `payload` to the publisher `core` if it fits into the work queue.
    fn send_or_hold(&mut self, payload: Replayed, core: &mut Core<Replayed>, now: Instant) {
        let room = self.watch.as_mut().map(|watch| &mut watch.room);
        match room.map_or(Admission::Now, |room| room.admit(&payload.task)) {
            Admission::Now => {
                self.counts.published += 1;
                let message = Message {
                    number: self.counts.published,
                    to: Destination::Work,
                    payload,
                };
                core.handle(Input::Message(message), now);
            }
            Admission::Later => self.held = Some(payload),
            Admission::Never => {
                let config = self.config;
                self.fault
                    .get_or_insert_with(|| too_large(&payload.task, config));
            }
        }
    }

    /// Sends the held task if it fits now. All earlier tasks must be confirmed.
    fn look_for_room(&mut self, core: &mut Core<Replayed>) -> Result<(), Fault> {
        if !std::mem::replace(&mut self.has_waited, true) {
            // The bar counts the fetched letters, which say nothing about the time of this wait.
            self.letters.remove_bar();
            self.report.note(&format!(
                "queue `{}` has a length limit; waiting for workers to make room",
                self.config.queue.name
            ));
        }

        if let (Some(watch), Some(held)) = (&mut self.watch, &self.held) {
            watch.update(&held.task)?;
        }
        if let Some(payload) = self.held.take() {
            self.send_or_hold(payload, core, Instant::now());
        }
        Ok(())
    }

    fn acknowledge_finished(&mut self) -> Result<(), Fault> {
        let confirmed = std::mem::take(&mut self.confirmed);
        let mut tokens = std::mem::take(&mut self.duplicates);
        tokens.extend(confirmed.iter().map(|replayed| replayed.letter));
        if tokens.is_empty() {
            return Ok(());
        }

        let acknowledged = self.letters.acknowledge(tokens);
        self.letters
            .with_bar_hidden(|| (self.on_progress)(Progress::Confirmed(&confirmed)));
        acknowledged
    }

    fn warn(&self, text: &str) {
        self.letters.with_bar_hidden(|| self.report.warn(text));
    }

    /// Acknowledges the replayed dead letters, and requeues the others.
    /// `unconfirmed` is the number of tasks that were sent but not confirmed.
    fn finish(
        mut self,
        selection: &Selection,
        publish_result: Result<(), Fault>,
        unconfirmed: u64,
    ) -> Result<(), Fault> {
        let settle_result = self
            .acknowledge_finished()
            .and_then(|()| self.letters.requeue());

        (self.on_progress)(Progress::Ended {
            total: self.letters.total(),
            counts: &self.counts,
        });
        warn_of_left(self.letters.left(), selection, self.config, self.report);

        // If settling failed, even the letters of confirmed tasks may still be in the dead-letter queue.
        let in_both_queues = if settle_result.is_err() {
            self.counts.confirmed + unconfirmed
        } else {
            unconfirmed
        };
        if in_both_queues > 0 {
            let tasks = counted(in_both_queues, "task");
            self.warn(&format!("up to {tasks} may be in both the work queue and the dead-letter queue, and would run \
                twice after another replay"));
        }

        if let Some(fault) = self.fault.take() {
            return Err(fault);
        }
        publish_result?;
        settle_result?;
        self.letters.finish(self.report)
    }
}

impl Client for Replay<'_> {}

impl MessageSource for Replay<'_> {
    type Payload = Replayed;
    type Item = Infallible;

    fn inbox(&self) -> Option<&Receiver<Infallible>> {
        None
    }

    fn accept(&mut self, _: Option<Infallible>, _: &mut Core<Replayed>, _: Instant) {}

    /// Passes the task of the next fetched dead letter to the publisher `core`, if the publisher has room for it.
    fn feed(&mut self, core: &mut Core<Replayed>, now: Instant) {
        let has_unsent = self.unsent.as_ref().is_some_and(|unsent| unsent.len() > 0);
        if !has_unsent || self.held.is_some() || !core.has_room(&Destination::Work, now) {
            return;
        }
        let Some(Letter { task, token }) = self.next_to_send() else {
            return;
        };

        let payload = Replayed {
            task: headers::replayed(&task, SystemTime::now()),
            letter: token,
            attempts: headers::count(&task, headers::ATTEMPTS),
        };
        self.send_or_hold(payload, core, now);
    }

    /// Acknowledges the replayed dead letters, looks for room and fetches the next batch. This is not done in
    /// `feed`, which must not block.
    fn tick(&mut self, core: &mut Core<Replayed>, now: Instant) -> Result<Option<Instant>, Fault> {
        self.acknowledge_finished()?;
        match &self.unsent {
            Some(_) if is_interrupted(self.config.interrupt()) => self.stop(Fault::interrupted()),
            Some(_) if self.held.is_some() && !core.is_idle() => return Ok(None),
            Some(_) if self.held.is_some() => {
                if let Err(fault) = self.look_for_room(core) {
                    self.stop(fault);
                }
            }
            Some(unsent) if unsent.len() == 0 => match self.letters.next_batch() {
                Ok(batch) => self.unsent = batch.map(Vec::into_iter),
                Err(fault) => self.stop(fault),
            },
            // No confirm will end the wait if `feed` has skipped its task.
            Some(_) if core.has_room(&Destination::Work, now) => {}
            _ => return Ok(None),
        }
        Ok(Some(now))
    }

    fn is_done(&self, core: &mut Core<Replayed>) -> bool {
        self.unsent.is_none() && core.is_idle() && !core.is_declaring()
    }
}

impl ConfirmHandler<Replayed> for Replay<'_> {
    fn on_outcome(&mut self, outcome: PublishOutcome<Replayed>) -> Result<(), Fault> {
        match outcome {
            PublishOutcome::Confirmed { payload, .. } => {
                self.counts.confirmed += 1;
                self.confirmed.push(payload);
            }
            // One letter that the broker refuses must not hold back the others.
            PublishOutcome::Refused {
                fault,
                scope: Scope::Message,
                ..
            } => {
                self.fault.get_or_insert(fault);
            }
            PublishOutcome::Refused { fault, .. } => self.stop(fault),
            PublishOutcome::Withdrawn { .. } => {}
        }
        Ok(())
    }

    fn on_notice(&mut self, notice: Notice) {
        self.warn(&match notice {
            Notice::Lost { fault, .. } => format!("{fault}; reconnecting"),
            Notice::Refused { queue, refusal, .. } => {
                let why = publishing::describe(&refusal, &queue, self.config.queue.declare);
                format!("{why}; retrying")
            }
            Notice::Blocked(why) => {
                format!("the broker accepts no messages for now ({why}); waiting")
            }
            Notice::MayDrop(text) => text,
            Notice::Unblocked => return,
        });
    }

    fn on_connection(&mut self, event: ConnectionEvent<'_>) {
        if let ConnectionEvent::Retrying(fault) = event {
            self.warn(&format!("{fault}; retrying"));
        }
    }

    fn on_give_up(&mut self, fault: Fault, _: &mut Core<Replayed>) -> Result<(), Fault> {
        if fault.kind != Kind::NotAccepted {
            return Err(fault);
        }
        let text = "the broker has not confirmed the tasks in time; they stay dead letters";
        Err(Fault::new(Kind::NotAccepted, text))
    }
}
