//! How many inputs fit into one command.

use super::plan::Plan;
use crate::consume::CommandArgs;
use std::num::NonZeroU32;
use wq_base::Fault;
use wq_options::name::Name;
use wq_slots::{COMMON_ARGUMENT_LIMIT, room_for_arguments};
use wq_template::{ARGUMENT_OVERHEAD, Arguments, Input};

/// The room that is kept free for a task's variables, and for the guards of a shell line.
const RESERVE: usize = 8 << 10;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub inputs: NonZeroU32,
    /// The room that `-X` fills in one command. An input that needs more is a group of its own.
    pub bytes: usize,
    /// The number of slots over which the end of the list is spread.
    pub slots: usize,
}

impl Limits {
    pub fn of(plan: &Plan) -> Result<Self, Fault> {
        let args = &plan.args;
        let command = &args.worker.command;

        // A command such as `tar cf all.tar` needs a short list in one piece, so only the user can ask for several.
        let slots = if args.run.spread && plan.work.has(Name::Concurrency) {
            args.worker.total_slots()?
        } else {
            1
        };
        Ok(Self {
            inputs: args.list.group.unwrap_or(NonZeroU32::MAX),
            bytes: room_for_inputs(command, COMMON_ARGUMENT_LIMIT),
            slots: slots.max(1),
        })
    }

    /// Returns how many of the inputs with these `sizes` fit into one command. The first input always does.
    pub fn count_fitting(&self, sizes: impl Iterator<Item = usize>) -> usize {
        let totals = sizes.scan(0_usize, |total, size| {
            *total = total.saturating_add(size);
            Some(*total)
        });
        totals
            .take_while(|total| *total <= self.bytes)
            .count()
            .max(1)
    }
}

/// Returns the room for a group of `-n`, which cannot be split.
pub fn room_for_whole_group(command: &CommandArgs) -> usize {
    let limit = if command.is_line() {
        COMMON_ARGUMENT_LIMIT
    } else {
        usize::MAX
    };
    room_for_inputs(command, limit)
}

/// Returns the room for the inputs of `command`, if all its arguments may take `limit` bytes.
fn room_for_inputs(command: &CommandArgs, limit: usize) -> usize {
    let words = command.words().iter();
    let fixed: usize = words.map(|word| word.len() + ARGUMENT_OVERHEAD).sum();
    room_for_arguments()
        .min(limit)
        .saturating_sub(fixed + RESERVE)
}

/// Returns the room that the input `body` takes in a command with these `arguments`.
pub fn size_in_command(arguments: &Arguments, body: &[u8]) -> usize {
    // An input that cannot fill the command goes alone, so that it fails no other input.
    size_if_usable(arguments, body).unwrap_or(usize::MAX / 4)
}

/// Like [`size_in_command`], but returns `None` if the input cannot fill the command.
pub fn size_if_usable(arguments: &Arguments, body: &[u8]) -> Option<usize> {
    let input = Input {
        body,
        number: Some(u32::MAX.into()),
        slot: u16::MAX.into(),
    };
    let size = arguments.size_in_group(input).ok()?;
    Some(size.max(body.len() + 1))
}
