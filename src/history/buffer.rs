//! The records that wait to be written, in bounded memory.

use super::record::{Attempt, Batch, Header, now_ms, push_line};
use std::collections::VecDeque;

/// The size at which a message is full. It then holds about 1,500 records, which cost the broker under 1 µs each.
const MESSAGE_BYTES: usize = 256 << 10;

/// The buffer's capacity in bytes. While the buffer is full, new records are dropped.
const MAX_BYTES: usize = 8 << 20;

/// The attempts of one message, which have the numbers `first..end`.
struct Chunk {
    first: u64,
    end: u64,
    lines: Vec<u8>,
}

pub struct Buffer {
    header: Header,
    chunks: Vec<Chunk>,
    bytes: usize,
    /// How many attempts were recorded, including the dropped ones.
    count: u64,
    /// Whether a message is due even without attempts.
    has_news: bool,
}

impl Buffer {
    /// Creates a buffer whose first message is due at once, so that readers know of a writer that is killed early.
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
        // A sender writes a message even while its input pauses, to show that it is alive.
        let is_sending = self.header.batch.is_some() && !self.header.last;
        if !std::mem::take(&mut self.has_news) && !is_sending {
            return VecDeque::new();
        }
        // If records were dropped, this adds an empty message, whose `first` tells readers how many are missing.
        self.open_chunk();
        self.bytes = 0;
        let chunks = std::mem::take(&mut self.chunks);
        let last = chunks.len() - 1;
        let messages = chunks.into_iter().enumerate().map(|(index, chunk)| {
            let header = Header {
                time_ms: now_ms(),
                first: chunk.first,
                last: self.header.last && index == last,
                ..self.header.clone()
            };
            let mut message = Vec::new();
            push_line(&mut message, &header);
            message.extend_from_slice(&chunk.lines);
            message
        });
        messages.collect()
    }

    /// Starts a new chunk, unless the last chunk has room and ends just before the next attempt.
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
