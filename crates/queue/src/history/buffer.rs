//! Buffers the history records that have not been sent to the broker yet, in bounded memory.

use super::record::{Attempt, Batch, Header, push_line};
use std::collections::VecDeque;
use wq_base::now_ms;

/// The size in bytes at which a message of history records counts as full. A full message holds about 1,500 records, so
/// each record costs the broker less than 1 µs.
const MESSAGE_BYTES: usize = 256 << 10;

/// The buffer's capacity in bytes. While the buffer is full, new records are dropped.
const MAX_BYTES: usize = 8 << 20;

/// The encoded records that will form one message. They describe the task attempts with the sequence numbers
/// `first..end`.
struct Chunk {
    first: u64,
    end: u64,
    lines: Vec<u8>,
}

pub struct Buffer {
    header: Header,
    chunks: Vec<Chunk>,
    bytes: usize,
    /// How many task attempts were recorded, including those that were dropped because the buffer was full.
    count: u64,
    /// Whether anything has changed since the buffer was last emptied. If so, a message must be sent even if it holds
    /// only a header.
    has_news: bool,
}

impl Buffer {
    /// Creates an empty buffer. Its first `take` returns a message with only `header` if there are no records yet, so
    /// that readers of the history learn of this process even if it is killed early.
    pub fn new(header: Header) -> Self {
        Self {
            header,
            chunks: Vec::new(),
            bytes: 0,
            count: 0,
            has_news: true,
        }
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Whether the buffer is full enough that it should be written early, so that no record has to be dropped.
    pub fn is_filling(&self) -> bool {
        self.bytes >= MAX_BYTES / 4
    }

    pub fn is_finished(&self) -> bool {
        self.header.last
    }

    pub fn push(&mut self, attempt: &Attempt<'_>) {
        if self.bytes < MAX_BYTES {
            self.open_chunk();
            if let Some(chunk) = self.chunks.last_mut() {
                let before = chunk.lines.len();
                push_line(&mut chunk.lines, attempt);
                chunk.end += 1;
                self.bytes += chunk.lines.len() - before;
            }
        }

        self.count += 1;
        self.has_news = true;
    }

    pub fn set_batch(&mut self, batch: Batch) {
        self.has_news |= self.header.batch.as_ref() != Some(&batch);
        self.header.batch = Some(batch);
    }

    pub fn finish(&mut self) {
        self.has_news |= !self.header.last;
        self.header.last = true;
    }

    /// Empties the buffer, and returns its messages in order.
    pub fn take(&mut self) -> VecDeque<Vec<u8>> {
        // A process that is still sending tasks writes a message even if nothing has changed, to show that it is alive.
        let is_sending = self.header.batch.is_some() && !self.header.last;
        let had_news = std::mem::take(&mut self.has_news);
        if !had_news && !is_sending {
            return VecDeque::new();
        }

        // Make sure that there is a last chunk. If the latest records were dropped because the buffer was full, this
        // adds an empty chunk, whose starting sequence number shows readers how many records are missing.
        self.open_chunk();
        self.bytes = 0;

        let chunks = std::mem::take(&mut self.chunks);
        let last_index = chunks.len() - 1;
        let messages = chunks.into_iter().enumerate().map(|(index, chunk)| {
            let header = Header {
                time_ms: now_ms(),
                first: chunk.first,
                last: self.header.last && index == last_index,
                ..self.header.clone()
            };

            let mut message = Vec::new();
            push_line(&mut message, &header);
            message.extend_from_slice(&chunk.lines);
            message
        });
        messages.collect()
    }

    /// Makes sure that the last chunk (the records that will form one message) can take the next record. Starts a new
    /// chunk if there is none, if the last chunk is full, or if records were dropped since its last record.
    fn open_chunk(&mut self) {
        let is_open = |chunk: &Chunk| chunk.end == self.count && chunk.lines.len() < MESSAGE_BYTES;
        if !self.chunks.last().is_some_and(is_open) {
            self.chunks.push(Chunk {
                first: self.count,
                end: self.count,
                lines: Vec::new(),
            });
        }
    }
}
