//! Compares an input with what the stamp and the details of its output say, and writes both.

use super::details::{Details, Directory, FileName};
use super::file_info::{FileInfo, Version};
use super::maker::{self, Prefix, without_spelling};
use super::rules::{Inputs, Origin};
use super::stamp::{self, CONSUMED, Role, Stamp};
use super::target::{Source, Survey, Target};
use super::tree;
use crate::content::{content_digest, short_digest};
use std::path::{Path, PathBuf};
use wq_base::outdated::OnChange;

impl Target<'_> {
    /// Returns how `output` was made, if it has a stamp of its own.
    pub(super) fn origin(&self, output: &FileInfo, survey: &Survey) -> Option<Origin> {
        // An output that is a link to an input file has the stamp of that file, if any.
        let is_linked_to_output = |source: &Source| source.file.identity == output.identity;
        if survey.sources.iter().any(is_linked_to_output) {
            return None;
        }

        let stamp = Stamp::read(&self.path, Role::Output)?;
        let origin = self.origin_by_stamp(&stamp, output, survey);

        // The stamp suffices for the usual input, which is a single file.
        let is_single_file = !self.has_columns() && !stamp.inputs.is_empty();
        if is_single_file && origin.inputs == Inputs::Same && origin.is_same_command {
            return Some(origin);
        }

        Some(match Details::read(&self.path) {
            Some(details) => self.origin_by_details(origin, &details, survey),
            None => origin,
        })
    }

    fn origin_by_stamp(&self, stamp: &Stamp, output: &FileInfo, survey: &Survey) -> Origin {
        let inputs = stamp::compare(&stamp.inputs, &survey.input_versions());
        let command = self.settings.command_digest;

        // An older stamp has no values. If an input file is gone, its name would look like a new value.
        let has_known_values = stamp.maker != command && inputs == Inputs::Same;
        Origin {
            inputs,
            is_same_command: maker::is_same_command(stamp.maker, command),
            has_other_values: has_known_values
                && self.has_columns()
                && stamp.maker != self.maker(survey, Prefix::Any)
                && stamp.maker != self.maker(survey, Prefix::Real),
            is_other_input: false,
            is_source_gone: false,
            may_hold_later_work: output.is_directory(),
            has_consumed: stamp.has_consumed(),
            is_intact: stamp.is_intact(output),
        }
    }

    /// Corrects and completes what the stamp alone has said.
    fn origin_by_details(&self, by_stamp: Origin, details: &Details, survey: &Survey) -> Origin {
        let inputs = match &details.grown {
            Some(grown) if stamp::compare(grown, &survey.input_versions()) != Inputs::Changed => {
                Inputs::Grown
            }
            _ if by_stamp.inputs == Inputs::Changed && has_same_contents(details, survey) => {
                Inputs::Same
            }
            _ => by_stamp.inputs,
        };

        // A value that named a file is no other value just because the file is gone.
        let mut files = plain_names(survey.input_files());
        let mut former_files = details.paths();
        former_files.retain(|file| !files.contains(file));
        files.extend_from_slice(&former_files);

        let [typed, plain] = self.value_digests(&files);
        let is_same_text = typed == details.values[0];
        let has_same_values =
            is_same_text || plain == details.values[1] || self.is_moved_directory(details, survey);

        // A file that is gone may have had any spelling.
        let has_lost_file = inputs != Inputs::Same && former_files.iter().any(|file| is_gone(file));
        let may_name_lost_file = has_lost_file && inputs != Inputs::Changed;
        let has_other_name = !has_same_values && !self.has_columns() && !may_name_lost_file;
        let has_other_file = inputs == Inputs::Changed && !former_files.is_empty() && !is_same_text;

        // Walking the directory takes time, and matters only if `--changed run` replaces it.
        let is_as_made = self.settings.on_change == Some(OnChange::Run)
            && details
                .tree
                .is_some_and(|made| made == tree::digest(&self.path));

        Origin {
            inputs,
            is_same_command: by_stamp.is_same_command
                || details.command == self.settings.portable_digest,
            has_other_values: !has_same_values && self.has_columns(),
            is_other_input: has_other_name || has_other_file,
            is_source_gone: has_lost_file || (has_other_name && details.files.is_empty()),
            may_hold_later_work: by_stamp.may_hold_later_work && !is_as_made,
            ..by_stamp
        }
    }

    /// Returns the digest of the command for the output's stamp. A single value has no place there.
    pub(super) fn maker(&self, survey: &Survey, prefix: Prefix) -> u64 {
        let command = self.settings.command_digest;
        if !self.has_columns() {
            return command;
        }

        let files: Vec<&Path> = survey.input_files().map(|input| &*input.path).collect();
        maker::with_values(command, &self.passed_values(), &files, prefix)
    }

    /// Returns the details of an `output` that is made now, from input files with these [`plain_names`].
    pub(super) fn details(&self, output: &FileInfo, survey: &Survey, files: &[PathBuf]) -> Details {
        Details {
            command: self.settings.portable_digest,
            values: self.value_digests(files),
            files: files.iter().map(|file| FileName::of(file)).collect(),
            directory: self.input_directory(survey),
            contents: output.is_directory().then(|| contents(survey)).flatten(),
            ..Details::default()
        }
    }

    /// Stamps the existing output as if this command had made it from the input as it is in `survey`. If the output
    /// cannot be stamped, it stays outdated.
    pub(super) fn stamp_as_accepted(&self, survey: &Survey) {
        let (Some(output), Some(mut stamp)) =
            (&survey.output, Stamp::read(&self.path, Role::Output))
        else {
            return;
        };
        let old = Details::read(&self.path).unwrap_or_default();

        // The output must go on showing that it was made from files that are gone.
        let current = survey.input_versions();
        let mut files = plain_names(survey.input_files());
        let has_consumed = stamp.has_consumed();
        let left = old.grown.as_ref().unwrap_or(&stamp.inputs);
        if stamp::compare(left, &current) == Inputs::Fewer {
            stamp.inputs = left.clone();
            files.extend(old.paths().into_iter().filter(|file| is_gone(file)));
        } else {
            stamp.inputs = current;
            stamp.inputs.extend(has_consumed.then_some(CONSUMED));
        }
        stamp.maker = self.maker(survey, Prefix::Any);

        let details = Details {
            tree: old.tree,
            ..self.details(output, survey, &files)
        };
        if stamp.overwrite(&self.path) {
            details.write(&self.path);
        }
    }

    fn has_columns(&self) -> bool {
        self.settings.template.has_columns()
    }

    /// Returns the values that the command gets. A single value counts once, however often the command has it.
    fn passed_values(&self) -> Vec<Vec<u8>> {
        if !self.has_columns() {
            return vec![self.body.to_vec()];
        }
        self.settings
            .template
            .passed_values(&self.settings.command_line, self.body)
    }

    /// Returns the digests of [`Details::values`], for input files with these [`plain_names`].
    fn value_digests(&self, files: &[PathBuf]) -> [u64; 2] {
        let values = self.passed_values();
        [
            short_digest(&values.join(&0)),
            maker::plain_digest(&values, files),
        ]
    }

    /// Describes the directory that the input is, if the input is a single value.
    fn input_directory(&self, survey: &Survey) -> Option<Directory> {
        let source = survey.sources.first()?;
        let is_input = !self.has_columns() && source.index == 0 && source.file.is_directory();

        is_input.then(|| Directory {
            name: FileName::of(&without_spelling(&source.path, Prefix::Any)),
            birth: source.file.birth(),
            modified: source.file.version.modified,
        })
    }

    /// Whether the input is the directory in `details` under another name. A move to another disk keeps only its time.
    fn is_moved_directory(&self, details: &Details, survey: &Survey) -> bool {
        let (Some(old), Some(new)) = (&details.directory, self.input_directory(survey)) else {
            return false;
        };
        old.birth == new.birth || (old.modified == new.modified && is_gone(&old.name.to_path()))
    }
}

fn is_gone(file: &Path) -> bool {
    FileInfo::of(file).is_none()
}

/// Returns the names of `files` without their spelling, and without repetitions.
pub(super) fn plain_names<'a>(files: impl Iterator<Item = &'a Source>) -> Vec<PathBuf> {
    let mut names = Vec::new();
    for file in files {
        let name = without_spelling(&file.path, Prefix::Any);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn has_same_contents(details: &Details, survey: &Survey) -> bool {
    details.contents.is_some() && details.grown.is_none() && details.contents == contents(survey)
}

/// Returns a digest of the contents of all input files, unless one of them has none.
fn contents(survey: &Survey) -> Option<u64> {
    let mut digests = Vec::new();
    for input in survey.input_files() {
        let Version { size, .. } = input.file.version;
        digests.extend(content_digest(&input.path, size)?.to_be_bytes());
    }
    Some(short_digest(&digests))
}
