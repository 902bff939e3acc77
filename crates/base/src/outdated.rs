//! The third state of an input, beside done and not done: it was done once, for something that has changed since.
//!
//! Running such an input again may be as wrong as skipping it, so the user decides, with `--changed`.

use crate::counted;
use serde::{Deserialize, Serialize};

/// The values of `--changed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnChange {
    Run,
    Skip,
    SkipAll,
}

/// What a record shows about an outdated input.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Cause {
    /// Another command has made the output.
    Command,
    /// Another cell of the input's row has made the output.
    Cell,
    /// Another input has made the output.
    OtherInput,
    /// An input file grew while the command ran.
    Growth,
    /// The output is a directory, and its input file has changed.
    Directory,
    /// A file that the input names has changed since the input succeeded.
    File,
    /// All inputs of a new group of `-n` have succeeded, but in other groups.
    Group,
    /// Only some inputs of a new group of `-n` have succeeded, in other groups.
    PartlyNewGroup,
    /// The job was finished with another command.
    JobCommand,
    /// A variable that the job's command names had another value.
    Variable,
    /// The file that held the job's stdout has been emptied.
    Stdout,
}

/// What happens to an outdated input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    Run,
    Accept,
    /// The input is neither run nor accepted, and the call fails.
    Undecided,
}

impl Cause {
    pub fn resolve(self, choice: Option<OnChange>) -> Resolution {
        match (choice, self.accepted_by()) {
            (Some(OnChange::Run), _) => Resolution::Run,
            (Some(OnChange::SkipAll), Some(_)) | (Some(OnChange::Skip), Some(OnChange::Skip)) => {
                Resolution::Accept
            }
            _ => Resolution::Undecided,
        }
    }

    /// Returns the narrowest choice that accepts this cause, if any does.
    fn accepted_by(self) -> Option<OnChange> {
        match self {
            Self::Command
            | Self::Cell
            | Self::Group
            | Self::JobCommand
            | Self::Variable
            | Self::Stdout => Some(OnChange::Skip),
            Self::Growth | Self::Directory | Self::File => Some(OnChange::SkipAll),
            Self::OtherInput | Self::PartlyNewGroup => None,
        }
    }

    /// Returns the line that reports `count` inputs with this cause, with both ways on. `example` names a file, an input, a job
    /// or a variable, as the cause requires.
    pub fn report(self, count: u64, example: &str) -> String {
        let (verb, pronoun, such_as) = match count {
            1 => ("is", "it", ""),
            _ => ("are", "them", "for example, "),
        };
        let such_as = if self >= Self::JobCommand {
            ""
        } else {
            such_as
        };

        format!(
            "{} {verb} outdated: {such_as}{}; {}",
            counted(count, "input"),
            self.describe(example),
            self.ways_on(pronoun),
        )
    }

    fn ways_on(self, pronoun: &str) -> String {
        let other_way = match (self, self.accepted_by()) {
            (Self::Group, _) => {
                "`--changed skip` to accept what was done, or `-X`, as in `-X -n N`, if the inputs of a group are independent"
            }
            (Self::PartlyNewGroup, _) => {
                "`-X`, as in `-X -n N`, to run only the new inputs if the inputs of a group are independent"
            }
            (_, Some(OnChange::SkipAll)) => "`--changed skip-all` to accept what was done",
            (_, Some(_)) => "`--changed skip` to accept what was done",
            (_, None) => "give each input an output of its own",
        };

        match self {
            Self::Group | Self::PartlyNewGroup => {
                format!("add `--changed run` to run each such group whole, or {other_way}")
            }
            _ => format!("add `--changed run` to run {pronoun} again, or {other_way}"),
        }
    }

    fn describe(self, example: &str) -> String {
        match self {
            Self::Command => format!("another command has made `{example}`"),
            Self::Cell => format!("`{example}` was made with another value in its row"),
            Self::OtherInput => format!("another input has made `{example}`"),
            Self::Growth => {
                format!("an input file grew while `{example}` was made")
            }
            Self::Directory => format!("the input file of the directory `{example}` has changed"),
            Self::File => format!("`{example}` is new or has changed since its input succeeded"),
            Self::Group => format!("`{example}` has succeeded, but in another group"),
            Self::PartlyNewGroup => {
                format!("`{example}` has succeeded, but is now in a group with a new input")
            }
            Self::JobCommand => format!("job {example} was finished with another command"),
            Self::Variable => format!("${example} had another value"),
            Self::Stdout => {
                format!(
                    "`{example}` held the output, but has been emptied (use `>>` instead of `>`)"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skip_accepts_no_changed_file_and_nothing_accepts_another_input() {
        for (cause, accepted) in [
            (Cause::Command, [true, true]),
            (Cause::Cell, [true, true]),
            (Cause::JobCommand, [true, true]),
            (Cause::Variable, [true, true]),
            (Cause::Stdout, [true, true]),
            (Cause::Group, [true, true]),
            (Cause::PartlyNewGroup, [false, false]),
            (Cause::File, [false, true]),
            (Cause::Growth, [false, true]),
            (Cause::Directory, [false, true]),
            (Cause::OtherInput, [false, false]),
        ] {
            let accepts = |choice| cause.resolve(Some(choice)) == Resolution::Accept;
            assert_eq!(
                [OnChange::Skip, OnChange::SkipAll].map(accepts),
                accepted,
                "{cause:?}"
            );
            assert_eq!(cause.resolve(Some(OnChange::Run)), Resolution::Run);
            assert_eq!(cause.resolve(None), Resolution::Undecided);
        }
    }
}
