//! Lets `worker -S` distinguish a worker's own messages from the output of the worker's commands.
//!
//! `worker -S` starts workers on other hosts over ssh, and gives each worker a random string, the mark, which commands
//! do not inherit. The worker prints a message as the mark, a [`Tag`], a space, the text and a newline. A message may
//! start in the middle of a line, if a command has left its last line unterminated.

use memchr::{memchr, memmem};
use strum::{AsRefStr, EnumString};

/// The environment variable in which `worker -S` gives a remote worker a random string, the mark. The worker prefixes
/// its own messages with the mark, to distinguish them from the output of its commands.
pub const MARK_VARIABLE: &str = "WORK_QUEUE_MARK";

/// The environment variable that gives a remote worker the number of a file descriptor. On that descriptor the worker
/// reads instructions from the `worker run` that started it, such as that no further task may start.
pub const NOTICES_VARIABLE: &str = "WORK_QUEUE_NOTICES";

/// The kind of a message that a remote worker prints for the `worker -S` process that started it.
#[derive(AsRefStr, Clone, Copy, Debug, EnumString, PartialEq, Eq)]
#[strum(serialize_all = "lowercase")]
pub enum Tag {
    Note,
    Warning,
    Error,
    /// The worker cannot use the program of its command. The error message that follows gives the reason.
    NoProgram,
    /// The worker is about to exit because its disk is full, and should be started again later.
    NoRoom,
    /// The text is the worker's announcement that it is waiting for tasks.
    Waiting,
    /// The worker has started to consume. Unlike `Waiting`, this is sent in every log format.
    Ready,
    /// The text is a JSON object with the worker's final counts of tasks, such as done and failed.
    Totals,
    /// A task has failed permanently, which makes a worker with `--fail` exit with an error.
    GaveUp,
    /// A task has become a dead letter.
    DeadLetter,
    /// An attempt to run a task has failed.
    Failed,
    /// The message is a warning that one of the queue's consumers does not reply to requests, perhaps because its host
    /// has stopped responding.
    SilentConsumer,
    /// The number of tasks that the worker runs in parallel has changed. The text is the new number.
    Slots,
    /// The worker stops. The text is the `reason` of the JSON event `stopped`.
    Stopped,
    /// The output from here to [`Self::End`] must be printed in one piece, without lines of other hosts in between.
    Begin,
    /// The worker's stdout from this message to the next [`Self::End`] is the output of one task. The text of this
    /// message describes the task as JSON.
    Task,
    /// The rest of the task's output, up to the `End` tag, is what the task wrote to stderr.
    Stderr,
    End,
}

/// A part of a worker's stdout or stderr.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece {
    Output(Vec<u8>),
    Message(Tag, String),
}

/// Splits a remote worker's stdout or stderr, which arrives in chunks, into its commands' output and the worker's own
/// messages. Each message starts with the random string `mark`.
pub struct Splitter {
    mark: String,
    /// The bytes that are held back because they may be the start of a message from the worker rather than a command's
    /// output.
    undecided: Vec<u8>,
}

impl Splitter {
    pub fn new(mark: &str) -> Self {
        Self {
            mark: mark.to_owned(),
            undecided: Vec::new(),
        }
    }

    /// Adds the next `chunk` of the worker's stream, and returns the output and the messages that are complete so far.
    pub fn push(&mut self, chunk: &[u8]) -> Vec<Piece> {
        let bytes = [&self.undecided, chunk].concat();
        let mut rest = &bytes[..];
        let mut pieces = Vec::new();
        loop {
            let (output, marked) = rest.split_at(self.find_mark(rest));
            if !output.is_empty() {
                pieces.push(Piece::Output(output.to_vec()));
            }

            let Some(end) = memchr(b'\n', marked) else {
                self.undecided = marked.to_vec();
                return pieces;
            };

            pieces.extend(self.parse(&String::from_utf8_lossy(&marked[..end])));
            rest = &marked[end + 1..];
        }
    }

    /// Returns the bytes that were held back as the possible start of a message, but never became one. Call this at the
    /// end of the stream.
    pub fn finish(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.undecided)
    }

    /// Returns the position of the first `self.mark` in `bytes`, or else of a suffix that may be the start of
    /// `self.mark`. Returns the length of `bytes` if there is neither.
    fn find_mark(&self, bytes: &[u8]) -> usize {
        let mark = self.mark.as_bytes();
        let mut ends = bytes.len().saturating_sub(mark.len())..bytes.len();
        memmem::find(bytes, mark)
            .or_else(|| ends.find(|start| mark.starts_with(&bytes[*start..])))
            .unwrap_or(bytes.len())
    }

    fn parse(&self, line: &str) -> Option<Piece> {
        let (tag, text) = line.strip_prefix(&self.mark)?.split_once(' ')?;
        Some(Piece::Message(tag.parse().ok()?, text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_found_wherever_chunks_end() {
        let stream = b"error: a\n50% MAMARKnote b c\n done\nMARKerror \nMAR";
        for size in 1..=stream.len() {
            let mut splitter = Splitter::new("MARK");
            let mut output = Vec::new();
            let mut messages = Vec::new();
            for piece in stream.chunks(size).flat_map(|chunk| splitter.push(chunk)) {
                match piece {
                    Piece::Output(bytes) => output.extend(bytes),
                    Piece::Message(tag, text) => messages.push((tag, text)),
                }
            }
            output.extend(splitter.finish());
            assert_eq!(output, b"error: a\n50% MA done\nMAR", "{size}");
            let expected = [(Tag::Note, "b c".to_owned()), (Tag::Error, String::new())];
            assert_eq!(messages, expected, "{size}");
        }
    }
}
