//! A stretch of time in a history.

/// The start and the end of a period, in milliseconds since 1970.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub start_ms: u64,
    pub end_ms: u64,
}

impl Span {
    pub(crate) fn include(&mut self, other: Self) {
        self.start_ms = self.start_ms.min(other.start_ms);
        self.end_ms = self.end_ms.max(other.end_ms);
    }
}
