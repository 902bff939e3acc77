//! Finds out whether two names that differ only in case are one file.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Returns `name` in lower case.
pub(super) fn folded(name: &Path) -> PathBuf {
    match name.to_str() {
        Some(text) => text.to_lowercase().into(),
        None => name.as_os_str().to_ascii_lowercase().into(),
    }
}

/// Remembers which directories ignore case.
#[derive(Default)]
pub(super) struct CaseProbe {
    results: HashMap<PathBuf, bool>,
}

impl CaseProbe {
    /// Whether the disk that will hold `output` ignores case. This creates a file for a moment, so it is asked only
    /// about names that would collide.
    pub(crate) fn ignores_case(&mut self, output: &Path) -> bool {
        let Some(directory) = output
            .ancestors()
            .skip(1)
            .find(|ancestor| ancestor.is_dir())
        else {
            return false;
        };
        *self
            .results
            .entry(directory.to_owned())
            .or_insert_with(|| probe(directory))
    }
}

fn probe(directory: &Path) -> bool {
    let Ok(file) = tempfile::Builder::new()
        .prefix(".wq-case-")
        .tempfile_in(directory)
    else {
        return false;
    };

    let name = file.path().file_name().unwrap_or_default();
    directory.join(name.to_ascii_uppercase()).exists()
}
