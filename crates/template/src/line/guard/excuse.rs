//! Knows the readers that leave before the end of their input, and so excuse a failed producer.

use super::programs::{commands, file_name, is_one_of, is_relative, is_search};
use crate::line::token::Token;
use memchr::memmem;

/// The programs that stop reading at the end of an archive, before a decompressor has checked it.
const UNPACKERS: &str = "tar gtar bsdtar cpio pax";

/// When any exit code of a producer is harmless. `failure.sh` knows the variants by their names.
#[derive(Clone, Copy, Debug, strum::AsRefStr)]
pub(super) enum Excuse {
    Never,
    /// The command that got `<(…)` has ended, and the script has gone on without the rest of that file.
    ReaderHasLeft,
    /// A reader such as `head` may have its result, so the guard waits a moment for it to leave.
    ReaderLeavesSoon,
}

impl Excuse {
    /// Returns the excuse that `readers` give to their producer. `otherwise` applies if none of them leaves early.
    pub(super) fn given_by(readers: &[Token], otherwise: Self) -> Self {
        for words in commands(readers) {
            // A guard sees only that its own reader has left. An unpacker does that without any `head` after it.
            let program = words.first().map(|word| file_name(word));
            if program.is_some_and(|name| is_one_of(name, UNPACKERS)) {
                return Self::Never;
            }
            if may_leave_early(&words) {
                return Self::ReaderLeavesSoon;
            }
        }
        otherwise
    }
}

/// Whether the command `words` leaves as soon as it has its result. A false guess only delays a failure, because the guard
/// checks that the reader has really left.
fn may_leave_early(words: &[&[u8]]) -> bool {
    let from = |is_program: fn(&[u8]) -> bool| {
        let words = words.iter().copied();
        words.skip_while(move |word| !is_program(file_name(word)))
    };
    let mut search_options = from(is_search).take_while(|word| *word != b"--");

    from(|name| name == b"head").next().is_some()
        || search_options.any(ends_search_early)
        || from(|name| is_one_of(name, "sed gsed")).any(has_sed_quit)
        || from(|name| is_relative(name, "awk")).any(|word| memmem::find(word, b"exit").is_some())
}

/// Whether `word` is or has grep's option `-q` or `-m`.
fn ends_search_early(word: &[u8]) -> bool {
    match word {
        [b'-', b'-', name @ ..] => {
            is_one_of(name, "quiet silent") || name.starts_with(b"max-count")
        }
        [b'-', letters @ ..] => letters.iter().any(|letter| b"qm".contains(letter)),
        _ => false,
    }
}

/// Whether a command of the sed script `word` ends with `q` or `Q`, and perhaps an exit code.
fn has_sed_quit(word: &[u8]) -> bool {
    word.split(|byte| b";}\n".contains(byte)).any(|command| {
        let is_name = |byte: &&u8| !byte.is_ascii_digit() && !byte.is_ascii_whitespace();
        matches!(command.iter().rfind(is_name), Some(b'q' | b'Q'))
    })
}
