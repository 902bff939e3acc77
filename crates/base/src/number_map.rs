//! A compact map from numbers to small values.

use std::collections::BTreeMap;

/// The number of values in a page, which is the unit in which a `NumberMap` allocates memory.
const PAGE: u64 = 1024;

/// Maps every number to a value, which is initially the default. Values are stored in pages, so consecutive numbers
/// cost only the size of their values, and an isolated number costs one page.
#[derive(Clone, Debug, Default)]
pub struct NumberMap<T>(BTreeMap<u64, Vec<T>>);

impl<T: Copy + Default + PartialEq> NumberMap<T> {
    pub fn get(&self, number: u64) -> T {
        let page = self.0.get(&(number / PAGE));
        page.map_or_else(T::default, |page| page[index(number)])
    }

    /// Sets the value of `number`, and returns the previous value.
    pub fn set(&mut self, number: u64, value: T) -> T {
        let new = || vec![T::default(); index(PAGE - 1) + 1];
        let page = self.0.entry(number / PAGE).or_insert_with(new);
        std::mem::replace(&mut page[index(number)], value)
    }

    /// Returns, in order, the numbers from `first` on whose value is not the default, each with its value.
    pub fn iter_from(&self, first: u64) -> impl Iterator<Item = (u64, T)> {
        let pages = self.0.range(first / PAGE..);
        pages.flat_map(move |(page, values)| {
            let start = first.max(page * PAGE);
            let values = values[index(start)..].iter().copied();
            (start..=u64::MAX)
                .zip(values)
                .filter(|(_, value)| *value != T::default())
        })
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number % PAGE).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_across_pages() {
        let mut map = NumberMap::default();
        for number in [1, 1023, 1024, u64::MAX] {
            assert_eq!(map.set(number, 7_u8), 0);
        }
        assert_eq!((map.set(1, 0), map.get(1), map.get(1024)), (7, 0, 7));
        let found: Vec<_> = map.iter_from(2).map(|(number, _)| number).collect();
        assert_eq!(found, [1023, 1024, u64::MAX]);
    }
}
