//! The `--output` file of an input, and the facts that decide whether that file is made.

use super::file_info::{FileInfo, Version, is_older};
use super::mark::Mark;
use super::rules::{self, Decision, Facts, Found, Skip};
use super::settings::OutputSettings;
use super::stamp::{Role, Stamp};
use super::warning::Warning;
use super::{parent, shown, staging, tree};
use std::ffi::OsStr;
use std::fmt;
use std::path::{Path, PathBuf};
use wq_base::escape;
use wq_base::outdated::OnChange;
use wq_template::OUT_COLUMN;

pub struct Target<'a> {
    pub(super) settings: &'a OutputSettings,
    pub(super) path: PathBuf,
    /// The values of the input that may name files: the whole input, its columns or fields, and its companions.
    names: Vec<PathBuf>,
    pub(super) body: &'a [u8],
}

/// An existing file or directory that an input names.
pub(super) struct Source {
    /// The position of the name among the input's values.
    pub index: usize,
    pub path: PathBuf,
    pub file: FileInfo,
}

/// The files of one input at one moment.
pub(super) struct Survey {
    pub output: Option<FileInfo>,
    /// The sources other than the output.
    pub sources: Vec<Source>,
    /// The positions of the values that name the output itself, and that the command gets.
    pub own_inputs: Vec<usize>,
    /// How many other values name the output.
    destinations: usize,
}

impl Survey {
    /// Returns the input files. Directories do not count, because writing an output into a directory changes its time.
    pub(super) fn input_files(&self) -> impl Iterator<Item = &Source> {
        self.sources.iter().filter(|source| source.file.is_file())
    }

    pub(super) fn input_versions(&self) -> Vec<Version> {
        self.input_files().map(|input| input.file.version).collect()
    }

    /// Counts the input's values that name something which exists.
    pub(super) fn count(&self) -> usize {
        self.sources.len() + self.own_inputs.len() + self.destinations
    }
}

impl<'a> Target<'a> {
    /// Determines the output file for the input with this `body`. Fails if the input can have no output file.
    pub fn new(settings: &'a OutputSettings, body: &'a [u8]) -> Result<Self, String> {
        let template = &settings.template;
        if template.hides_field(body) {
            return Err(OUT_COLUMN.to_owned());
        }

        let path = template.path(body)?;
        let mut names = template.named_paths(body);
        for companion in settings
            .companions
            .iter()
            .flat_map(|companion| companion.path(body))
        {
            if companion != path && !names.contains(&companion) {
                names.push(companion);
            }
        }

        Ok(Self {
            settings,
            path,
            names,
            body,
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether `file` is spelled like the output, or like a file that the input names.
    pub fn concerns(&self, file: &Path) -> bool {
        let plain = |path: &'_ Path| path.strip_prefix(".").unwrap_or(path).to_owned();
        let file = plain(file);
        self.names
            .iter()
            .chain([&self.path])
            .any(|name| plain(name) == file)
    }

    /// Returns the values of the input that may name files.
    pub fn names(&self) -> &[PathBuf] {
        &self.names
    }

    /// Returns why the input would not run, or `None` if it would.
    pub fn skip(&self) -> Option<Skip> {
        match rules::judge(self.facts(&self.survey())) {
            Decision::Skip(skip) => Some(skip),
            Decision::Make | Decision::Refuse => None,
        }
    }

    /// Whether the input would not run.
    pub fn is_skipped(&self) -> bool {
        self.skip().is_some()
    }

    /// Whether an earlier attempt has left something that the next attempt must look at, even if its input is skipped.
    pub fn has_leftovers(&self) -> bool {
        let is_settled = |directory: &PathBuf| Mark::of(directory) == Some(Mark::Kept(0));
        !staging::list(&self.path).iter().all(is_settled)
    }

    /// Does what is due for an input that has this `skip`: records that its output is accepted, or returns a warning.
    pub fn on_skip(&self, skip: Skip) -> Option<Warning> {
        let output = || self.path.clone();
        match skip {
            Skip::UpToDate | Skip::Outdated(_) => None,
            Skip::Accepted => {
                // An input file that has changed since the verdict must not be stamped as accepted.
                let survey = self.survey();
                if rules::judge(self.facts(&survey)) == Decision::Skip(skip) {
                    self.stamp_as_accepted(&survey);
                }
                None
            }
            Skip::InPlace if self.settings.is_forced => Some(Warning::InPlaceWithForce(output())),
            Skip::InPlace => Some(Warning::InPlace(output())),
            Skip::StaleDirectory => {
                let survey = self.survey();
                let newest = survey
                    .input_files()
                    .max_by_key(|input| input.file.version.modified)?;
                Some(Warning::StaleDirectory {
                    input: newest.path.clone(),
                    output: output(),
                })
            }
        }
    }

    /// Returns the values that the command gets, and that may name the output itself, because they end in its name.
    pub fn possible_own_inputs(&self) -> impl Iterator<Item = &PathBuf> {
        let has_same_name = |name: &&PathBuf| name.file_name() == self.path.file_name();
        self.names
            .iter()
            .filter(has_same_name)
            .filter(|name| self.is_read(name))
    }

    /// Returns the error message for an input whose output equals, contains or is inside the output of the input at
    /// `position`.
    pub fn conflict_with(&self, position: u64) -> String {
        let advice = if self.settings.template.has_columns() {
            "add a column to --output that differs between the two".to_owned()
        } else {
            let extension = self.path.extension().unwrap_or(OsStr::new("out"));
            let extension = escape(extension.as_encoded_bytes());
            format!("keep each input's directory and extension, as in `--output {{}}.{extension}`")
        };

        // A summary cuts the middle out of a long error, but keeps an end of this length.
        format!(
            "its output `{self}` belongs to input {position}, or one output is inside the other; {advice}"
        )
    }

    pub(super) fn survey(&self) -> Survey {
        let mut survey = Survey {
            output: FileInfo::of(&self.path),
            sources: Vec::new(),
            own_inputs: Vec::new(),
            destinations: 0,
        };

        for (index, path) in self.names.iter().cloned().enumerate() {
            let Some(file) = FileInfo::of_file_or_link(&path) else {
                continue;
            };
            let is_same_file = survey
                .output
                .is_some_and(|output| output.identity == file.identity);
            if !(is_same_file && self.is_output(&path, &file)) {
                survey.sources.push(Source { index, path, file });
            } else if self.is_read(&path) {
                survey.own_inputs.push(index);
            } else {
                survey.destinations += 1;
            }
        }
        survey
    }

    /// Gathers what `rules::judge` needs to decide whether the command must run.
    pub(super) fn facts(&self, survey: &Survey) -> Facts {
        self.facts_about(survey.output.as_ref(), survey)
    }

    /// Like [`Self::facts`], for an `output` that may be newer than the `survey`.
    pub(super) fn facts_about(&self, output: Option<&FileInfo>, survey: &Survey) -> Facts {
        let is_input = !survey.own_inputs.is_empty();
        let OutputSettings {
            is_forced,
            on_change,
            ..
        } = *self.settings;
        let Some(output) = output else {
            return Facts {
                found: Found::Nothing,
                origin: None,
                is_older_than_input: false,
                is_input,
                holds_input: false,
                is_forced,
                on_change,
            };
        };

        let found = self.classify(output);
        let is_inside_output = |source: &Source| tree::contains(&self.path, &source.path);
        let may_replace = is_forced || on_change == Some(OnChange::Run);
        let holds_input =
            may_replace && found == Found::Directory && survey.sources.iter().any(is_inside_output);

        let origin = self.origin(output, survey);
        let is_older_than_input = survey
            .input_files()
            .any(|input| is_older(output.version.modified, input.file.version.modified));
        Facts {
            found,
            origin,
            is_older_than_input,
            is_input,
            holds_input,
            is_forced,
            on_change,
        }
    }

    fn classify(&self, output: &FileInfo) -> Found {
        if output.is_file() && output.version.size == 0 {
            Found::EmptyFile
        } else if output.is_file() {
            Found::File
        } else if !output.is_directory() {
            Found::Nothing
        } else if tree::is_empty(&self.path) {
            Found::EmptyDirectory
        } else {
            Found::Directory
        }
    }

    /// Whether replacing the output would replace the file at `name`, which leads to the same `file` as the output. It
    /// would not if the output is only a link to that file.
    fn is_output(&self, name: &Path, file: &FileInfo) -> bool {
        let has_other_names = self.path.is_symlink() || (file.is_file() && file.links > 1);
        if !has_other_names {
            return true;
        }

        let leads_to_output = name
            .canonicalize()
            .is_ok_and(|real| is_same_entry(&real, &self.path));
        leads_to_output || is_same_entry(name, &self.path)
    }

    /// Whether the command gets the input's value `name`.
    fn is_read(&self, name: &Path) -> bool {
        self.settings.passes_name || name.as_os_str().as_encoded_bytes() == self.body
    }
}

impl fmt::Display for Target<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shown(&self.path))
    }
}

/// To whom an existing file belongs, as far as its stamp shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The file has no stamp, or has changed since.
    User,
    /// The file was made from no other file, as a download is.
    Itself,
    /// The file was made from input files.
    OtherInput,
}

/// Returns to whom the file at `path` belongs, or `None` if it does not exist.
pub fn owner_of(path: &Path) -> Option<Owner> {
    let file = FileInfo::of(path)?;
    let stamp = Stamp::read(path, Role::Output).filter(|stamp| stamp.is_intact(&file));

    Some(match stamp {
        None => Owner::User,
        Some(stamp) if stamp.inputs.is_empty() => Owner::Itself,
        Some(_) => Owner::OtherInput,
    })
}

/// Whether the file at `path` has been kept as an extra file of some output.
pub fn is_extra_file(path: &Path) -> bool {
    Stamp::read(path, Role::Extra).is_some()
}

/// Whether two paths are spellings of one name in one directory.
fn is_same_entry(first: &Path, second: &Path) -> bool {
    if first.file_name() != second.file_name() {
        return false;
    }
    let directory = |path| FileInfo::of(parent(path)).map(|directory| directory.identity);
    directory(first).is_some_and(|identity| Some(identity) == directory(second))
}
