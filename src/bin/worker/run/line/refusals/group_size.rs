//! Refuses a group of `-n` that is too long for one command.

use crate::consume::refusals::TypedLine;
use crate::run::line::group_limits::{Limits, room_for_whole_group, size_if_usable};
use crate::run::line::plan::Plan;
use std::sync::Arc;
use wq_base::Fault;
use wq_sender::ListRecord;
use wq_template::Arguments;

const TOO_LONG: &str = "a group of -n is too long for one command, and is never split; choose a smaller -n, or if the inputs \
    are independent, add -X";

#[derive(Clone)]
pub struct SizeCheck {
    arguments: Arc<Arguments>,
    room: usize,
    inputs_per_group: usize,
    error: Fault,
    /// The inputs of the current group, and the room that they take.
    inputs: usize,
    used: usize,
}

impl SizeCheck {
    pub fn new(plan: &Plan, line: &TypedLine) -> Result<Self, Fault> {
        let command = &plan.args.worker.command;
        Ok(Self {
            arguments: command.display()?.arguments.into(),
            room: room_for_whole_group(command),
            inputs_per_group: Limits::of(plan)?.inputs.get() as usize,
            error: line.clone().with_options(&["-X"]).refusal(TOO_LONG),
            inputs: 0,
            used: 0,
        })
    }

    pub fn check(&mut self, input: &ListRecord) -> Result<(), Fault> {
        if self.inputs == self.inputs_per_group {
            (self.inputs, self.used) = (0, 0);
        }

        // An input that is too long by itself, or unusable, fails when it runs.
        self.inputs += 1;
        self.used += size_if_usable(&self.arguments, &input.body).unwrap_or(0);
        if self.inputs > 1 && self.used > self.room {
            return Err(self.error.clone());
        }
        Ok(())
    }
}
