//! The order in which the inputs of a list print their output.

use crate::MAX_RANGE;
use std::ops::Range;

/// The positions of a job's inputs in the order in which their outputs are printed, with a cursor at the next to print.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// The input positions in printing order, as non-empty ranges.
    ranges: Vec<Range<u64>>,
    index: usize,
    offset: u64,
}

impl From<Range<u64>> for Turns {
    fn from(positions: Range<u64>) -> Self {
        let mut turns = Self::default();
        turns.push(positions);
        turns
    }
}

impl Turns {
    /// Returns the position of the input whose output is printed next, or `None` if the cursor has passed all positions
    /// pushed so far.
    pub(crate) fn current(&self) -> Option<u64> {
        Some(self.ranges.get(self.index)?.start + self.offset)
    }

    pub(crate) fn advance(&mut self) {
        self.offset += 1;
        if self.current() == self.ranges.get(self.index).map(|range| range.end) {
            self.index += 1;
            self.offset = 0;
        }
    }

    pub(crate) fn push(&mut self, positions: Range<u64>) {
        let continues = |last: &Range<u64>| {
            last.end == positions.start && positions.end - last.start <= MAX_RANGE
        };

        let open = self.ranges.get_mut(self.index..).unwrap_or_default();
        match open.last_mut() {
            _ if positions.is_empty() => {}
            Some(last) if continues(last) => last.end = positions.end,
            _ => self.ranges.push(positions),
        }
    }

    /// Returns all positions, including those that the cursor has passed.
    pub(crate) fn all(&self) -> impl Iterator<Item = Range<u64>> {
        self.ranges.iter().cloned()
    }
}
