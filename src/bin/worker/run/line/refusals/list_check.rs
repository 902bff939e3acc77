//! The refusals that depend on the inputs. Words and files are checked before anything runs, and a pipe as it is read.

use super::columns::ColumnCheck;
use super::group_size::SizeCheck;
use super::redirection;
use crate::run::line::plan::Plan;
use crate::run::line::request::RunRequest;
use std::collections::VecDeque;
use wq_base::Fault;
use wq_base::group::split_group;
use wq_sender::{ListConfig, ListRecord};

#[derive(Clone, Default)]
pub struct ListCheck {
    columns: Option<ColumnCheck>,
    size: Option<SizeCheck>,
    /// The error for a list that makes a second command.
    second_command: Option<Fault>,
    max_inputs_per_command: usize,
    inputs: usize,
}

impl ListCheck {
    /// Prepares the checks for `list`, and fails if a list that can be read twice does not pass them. A command that comes
    /// from a stored job always passes.
    pub fn new(request: &RunRequest, plan: &Plan, list: &ListConfig) -> Result<Self, Fault> {
        let line = request.typed_line();
        if line.command().is_empty() {
            return Ok(Self::default());
        }

        let command = &plan.args.worker.command;
        let max_inputs_per_command = match plan.args.list.group {
            _ if !command.takes_groups() => 1,
            Some(size) => size.get() as usize,
            None => usize::MAX,
        };

        let size = if command.takes_groups() && !command.fills_commands() {
            Some(SizeCheck::new(plan, &line)?)
        } else {
            None
        };

        let check = Self {
            size,
            columns: ColumnCheck::new(plan, list, &line),
            second_command: redirection::refusal(&plan.work, &plan.args, &line),
            max_inputs_per_command,
            ..Self::default()
        };

        if check.columns.is_some() || check.size.is_some() || check.second_command.is_some() {
            let mut ahead = check.clone();
            list.preview(|records| ahead.check_inputs(records))?;
        }
        Ok(check)
    }

    /// Checks the next `inputs` of the list, including those that are done.
    pub fn check_inputs(&mut self, inputs: &VecDeque<ListRecord>) -> Result<(), Fault> {
        if let Some(columns) = &self.columns {
            inputs.iter().try_for_each(|input| columns.check(input))?;
        }
        if let Some(size) = &mut self.size {
            inputs.iter().try_for_each(|input| size.check(input))?;
        }

        self.inputs += inputs.len();
        if self.inputs > self.max_inputs_per_command {
            self.check_second_command()?;
        }
        Ok(())
    }

    /// Checks the next `groups` that were formed of the inputs. If a group lacks an input of the list, another command has had
    /// that input or will get it. A group that is done has no body.
    pub fn check_groups(&self, groups: &VecDeque<ListRecord>) -> Result<(), Fault> {
        let is_partial = |group: &ListRecord| {
            !group.body.is_empty() && split_group(&group.body).len() < self.inputs
        };
        if self.second_command.is_some() && groups.iter().any(is_partial) {
            self.check_second_command()?;
        }
        Ok(())
    }

    fn check_second_command(&self) -> Result<(), Fault> {
        self.second_command.clone().map_or(Ok(()), Err)
    }
}
