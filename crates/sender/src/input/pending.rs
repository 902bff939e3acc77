//! The tasks that have not been passed to the publisher yet.

use super::list::Chunks;
use super::record::{Chunk, ListRecord};
use crossbeam_channel::{Receiver, TryRecvError};
use wq_base::Fault;
use wq_queue::publisher::Content;
use wq_queue::task::{Task, TaskOptions, Template, headers};

/// A task on its way to the broker.
#[derive(Debug)]
pub(crate) struct PendingTask {
    /// The task's position in the input, counted from 1.
    pub number: u64,
    pub task: Task,
    /// The terminator of the task's input line, which is needed if the task is written to the `--unsent` file.
    pub end: &'static [u8],
}

impl Content for PendingTask {
    fn task(&self) -> &Task {
        &self.task
    }
}

/// The part of the input that has not been passed to the publisher yet.
pub(crate) struct Pending {
    /// The channel from the thread that reads the input. `None` once the input has ended.
    chunks: Option<Chunks>,
    /// The records that were read but not yet sent, and the counts for all input read so far.
    received: Chunk,
    /// The input's size in bytes, if known.
    size: Option<u64>,
    is_pipe: bool,
    template: Template,
    generates_ids: bool,
    /// Whether each task's ID must contain the task's position in the list. `worker run` needs this, because it tells
    /// from a task's ID which input the task belongs to.
    keeps_numbers: bool,
    is_halted: bool,
    read_error: Option<Fault>,
}

impl Pending {
    pub(crate) fn single(body: Vec<u8>, options: &TaskOptions) -> Self {
        let mut pending = Self::empty(options);
        pending
            .received
            .records
            .push_back(ListRecord::new(1, body, b"\n"));
        pending
    }

    pub(crate) fn list(
        chunks: Chunks,
        size: Option<u64>,
        is_pipe: bool,
        options: &TaskOptions,
    ) -> Self {
        Self {
            chunks: Some(chunks),
            size,
            is_pipe,
            ..Self::empty(options)
        }
    }

    fn empty(options: &TaskOptions) -> Self {
        Self {
            chunks: None,
            received: Chunk::default(),
            size: None,
            is_pipe: false,
            template: Template::new(options),
            generates_ids: options.id.is_none(),
            keeps_numbers: options.batch.is_some(),
            is_halted: false,
            read_error: None,
        }
    }

    /// Returns the channel that delivers more input. Returns `None` while records are buffered, or
    /// after the input has ended.
    pub(crate) fn chunks(&self) -> Option<&Chunks> {
        if !self.received.records.is_empty() {
            return None;
        }
        self.chunks.as_ref()
    }

    /// Handles an item that was received from [`Pending::chunks`]. `None` means that the input has ended.
    pub(crate) fn accept(&mut self, item: Option<Result<Chunk, Fault>>) {
        match item {
            Some(Ok(chunk)) => self.received.absorb(chunk),
            Some(Err(fault)) => {
                self.read_error = Some(fault);
                self.chunks = None;
            }
            None => self.chunks = None,
        }
    }

    /// Takes the next chunk from the input thread if no record is buffered. Does not block.
    pub(crate) fn refill(&mut self) {
        while !self.is_halted {
            match self.chunks().map(Receiver::try_recv) {
                Some(Ok(item)) => self.accept(Some(item)),
                Some(Err(TryRecvError::Disconnected)) => self.accept(None),
                Some(Err(TryRecvError::Empty)) | None => break,
            }
        }
    }

    /// Whether a task is ready to be sent.
    pub(crate) fn has_task(&self) -> bool {
        !self.is_halted && !self.received.records.is_empty()
    }

    pub(crate) fn next_record(&mut self) -> Option<ListRecord> {
        self.received.records.pop_front()
    }

    pub(crate) fn next_task(&mut self) -> Option<PendingTask> {
        let ListRecord {
            number,
            body,
            end,
            same_output_as,
        } = self.next_record()?;

        if self.keeps_numbers {
            self.template.skip_to(number);
        }
        let mut task = self.template.task(body);
        task.properties = task.properties.with_correlation_id(number.to_string());
        if let Some(owner) = same_output_as {
            task.properties = task
                .properties
                .with_header(headers::SAME_OUTPUT_AS, owner.to_string());
        }

        Some(PendingTask { number, task, end })
    }

    /// Stops offering tasks for sending (`--halt`). The remaining input can still be copied to the `--unsent` file.
    pub(crate) fn halt(&mut self) {
        self.is_halted = true;
    }

    pub(crate) fn is_halted(&self) -> bool {
        self.is_halted
    }

    /// Whether the input is a pipe or a terminal, whose next task may come at any time.
    pub(crate) fn may_stall(&self) -> bool {
        self.chunks.is_some() && self.size.is_none()
    }

    pub(crate) fn is_pipe(&self) -> bool {
        self.is_pipe
    }

    /// Whether no task is left to send, because the input is used up or `--halt` has stopped the sending.
    pub(crate) fn is_finished(&self) -> bool {
        self.is_halted || self.chunks.is_none() && self.received.records.is_empty()
    }

    /// Fails if the input could not be read to its end.
    pub(crate) fn fail_on_read_error(&self) -> Result<(), Fault> {
        self.read_error.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.received.warnings)
    }

    /// Whether the input has been read to its end, although some records may still be buffered.
    pub(crate) fn is_read(&self) -> bool {
        self.chunks.is_none()
    }

    /// Returns the number of empty records that were skipped since the last call.
    pub(crate) fn take_empty(&mut self) -> u64 {
        std::mem::take(&mut self.received.empty)
    }

    /// Returns the batch ID, unless the user chose the task's ID.
    pub(crate) fn batch(&self) -> Option<String> {
        if !self.generates_ids {
            return None;
        }
        Some(self.template.batch())
    }

    /// Returns the batch ID for history records. Unlike `batch`, this returns an ID even if the
    /// user chose the task's ID.
    pub(crate) fn recorded_batch(&self) -> String {
        self.template.batch()
    }

    /// Returns the number of bytes read and the input's size, or `None` if the size is unknown.
    pub(crate) fn position(&self) -> Option<(u64, u64)> {
        self.size.map(|size| (self.received.bytes, size))
    }

    /// Returns the number of tasks to send, if they were counted in advance.
    pub(crate) fn total(&self) -> Option<u64> {
        self.received.total
    }

    /// Returns the number of lines that were read but are not in a task yet, because their `--group` is incomplete.
    pub(crate) fn held(&self) -> u32 {
        self.received.held
    }

    pub(crate) fn skipped(&self) -> u64 {
        self.received.skipped
    }

    pub(crate) fn too_large(&self) -> u64 {
        self.received.too_large
    }
}
