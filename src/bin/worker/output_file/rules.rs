//! The two rules of `--output`, without I/O: [`judge`] decides whether an output is made, and [`dispose`] whether the
//! files of an attempt may be deleted.

/// What exists under the output's final name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Nothing,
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
    Changed,
}

/// What the stamp of an output says.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub inputs: Inputs,
    pub is_same_command: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub found: Found,
    /// `None` if the output has no stamp, or was edited or touched after it was stamped.
    pub origin: Option<Origin>,
    pub is_older_than_input: bool,
    /// Whether the output is itself a file that the command would read.
    pub is_input: bool,
    /// Whether the output is a directory that contains a file which the input names.
    pub holds_input: bool,
    pub is_forced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Make,
    Skip(Skip),
    Refuse(Refusal),
}

/// Why an input succeeds without running.
#[derive(Clone, Copy, Debug, serde::Deserialize, PartialEq, Eq, serde::Serialize)]
pub enum Skip {
    UpToDate,
    /// The output is up to date, but another command has made it.
    OtherCommand,
    /// The output is the input file itself.
    InPlace,
    /// The input has changed, but the output is a directory, which may hold the user's later work.
    StaleDirectory,
}

/// Why `--force` does not replace an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// A file from which the output was made is gone, so the output could not be made again.
    InputGone,
    UnstampedDirectory,
    HoldsInput,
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

    if facts.is_forced {
        judge_with_force(facts)
    } else {
        judge_without_force(facts)
    }
}

/// With `--force`, an existing output is made again, unless that could destroy data.
fn judge_with_force(facts: Facts) -> Decision {
    let is_stamped = facts.origin.is_some();
    let is_input_gone = facts
        .origin
        .is_some_and(|origin| origin.inputs == Inputs::Fewer);

    if facts.found.is_directory() && !is_stamped {
        Decision::Refuse(Refusal::UnstampedDirectory)
    } else if is_input_gone {
        Decision::Refuse(Refusal::InputGone)
    } else if facts.holds_input {
        Decision::Refuse(Refusal::HoldsInput)
    } else {
        Decision::Make
    }
}

/// Without `--force`, only a stale file is made again. A directory may hold the user's later work.
fn judge_without_force(facts: Facts) -> Decision {
    let is_stale = match facts.origin {
        Some(origin) => origin.inputs == Inputs::Changed,
        None => facts.is_older_than_input,
    };
    let is_from_other_command = facts.origin.is_some_and(|origin| !origin.is_same_command);

    if is_stale && facts.found.is_directory() {
        Decision::Skip(Skip::StaleDirectory)
    } else if is_stale {
        Decision::Make
    } else if is_from_other_command {
        Decision::Skip(Skip::OtherCommand)
    } else {
        Decision::Skip(Skip::UpToDate)
    }
}

/// Returns why an output that is its own input file stays as it is. Such a file may be replaced only if it was made for
/// this same input, as a download is.
fn protect_input(facts: Facts) -> Option<Skip> {
    if !facts.is_input {
        return None;
    }
    let Some(origin) = facts.origin else {
        return Some(Skip::InPlace);
    };

    // A stamp with further input files shows that the file was made for another input.
    match origin.inputs {
        Inputs::Fewer if origin.is_same_command => Some(Skip::UpToDate),
        Inputs::Fewer => Some(Skip::InPlace),
        Inputs::Same | Inputs::Changed => None,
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
    pub is_output_complete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disposal {
    Delete,
    Keep,
    /// Keep the directory, and run no further attempt, whose output would lack the missing input files.
    KeepAndBlock,
}

/// Decides what happens to the directory of an attempt that has ended.
pub(super) fn dispose(remains: Remains) -> Disposal {
    match remains.loss {
        _ if !remains.has_files => Disposal::Delete,
        Loss::Nothing => Disposal::Delete,
        Loss::Name if !remains.is_output_complete => Disposal::KeepAndBlock,
        Loss::Name | Loss::Content => Disposal::Keep,
    }
}
