//! Generates the combinations of several lists, one at a time and without I/O.

use wq_queue::task::join_values;

/// The maximum number of combinations in one job. A mistake in the lists could otherwise fill the broker's disk.
pub(super) const MAX_COMBINATIONS: u64 = 100_000_000;

pub(super) type Values = Vec<Vec<u8>>;

/// How a list is combined with the list before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// `:::`: each value of this list is combined with each value of the earlier lists.
    Product,
    /// `:::+`: the values are paired, and the lists must have one length.
    Paired,
    /// `--link`: the values are paired, and the shorter list starts again.
    Longest,
}

/// An iterator that yields one task body per combination of the lists' values. The last list changes fastest.
pub(super) struct Combinations {
    factors: Vec<Factor>,
    next: u64,
    total: u64,
}

/// One factor of the Cartesian product: a single list, or several lists whose values are paired by position.
struct Factor {
    lists: Vec<Values>,
    length: usize,
}

impl Combinations {
    /// Creates the iterator for the product of `factors`. The lists of one factor are paired, and a shorter one starts
    /// again. Returns `None` if there would be more than [`MAX_COMBINATIONS`] combinations.
    pub(super) fn new(factors: Vec<Vec<Values>>) -> Option<Self> {
        let has_empty_list = factors.iter().flatten().any(Vec::is_empty);
        let with_length = |lists: Vec<Values>| Factor {
            length: lists.iter().map(Vec::len).max().unwrap_or(0),
            lists,
        };
        let factors: Vec<Factor> = factors.into_iter().map(with_length).collect();

        let lengths = factors.iter().map(|factor| factor.length as u64);
        let product = lengths.fold(1, u64::saturating_mul);
        let total = if has_empty_list { 0 } else { product };
        if total > MAX_COMBINATIONS {
            return None;
        }

        Some(Self {
            factors,
            next: 0,
            total,
        })
    }

    pub(super) fn total(&self) -> u64 {
        self.total
    }
}

impl Iterator for Combinations {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if self.next == self.total {
            return None;
        }

        // The position is read as a mixed-radix number, in which each digit is an index into one factor.
        let mut position = usize::try_from(self.next).ok()?;
        self.next += 1;

        let mut values = Vec::new();
        for factor in self.factors.iter().rev() {
            let index = position % factor.length;
            position /= factor.length;
            let lists = factor.lists.iter().rev();
            values.extend(lists.map(|list| &list[index % list.len()][..]));
        }

        Some(join_values(values.into_iter().rev()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each text is a factor, in which `+` separates the lists. Each other character is a value.
    fn combine(factors: &[&str]) -> Option<Combinations> {
        let values = |list: &str| list.bytes().map(|byte| vec![byte]).collect();
        let lists = |factor: &&str| factor.split('+').map(values).collect();
        Combinations::new(factors.iter().map(lists).collect())
    }

    #[test]
    fn the_order_is_that_of_gnu_parallel() {
        for (lists, expected) in [
            (&["ab", "12"][..], "a 1,a 2,b 1,b 2"),
            (&["ab", "12+xy"], "a 1 x,a 2 y,b 1 x,b 2 y"),
            (&["abc+12"], "a 1,b 2,c 1"),
            (&["ab", ""], ""),
            (&["ab+"], ""),
        ] {
            let bodies: Vec<_> = combine(lists).unwrap().collect();
            assert_eq!(bodies.join(&b','), expected.as_bytes());
        }
    }

    #[test]
    fn a_hundred_million_are_the_limit() {
        let digits = "0123456789";
        let mut most = combine(&[digits; 8]).unwrap();
        assert_eq!(most.total(), MAX_COMBINATIONS);
        assert_eq!(most.nth(12).unwrap(), b"0 0 0 0 0 0 1 2");
        assert!(combine(&[digits; 9]).is_none());
        assert!(combine(&[digits; 64]).is_none());
    }
}
