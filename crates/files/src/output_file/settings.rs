//! The options that apply to all outputs of a worker.

use super::maker::portable_digest;
use super::sharing::Sharing;
use super::short_digest;
use super::sizes::Sizes;
use std::collections::HashSet;
use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use wq_base::outdated::OnChange;
use wq_base::working_directory;
use wq_template::OutputTemplate;

/// What happens to the files that a command creates beside `{out}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraFiles {
    Keep,
    Delete,
}

/// The options of `--output`, and what they need to know about the command.
#[derive(Clone, Debug)]
pub struct OutputSettings {
    pub(super) template: OutputTemplate,
    pub(super) command_line: OsString,
    pub(super) command_digest: u64,
    /// Like `command_digest`, but the same after the project has moved.
    pub(super) portable_digest: u64,
    /// Whether the command gets the values from which the output's name is built. If it does not, a column that names
    /// the output is only a destination, and no input file.
    pub(super) passes_name: bool,
    pub(super) sizes: Arc<Sizes>,
    /// The outputs of which an attempt has not counted, because their disk was full.
    pub(super) excused: Arc<Mutex<HashSet<PathBuf>>>,
    pub(super) sharing: Arc<Sharing>,
    /// When this process started, in nanoseconds since 1970.
    pub(super) started_at: i128,
    pub is_forced: bool,
    pub on_change: Option<OnChange>,
    pub extra_files: Option<ExtraFiles>,
    /// Whether the command gets copies of the input files, as under `--transfer`.
    pub works_on_copies: bool,
    /// The templates of further input files, from `--transferfile`.
    pub companions: Vec<OutputTemplate>,
}

impl OutputSettings {
    pub fn new(template: OutputTemplate, command: &[OsString]) -> Self {
        let directories = [
            working_directory().unwrap_or_default(),
            env::current_dir().unwrap_or_default(),
        ];
        Self {
            command_line: command.join(" ".as_ref()),
            command_digest: short_digest(command.join("\0".as_ref()).as_encoded_bytes()),
            portable_digest: portable_digest(command, directories),
            passes_name: template.has_placeholders_of(command),
            template,
            sizes: Arc::default(),
            excused: Arc::default(),
            sharing: Arc::default(),
            started_at: UNIX_EPOCH
                .elapsed()
                .map_or(0, |time| time.as_nanos().try_into().unwrap_or(0)),
            is_forced: false,
            on_change: None,
            extra_files: None,
            works_on_copies: false,
            companions: Vec::new(),
        }
    }

    pub fn template(&self) -> &OutputTemplate {
        &self.template
    }
}
