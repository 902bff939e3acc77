//! Runs the tasks of `--transfer`, whose files travel while other commands run.
//!
//! ```text
//! fetching (a thread) ─► fetched ─► running (a slot) ─► returning (a thread) ─► outcome
//! ```
//!
//! This module fetches the files of each attempt outside the slots, and `attempt` is what a slot does with them.

mod attempt;

pub(super) use attempt::attempt;

use crate::outbox::SlotMessage;
use crate::slot::Shared;
use crate::travelling::{Entry, must_stop};
use crate::{DeliveredTask, FetchEnd, FilesId, output_file};
use std::sync::Arc;
use wq_base::{Fault, Kind, lock, spawn};
use wq_files::output_file::Target;
use wq_files::transfer::{Client, Fetched, ListedInput, Load, MustStop, TransferError};

/// Starts the thread that agrees with the user's machine where the waiting tasks run.
pub(super) fn start_control(shared: &Arc<Shared>) -> Result<(), Fault> {
    let shared = Arc::clone(shared);
    spawn("files control", move || {
        let Some(client) = shared.command.transfer() else {
            return;
        };

        let give_up = |position| {
            let entries = lock(&shared.transfers.entries);
            if let Some((id, _)) = entries
                .iter()
                .rfind(|(_, entry)| entry.position == position)
            {
                shared.outbox.send(SlotMessage::GiveUp(*id));
            }
        };
        if let Err(TransferError::HostFull(reason)) = client.serve_control(give_up) {
            report_full_disk(&shared, reason);
        }
    })
}

/// Tells the user's machine of `load`, whose waiting tasks are given by their files.
pub(super) fn set_load(shared: &Shared, client: &Client, mut load: Load) {
    load.waiting = shared.transfers.positions(&load.waiting);
    client.set_load(load);
}

/// Starts fetching the files of `job`.
pub(super) fn fetch(shared: &Arc<Shared>, files: FilesId, job: DeliveredTask) {
    // No input has the position 0, so the user's machine refuses a task from outside the list.
    let batches = shared.output.batches();
    let position = batches
        .and_then(|batches| batches.position_in_any_list(&job.task))
        .unwrap_or(0);

    let target = target_of(shared, &job).ok().flatten();
    let output = target.map(|target| target.path().to_owned());

    let is_aborted = Arc::default();
    let must_stop = must_stop(&is_aborted);
    lock(&shared.transfers.entries).insert(
        files,
        Entry {
            position,
            output,
            is_answered: false,
            is_aborted,
            fetched: None,
        },
    );

    let for_thread = Arc::clone(shared);
    let started = spawn("fetch", move || {
        let input = ListedInput {
            position,
            body: &job.task.body,
        };
        let fetched = fetch_input(&for_thread, files, &job, input, &must_stop);
        store(&for_thread, files, fetched);
    });

    if let Err(fault) = started {
        store(
            shared,
            files,
            Err(TransferError::Shortage(fault.to_string())),
        );
    }
}

fn fetch_input(
    shared: &Shared,
    files: FilesId,
    job: &DeliveredTask,
    input: ListedInput<'_>,
    must_stop: &MustStop,
) -> Result<Fetched, TransferError> {
    let client = shared.command.transfer().ok_or(TransferError::Closed)?;

    let target = target_of(shared, job).map_err(TransferError::Impossible)?;

    // The user's machine still has the older version of a file that an earlier attempt is making.
    let makes_needed_file = |entry: &Entry| {
        let made = target.as_ref().zip(entry.output.as_deref());
        made.is_some_and(|(target, output)| target.concerns(output))
    };
    // A single slot starts its inputs in order, so they must get their room in order.
    let is_ordered = client.slots() <= 1;
    let is_in_the_way =
        |entry: &Entry| makes_needed_file(entry) || (is_ordered && !entry.is_answered);
    shared.transfers.await_turn(files, is_in_the_way, must_stop);

    let output = target.as_ref().map(Target::path);
    client.fetch(
        input,
        output,
        || shared.transfers.on_answer(files),
        must_stop,
    )
}

fn target_of<'a>(shared: &'a Shared, job: &'a DeliveredTask) -> Result<Option<Target<'a>>, String> {
    let settings = shared.command.output();
    settings
        .map(|settings| output_file::target_of(settings, &job.task))
        .transpose()
}

/// Keeps the result of a fetch for a slot, unless its task has gone meanwhile.
fn store(shared: &Shared, files: FilesId, fetched: Result<Fetched, TransferError>) {
    shared.transfers.on_answer(files);

    let end = match &fetched {
        Ok(Fetched::Run(_)) => FetchEnd::Arrived,
        Err(TransferError::Elsewhere) => FetchEnd::Elsewhere,
        Err(TransferError::HostFull(reason)) => return report_full_disk(shared, reason.clone()),
        Ok(_) | Err(_) => FetchEnd::Decided,
    };

    if let Some(entry) = lock(&shared.transfers.entries).get_mut(&files) {
        entry.fetched = Some(fetched);
        shared.outbox.send(SlotMessage::Fetched(files, end));
    }
}

fn report_full_disk(shared: &Shared, reason: String) {
    shared
        .outbox
        .send(SlotMessage::HostFull(Fault::new(Kind::InputOutput, reason)));
}
