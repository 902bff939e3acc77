//! The rules by which a command is read, which differ for the stored jobs of earlier releases.

/// The rules that give a command its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    Current,
    /// The rules of the jobs stored in format 16: `{.}` of `.env` is empty.
    Format16,
    /// The rules of the jobs stored up to format 15. Besides, `{/}` of `dir/` is empty, and with `--fields`, `}}` is
    /// always one brace.
    Format15,
}
