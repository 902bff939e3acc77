//! The rules of `--output`, without I/O: [`judge`] decides whether an input runs, [`fate_of_old_output`] what happens to
//! the output that it replaces, and [`fate_of_attempt`] what happens to the other files of its attempt.

use wq_base::outdated::{Cause, OnChange, Resolution};

/// What exists under the output's final name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Nothing,
    EmptyFile,
    File,
    EmptyDirectory,
    Directory,
}

impl Found {
    fn is_directory(self) -> bool {
        matches!(self, Self::EmptyDirectory | Self::Directory)
    }
}

/// How the input files compare with those in the output's stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inputs {
    Same,
    /// Some input files are gone, and the others are unchanged.
    Fewer,
    /// The input files are as the command has left them, but one grew while the command ran.
    Grown,
    Changed,
}

/// What the stamp of an output says.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub inputs: Inputs,
    pub is_same_command: bool,
    /// Whether the command got other columns or fields than it would now.
    pub has_other_values: bool,
    /// Whether the output was made for an input of another name, and not just for a file that has moved since.
    pub is_other_input: bool,
    /// Whether a file or another input that the output was made from cannot be found any more.
    pub is_source_gone: bool,
    /// Whether the output is a directory that may hold more than the command has put there.
    pub may_hold_later_work: bool,
    /// Whether something that the input named was lost while the command ran.
    pub has_consumed: bool,
    /// Whether the output still has the size and the time that the command has given it.
    pub is_intact: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub found: Found,
    /// `None` if the output has no stamp.
    pub origin: Option<Origin>,
    pub is_older_than_input: bool,
    /// Whether the output is itself a file that the command would read.
    pub is_input: bool,
    /// Whether the output is a directory that contains a file which the input names.
    pub holds_input: bool,
    pub is_forced: bool,
    pub on_change: Option<OnChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Make,
    Skip(Skip),
    /// The output is to be made again, but is a directory that contains the input.
    Refuse,
}

/// Why an input does not run.
#[derive(Clone, Copy, Debug, serde::Deserialize, PartialEq, Eq, serde::Serialize)]
pub enum Skip {
    UpToDate,
    /// The output is outdated, and the user has not decided what happens to it. This is the only skip that is no success.
    Outdated(Cause),
    /// The output is outdated, and `--changed` accepts it.
    Accepted,
    /// The output is the input file itself.
    InPlace,
    /// The output is a directory without a stamp, and is older than its input. Its time says too little to replace it.
    StaleDirectory,
}

/// Decides whether the command must run to make the output, or whether the input is skipped or refused.
pub(super) fn judge(facts: Facts) -> Decision {
    // An empty directory counts as no output, unless a command has made it or the command reads it.
    let is_stamped = facts.origin.is_some();
    let is_placeholder = facts.found == Found::EmptyDirectory && !is_stamped && !facts.is_input;
    if facts.found == Found::Nothing || is_placeholder {
        return Decision::Make;
    }

    if let Some(skip) = protect_input(facts) {
        return Decision::Skip(skip);
    }

    let decision = if facts.is_forced {
        Decision::Make
    } else {
        judge_without_force(facts)
    };
    if decision == Decision::Make && facts.holds_input {
        return Decision::Refuse;
    }
    decision
}

/// Without an option, only a file whose input files have changed is made again. A directory may hold the user's later
/// work.
fn judge_without_force(facts: Facts) -> Decision {
    let cause = match facts.origin {
        Some(origin) if origin.is_intact => {
            if origin.inputs == Inputs::Changed && !facts.found.is_directory() {
                return Decision::Make;
            }
            why_outdated(origin)
        }
        // As under make, `touch` decides whether an output is up to date with its input files.
        Some(origin) if !facts.is_older_than_input => why_other_recipe(origin),
        _ => return judge_by_time(facts),
    };

    let Some(cause) = cause else {
        return Decision::Skip(Skip::UpToDate);
    };
    match cause.resolve(facts.on_change) {
        Resolution::Run => Decision::Make,
        Resolution::Accept => Decision::Skip(Skip::Accepted),
        Resolution::Undecided => Decision::Skip(Skip::Outdated(cause)),
    }
}

fn judge_by_time(facts: Facts) -> Decision {
    if !facts.is_older_than_input {
        Decision::Skip(Skip::UpToDate)
    } else if facts.found.is_directory() {
        Decision::Skip(Skip::StaleDirectory)
    } else {
        Decision::Make
    }
}

/// Of several causes, returns the hardest to accept, because accepting an output accepts all of them.
fn why_outdated(origin: Origin) -> Option<Cause> {
    match origin.inputs {
        _ if origin.is_other_input => Some(Cause::OtherInput),
        Inputs::Changed => Some(Cause::Directory),
        Inputs::Grown => Some(Cause::Growth),
        Inputs::Same | Inputs::Fewer => why_other_recipe(origin),
    }
}

/// Returns the cause that does not depend on the input files, if there is one.
fn why_other_recipe(origin: Origin) -> Option<Cause> {
    if origin.is_other_input && origin.inputs != Inputs::Changed {
        Some(Cause::OtherInput)
    } else if !origin.is_same_command {
        Some(Cause::Command)
    } else if origin.has_other_values {
        Some(Cause::Cell)
    } else {
        None
    }
}

/// Returns why an output that is its own input file stays as it is. Such a file may be replaced only if it was made for
/// this same input, as a download is.
fn protect_input(facts: Facts) -> Option<Skip> {
    if !facts.is_input {
        return None;
    }
    let Some(origin) = facts.origin.filter(|origin| origin.is_intact) else {
        return Some(Skip::InPlace);
    };

    // A stamp with further input files shows that the file was made for another input.
    match origin.inputs {
        Inputs::Fewer | Inputs::Grown if origin.is_same_command => Some(Skip::UpToDate),
        Inputs::Fewer | Inputs::Grown => Some(Skip::InPlace),
        _ if origin.is_other_input => Some(Skip::InPlace),
        Inputs::Same | Inputs::Changed => None,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Delete,
    /// The files may be the only copy of something, so they stay in a hidden directory beside the output.
    SetAside,
}

/// Decides what happens to the existing output when the new output is complete.
pub(super) fn fate_of_old_output(facts: Facts) -> Fate {
    let may_be_only_copy = match (facts.found, facts.origin) {
        (Found::Nothing | Found::EmptyFile | Found::EmptyDirectory, _) => false,
        (found, None) => found.is_directory(),
        (_, Some(origin)) if origin.inputs == Inputs::Fewer || origin.is_source_gone => true,
        (_, Some(_)) if facts.is_forced => false,
        (_, Some(origin)) => {
            origin.has_consumed || !origin.is_intact || origin.may_hold_later_work || facts.is_input
        }
    };

    if may_be_only_copy {
        Fate::SetAside
    } else {
        Fate::Delete
    }
}

/// What has happened to the files that an input names since an attempt started. Later variants are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Loss {
    Nothing,
    /// Every name still exists, but a file may have other content, as after a log was rotated.
    Content,
    /// A file or directory is gone, perhaps from inside a directory.
    Name,
}

/// The facts about an attempt that has ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Remains {
    /// Whether the attempt's directory still has any file.
    pub has_files: bool,
    pub loss: Loss,
}

/// Decides what happens to the directory of an attempt that has ended.
pub(super) fn fate_of_attempt(remains: Remains) -> Fate {
    if remains.has_files && remains.loss != Loss::Nothing {
        Fate::SetAside
    } else {
        Fate::Delete
    }
}
