//! Follows the *deciders* of a list of commands: the commands whose failure would be the exit code of the whole list.
//!
//! In `a; b && c`, these are `b` and `c`. No command of the list runs after a decider has failed, so none sees its exit
//! code. A command is known by the index of its first token.

use std::mem::take;

#[derive(Default)]
pub(super) struct Deciders {
    /// The deciders of the finished branches of an `if` or a `case`.
    of_branches: Vec<usize>,
    /// The deciders that `&&` joins to the current command.
    chained: Vec<usize>,
    /// The current command, or the deciders within it.
    current: Vec<usize>,
}

impl Deciders {
    /// Forgets the failures that the command which begins now would hide.
    pub(super) fn begin_command(&mut self, joint: Joint) {
        match joint {
            Joint::Chained => self.chained.append(&mut self.current),
            Joint::Piped => self.current.clear(),
            Joint::Separate => {
                self.chained.clear();
                self.current.clear();
            }
        }
    }

    pub(super) fn add(&mut self, deciders: impl IntoIterator<Item = usize>) {
        self.current.extend(deciders);
    }

    pub(super) fn of_current_command(&self) -> Vec<usize> {
        self.current.clone()
    }

    pub(super) fn end_branch(&mut self) {
        self.of_branches.append(&mut self.chained);
        self.of_branches.append(&mut self.current);
    }

    pub(super) fn finish(&mut self) -> Vec<usize> {
        self.end_branch();
        take(&mut self.of_branches)
    }
}

/// How a command is joined to the command before it.
#[derive(Clone, Copy, Default)]
pub(super) enum Joint {
    /// By `&&`.
    Chained,
    Piped,
    #[default]
    Separate,
}
