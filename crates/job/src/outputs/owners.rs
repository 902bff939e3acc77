//! Decides which input of a list may create which `--output` file.
//!
//! A listed file of the user's that is its own output owns itself, wherever it stands in the list. Another input
//! with that output is skipped if the file is up to date by its time, and fails if not. Otherwise the first
//! input that names an output file owns that file. An owner from an earlier run keeps its file if that input has
//! succeeded or if the file exists.
//!
//! One input's output may not be a directory that contains another input's output: once created as a parent, the
//! directory would count as up to date. To detect this, the first input whose output is below a directory also owns
//! that directory, which is stored under its name plus a final slash.

use super::case::{CaseProbe, folded};
use super::real_parents::{RealParents, resolve};
use ring::digest::{SHA256, digest};
use std::collections::{HashMap, VecDeque};
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use wq_files::output_file;
use wq_files::output_file::{OutputSettings, Target};
use wq_sender::ListRecord;
use wq_template::OutputTemplate;

type OutputDigest = [u8; 16];

/// The reservation of one name for one input.
#[derive(Clone, Copy, Default)]
pub(super) struct Claim {
    pub(super) output: OutputDigest,
    /// The digest of the input. Equal inputs share their output.
    pub(super) input: [u8; 8],
    pub(super) position: u64,
}

#[derive(Clone, Copy)]
struct Owner {
    input: [u8; 8],
    position: u64,
    /// Whether this input reserved its `--output` file in an earlier run of the job, and has not succeeded. The file
    /// may exist nevertheless, if it was made just before a crash.
    is_unfinished: bool,
    /// Whether the input is the file itself.
    is_listed_file: bool,
}

/// Maps each `--output` file to the one input that may create it.
pub(super) struct Owners {
    settings: OutputSettings,
    by_name: HashMap<OutputDigest, Owner>,
    /// The owners of the names with capital letters, by their names in lower case.
    by_folded_name: HashMap<OutputDigest, Owner>,
    case_probe: CaseProbe,
    /// The real path of the directory in which the commands run.
    workdir: PathBuf,
    is_in_workdir: bool,
    real_parents: RealParents,
}

impl Owners {
    pub(super) fn new(settings: OutputSettings, workdir: &Path) -> Self {
        Self {
            settings,
            by_name: HashMap::new(),
            by_folded_name: HashMap::new(),
            case_probe: CaseProbe::default(),
            workdir: resolve(workdir),
            is_in_workdir: resolve(workdir) == resolve(Path::new(".")),
            real_parents: RealParents::default(),
        }
    }

    pub(super) fn template(&self) -> &OutputTemplate {
        self.settings.template()
    }

    /// Adds the `claim` of an earlier run.
    pub(super) fn restore(&mut self, claim: Claim, has_succeeded: bool) {
        if self.is_free(claim.output) {
            let owner = Owner {
                input: claim.input,
                position: claim.position,
                is_unfinished: !has_succeeded,
                is_listed_file: false,
            };
            self.by_name.insert(claim.output, owner);
        }
    }

    /// Whether `record` would replace a file of the user's that would be its own output if it were listed, as
    /// `a.jpg` is for `a.gif` and `{.}.jpg`. Such a record should be claimed together with the rest of the list.
    pub(super) fn may_replace_later_input(&self, record: &ListRecord) -> bool {
        let Ok(output) = self.template().path(&record.body) else {
            return false;
        };
        let name = output.as_os_str().as_encoded_bytes();
        if name == record.body {
            return false;
        }

        // An input with several columns may list the file in any of them, so the name alone cannot be tried.
        let may_be_own_output = self.template().has_columns()
            || self
                .template()
                .path(name)
                .is_ok_and(|next| next.file_name() == output.file_name());
        if !may_be_own_output
            || output_file::owner_of(&self.workdir.join(&output)) != Some(output_file::Owner::User)
        {
            return false;
        }

        !self.is_skipped(record)
    }

    /// Whether the input `record` is known to succeed without running.
    fn is_skipped(&self, record: &ListRecord) -> bool {
        self.is_in_workdir
            && Target::new(&self.settings, &record.body).is_ok_and(|target| target.is_skipped())
    }

    /// Reserves the `--output` file of each input in `records`, and returns the new claims. If another input has
    /// reserved a record's file, sets the record's `same_output_as` to that input's position instead.
    pub(super) fn claim_all(&mut self, records: &mut VecDeque<ListRecord>) -> Vec<Claim> {
        let mut claims = Vec::new();
        let mut others = Vec::new();
        for record in records {
            match self.owner_of_own_input(record) {
                Some(output_file::Owner::User) => claims.extend(self.claim_own_file(record)),
                // The worker skips this file, and the input that it was made from may make it again.
                Some(output_file::Owner::OtherInput) => {}
                Some(output_file::Owner::Itself) | None => others.push(record),
            }
        }

        for record in others {
            claims.extend(self.claim(record));
        }
        claims
    }

    /// If `record` names an existing file that is its own output, returns to whom that file belongs.
    fn owner_of_own_input(&mut self, record: &ListRecord) -> Option<output_file::Owner> {
        let target = Target::new(&self.settings, &record.body).ok()?;
        let mut real_parent =
            |path: &Path| Some(self.real_parents.of(path, &self.workdir)?.to_owned());

        let mut own_inputs = target.possible_own_inputs();
        own_inputs.find(|name| real_parent(name) == real_parent(target.path()))?;
        output_file::owner_of(&self.workdir.join(target.path()))
    }

    /// Reserves a listed file of the user's for itself, even against an input that has not succeeded in an earlier run.
    fn claim_own_file(&mut self, record: &mut ListRecord) -> Vec<Claim> {
        let Some(name) = self.name_of(&record.body) else {
            return Vec::new();
        };
        let output = as_output(&name);
        if self.is_free(output) {
            self.by_name.remove(&output);
        }

        // The worker skips this file, so it conflicts with no input that has made it.
        let claims = self.claim(record);
        record.same_output_as = None;

        if let Some(owner) = self.by_name.get_mut(&output) {
            owner.is_listed_file |= !claims.is_empty();
        }
        claims
    }

    /// Reserves the `--output` file of `record`, and returns the claims to store. If another input has a conflicting
    /// output, sets `same_output_as` instead.
    fn claim(&mut self, record: &mut ListRecord) -> Vec<Claim> {
        // If the input has no valid output name, the worker reports the error.
        let Some(name) = self.name_of(&record.body) else {
            return Vec::new();
        };
        let claimant = Owner {
            input: short_digest(&record.body),
            position: record.number,
            is_unfinished: false,
            is_listed_file: false,
        };

        let output = as_output(&name);
        if let Some(rival) = self
            .rival(&name, output, claimant)
            .or_else(|| self.rival_in_other_case(&name, claimant))
        {
            // Without a stamp, a listed file may well be what this input has made of an earlier list.
            // The input's own position then tells the worker to skip the input or to fail, but never to run it.
            let may_skip = rival.is_listed_file && self.is_skipped(record);
            let position = if may_skip {
                record.number
            } else {
                rival.position
            };
            record.same_output_as = NonZeroU64::new(position);
            return Vec::new();
        }

        self.reserve(&name, output, claimant)
    }

    /// Reserves the file `name` for `claimant`, and returns the claims to store. `output` is the digest of `name`.
    fn reserve(&mut self, name: &Path, output: OutputDigest, claimant: Owner) -> Vec<Claim> {
        let claim_to = |digest| Claim {
            output: digest,
            input: claimant.input,
            position: claimant.position,
        };

        // Reserve the parent directories too, so that no other input makes a file with a directory's name.
        let mut claims = Vec::new();
        for parent in parents(name).map(as_parent) {
            if self.is_free(parent) {
                self.by_name.insert(parent, claimant);
                claims.push(claim_to(parent));
            }
        }

        if self.is_free(output) {
            self.by_name.insert(output, claimant);
        }
        // The claim to the output is stored even if an equal input has reserved the output before.
        claims.push(claim_to(output));
        claims
    }

    fn is_free(&self, output: OutputDigest) -> bool {
        self.by_name
            .get(&output)
            .is_none_or(|owner| owner.is_unfinished)
    }

    /// Returns another input whose output is `name`, is inside it, or contains it. `output` is the digest of `name`.
    fn rival(&self, name: &Path, output: OutputDigest, own: Owner) -> Option<Owner> {
        let same_name = [(output, name), (as_parent(name), name)];
        let above = parents(name).map(|parent| (as_output(parent), parent));

        same_name
            .into_iter()
            .chain(above)
            .find_map(|(digest, name)| {
                let owner = *self.by_name.get(&digest)?;
                let is_valid =
                    !owner.is_unfinished || self.workdir.join(name).symlink_metadata().is_ok();
                Some(owner).filter(|owner| owner.input != own.input && is_valid)
            })
    }

    /// Returns another input whose output differs from `name` only in case, if the disk ignores case. Notes `name` for
    /// the same check of later inputs.
    fn rival_in_other_case(&mut self, name: &Path, own: Owner) -> Option<Owner> {
        let lower_case = folded(name);
        let has_capitals = lower_case != name;
        if !has_capitals && self.by_folded_name.is_empty() {
            return None;
        }

        let digest = as_output(&lower_case);
        let candidates = [self.by_folded_name.get(&digest), self.by_name.get(&digest)];
        let rival = candidates
            .into_iter()
            .flatten()
            .copied()
            .find(|owner| owner.input != own.input && !owner.is_unfinished);
        if rival.is_some() && self.case_probe.ignores_case(&self.workdir.join(name)) {
            return rival;
        }

        if has_capitals {
            self.by_folded_name.entry(digest).or_insert(own);
        }
        None
    }

    /// Returns the canonical name of an input's output.
    fn name_of(&mut self, body: &[u8]) -> Option<PathBuf> {
        self.canonical_name(&self.template().path(body).ok()?)
    }

    /// Returns the name of the file at `path`, which is the same however its directory is spelled. The name is relative to
    /// the working directory if possible, because that directory may move.
    pub(super) fn canonical_name(&mut self, path: &Path) -> Option<PathBuf> {
        let real = self
            .real_parents
            .of(path, &self.workdir)?
            .join(path.file_name()?);
        Some(real.strip_prefix(&self.workdir).unwrap_or(&real).to_owned())
    }
}

fn parents(name: &Path) -> impl Iterator<Item = &Path> {
    name.ancestors()
        .skip(1)
        .filter(|ancestor| ancestor.file_name().is_some())
}

fn as_output(name: &Path) -> OutputDigest {
    short_digest(name.as_os_str().as_encoded_bytes())
}

fn as_parent(name: &Path) -> OutputDigest {
    as_output(&name.join(""))
}

fn short_digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    hash.as_ref().first_chunk().copied().unwrap_or([0; N])
}
