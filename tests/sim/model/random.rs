//! Reproducible random numbers, using splitmix64.

use std::time::Duration;

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next_u64().checked_rem(bound).unwrap_or(0)
    }

    /// An index into a collection of `len` elements.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or(0)
    }

    /// Returns true with a probability of `percent` in 100.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// A duration between the bounds, roughly log-uniform, so short durations are more likely.
    pub fn between(&mut self, min: Duration, max: Duration) -> Duration {
        let min = u64::try_from(min.as_micros()).unwrap_or(u64::MAX).max(1);
        let max = u64::try_from(max.as_micros()).unwrap_or(u64::MAX);
        let magnitudes = u64::from((max / min).max(1).ilog2()) + 1;
        let low = min << self.below(magnitudes);
        Duration::from_micros((low + self.below(low)).min(max))
    }

    /// A random element of the slice.
    pub fn pick<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.index(of.len())]
    }
}
