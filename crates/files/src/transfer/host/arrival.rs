//! An input whose files are on this host.

use super::directories::Subdirectory;
use crate::transfer::link::Stream;
use std::path::PathBuf;

pub struct Arrival {
    pub(super) directory: Subdirectory,
    pub(super) stream: Stream,
    /// The files and directories that the input names.
    pub(super) names: Vec<PathBuf>,
    /// The output's name on the user's machine.
    pub(super) output: Option<PathBuf>,
}
