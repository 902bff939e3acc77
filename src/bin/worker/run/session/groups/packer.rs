//! Decides where one group of arguments ends and the next begins. No I/O.

use crate::run::line::group_limits::Limits;
use std::collections::VecDeque;

pub type Group = Vec<Vec<u8>>;

/// Holds inputs back until it is clear which group they belong to.
pub struct Packer {
    limits: Limits,
    /// Each input with the room that it takes in a command.
    pending: VecDeque<(Vec<u8>, usize)>,
    pending_bytes: usize,
}

impl Packer {
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            pending: VecDeque::new(),
            pending_bytes: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Adds an input that takes `size` bytes in a command. Returns the groups that are full, as long as enough inputs are left
    /// to fill the other slots.
    pub fn push(&mut self, body: Vec<u8>, size: usize) -> Vec<Group> {
        let size = size.min(self.limits.bytes + 1);
        self.pending.push_back((body, size));
        self.pending_bytes += size;

        let slots = self.limits.slots;
        let mut groups = Vec::new();
        while self.pending.len() / slots >= self.max_inputs()
            || self.pending_bytes > self.limits.bytes * slots
        {
            groups.push(self.take(usize::MAX));
        }
        groups
    }

    /// Returns all inputs, in a group for each slot.
    pub fn spread(&mut self) -> Vec<Group> {
        self.drain(self.limits.slots)
    }

    /// Returns all inputs in as few groups as possible.
    pub fn close(&mut self) -> Vec<Group> {
        self.drain(1)
    }

    fn drain(&mut self, slots: usize) -> Vec<Group> {
        let mut groups = Vec::new();
        while !self.pending.is_empty() {
            let free_slots = slots.saturating_sub(groups.len()).max(1);
            groups.push(self.take(self.pending.len().div_ceil(free_slots)));
        }
        groups
    }

    /// Takes a group of at least one input, and of up to `wanted` inputs if they fit.
    fn take(&mut self, wanted: usize) -> Group {
        let candidates = self.pending.iter().take(wanted.min(self.max_inputs()));
        let length = self.limits.count_fitting(candidates.map(|(_, size)| *size));

        let (group, sizes): (Group, Vec<usize>) = self.pending.drain(..length).unzip();
        self.pending_bytes -= sizes.iter().sum::<usize>();
        group
    }

    fn max_inputs(&self) -> usize {
        self.limits.inputs.get() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::num::NonZeroU32;

    fn lengths(inputs: u32, bytes: usize, slots: usize, sizes: &[usize]) -> Vec<usize> {
        let inputs = NonZeroU32::new(inputs).unwrap_or(NonZeroU32::MAX);
        let mut packer = Packer::new(Limits {
            inputs,
            bytes,
            slots,
        });

        let mut groups: Vec<_> = sizes
            .iter()
            .flat_map(|size| packer.push(Vec::new(), *size))
            .collect();
        groups.extend(packer.spread());
        groups.iter().map(Vec::len).collect()
    }

    #[test]
    fn groups_are_full_unless_slots_would_stay_empty() {
        assert_eq!(lengths(2, 100, 1, &[1; 5]), [2, 2, 1]);
        assert_eq!(lengths(9, 4, 1, &[1; 10]), [4, 4, 2]);
        assert_eq!(lengths(0, 100, 4, &[1; 5]), [2, 1, 1, 1]);
        assert_eq!(lengths(0, 100, 4, &[1; 2]), [1, 1]);
        assert_eq!(lengths(0, 10, 2, &[1; 36]), [10, 10, 8, 8]);
        assert_eq!(lengths(3, 100, 2, &[1; 10]), [3, 3, 2, 2]);
    }

    #[test]
    fn an_input_that_fits_no_command_goes_alone() {
        assert_eq!(lengths(9, 10, 1, &[1, 1, 99, 1]), [2, 1, 1]);
        assert_eq!(lengths(0, 0, 2, &[1; 3]), [1, 1, 1]);
    }
}
