//! Sets of task numbers, stored as ranges.

use rangemap::RangeInclusiveSet;
use std::ops::RangeInclusive;

/// The largest valid sequence number of a task, far above what one `new_task` call sends.
pub(super) const MAX_NUMBER: u64 = (1 << 40) - 1;

/// A set of task numbers, which start at 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NumberSet(RangeInclusiveSet<u64>);

impl NumberSet {
    pub(crate) fn insert(&mut self, number: u64) {
        self.0.insert(number..=number);
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        self.0.contains(&number)
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }

    /// Returns how many numbers are in the set.
    pub(crate) fn len(&self) -> u64 {
        self.len_without(&Self::default())
    }

    /// Returns the highest number, or 0 for an empty set.
    pub(crate) fn last(&self) -> u64 {
        self.0.last().map_or(0, |range| *range.end())
    }

    /// Returns the members that are not in `others`, as ranges.
    fn ranges_without<'a>(&'a self, others: &'a Self) -> impl Iterator<Item = RangeInclusive<u64>> {
        self.0.iter().flat_map(move |range| others.0.gaps(range))
    }

    pub(crate) fn without(&self, others: &Self) -> Self {
        Self(self.ranges_without(others).collect())
    }

    /// Returns the smallest member that is not in `others`.
    pub(crate) fn first_without(&self, others: &Self) -> Option<u64> {
        self.ranges_without(others)
            .next()
            .map(|range| *range.start())
    }

    /// Returns the number of members that are not in `others`.
    pub(crate) fn len_without(&self, others: &Self) -> u64 {
        let len = |range: RangeInclusive<u64>| (range.end() - range.start()).saturating_add(1);
        self.ranges_without(others)
            .map(len)
            .fold(0, u64::saturating_add)
    }

    /// Returns the smallest positive number outside the set.
    pub(crate) fn first_missing(&self) -> u64 {
        let gap = self.0.gaps(&(1..=u64::MAX)).next();
        gap.map_or(u64::MAX, |gap| *gap.start())
    }

    /// Formats the set as in `1-20,22`.
    pub(crate) fn text(&self) -> String {
        let part = |range: &RangeInclusive<u64>| match (range.start(), range.end()) {
            (start, end) if start == end => start.to_string(),
            (start, end) => format!("{start}-{end}"),
        };
        let parts: Vec<_> = self.0.iter().map(part).collect();
        parts.join(",")
    }

    /// Parses a set such as `1-20,22`, as [`NumberSet::text`] writes it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut numbers = Self::default();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let (start, end) = part.split_once('-').unwrap_or((part, part));
            let start: u64 = start.parse().ok()?;
            let end: u64 = end.parse().ok()?;
            if start == 0 || start > end || end > MAX_NUMBER {
                return None;
            }

            numbers.0.insert(start..=end);
        }
        Some(numbers)
    }
}
