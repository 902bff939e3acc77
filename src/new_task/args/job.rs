//! Sets the options that `worker run` decides for sending a job's inputs.

use super::NewTaskArgs;
use std::ffi::OsString;
use std::time::Duration;
use wq_sender::{CombinedList, ValueSource};

/// The `--confirm-timeout` for sending a job's inputs. It is a year, because a broker that blocks publishing, as during
/// a memory alarm, must not cut the input list short.
const CONFIRM_TIMEOUT: Duration = Duration::from_hours(365 * 24 + 6);

impl NewTaskArgs {
    /// Prepares these options for sending the inputs of a job. `lists` are those of `-a`, `:::` and `::::`. Without
    /// `lists`, the inputs come from `--file` or `--csv`.
    pub fn send_for_job(&mut self, lists: &[CombinedList]) {
        self.common.enable_history();
        self.confirm_timeout = CONFIRM_TIMEOUT;

        match lists {
            [] => {}
            [only] => match &only.source {
                ValueSource::Words(words) => self.set_words(words),
                ValueSource::File(path) => self.file = Some(path.clone()),
            },
            _ => self.combined = lists.to_vec(),
        }
    }

    /// Makes `words` the inputs, even the empty words. They are sent as NUL-terminated records, unless `-n` groups them
    /// without `-0`, in which case they are sent as lines.
    fn set_words(&mut self, words: &[OsString]) {
        let are_lines = self.group.is_some() && !self.null;
        self.null = !are_lines;
        self.keep_empty = true;
        self.each = words.to_vec();

        // One carriage return is dropped from the end of a line, so add a second one to keep the word intact.
        for word in &mut self.each {
            if are_lines && word.as_encoded_bytes().ends_with(b"\r") {
                word.push("\r");
            }
        }
    }
}
