//! The options that apply to all outputs of a worker.

use super::room::Sizes;
use super::short_digest;
use crate::template::OutputTemplate;
use std::ffi::OsString;
use std::sync::Arc;

/// What happens to the files that a command creates beside `{out}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ExtraFiles {
    Keep,
    Delete,
}

/// The options of `--output`, and what they need to know about the command.
#[derive(Clone, Debug)]
pub struct OutputSettings {
    pub(super) template: OutputTemplate,
    pub(super) command_digest: u64,
    /// Whether the command gets the values from which the output's name is built. If it does not, a column that names
    /// the output is only a destination, and no input file.
    pub(super) passes_name: bool,
    pub(super) sizes: Arc<Sizes>,
    pub is_forced: bool,
    pub extra_files: Option<ExtraFiles>,
    /// Whether the command gets copies of the input files, as under `--transfer`.
    pub works_on_copies: bool,
}

impl OutputSettings {
    pub fn new(template: OutputTemplate, command: &[OsString]) -> Self {
        Self {
            command_digest: short_digest(command.join("\0".as_ref()).as_encoded_bytes()),
            passes_name: template.has_placeholders_of(command),
            template,
            sizes: Arc::default(),
            is_forced: false,
            extra_files: None,
            works_on_copies: false,
        }
    }

    pub fn template(&self) -> &OutputTemplate {
        &self.template
    }
}
