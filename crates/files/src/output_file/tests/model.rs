//! Random histories of one input on a real disk. Every file of the user's has a content of its own, so the model is the
//! set of contents that must still exist somewhere.

use super::*;
use crate::output_file::ExtraFiles;
use crate::output_file::stamp::WITHOUT_ATTRIBUTES;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};
use tempfile::TempDir;

/// What a command does after it has written its result.
#[derive(Clone, Copy, Debug)]
enum Effect {
    Nothing,
    AddsExtraFile,
    /// Moves an input file beside `{out}`.
    Moves,
    /// Moves an input file beside `{out}`, and a new file takes its name, as when a log is rotated.
    Rotates,
    /// Deletes an input file, after copying it beside `{out}`.
    Deletes,
    /// Moves an input file to `{out}`.
    Consumes,
    /// The user changes an input file while the command runs.
    IsOvertaken,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The user writes this input file. Its time lies in the past or in the future.
    Writes {
        file: u8,
        is_old: bool,
    },
    DeletesOutput,
    /// The user writes the output, which changes its size.
    EditsOutput,
    /// A call, whose worker is killed if `end` is `None`.
    Calls {
        effect: Effect,
        end: Option<bool>,
        is_forced: bool,
        extra_files: Option<ExtraFiles>,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let effects = vec![
        Effect::Nothing,
        Effect::Nothing,
        Effect::AddsExtraFile,
        Effect::Moves,
        Effect::Rotates,
        Effect::Deletes,
        Effect::Consumes,
        Effect::IsOvertaken,
    ];
    let ends = vec![Some(true), Some(true), Some(false), None];
    let choices = vec![None, Some(ExtraFiles::Keep), Some(ExtraFiles::Delete)];
    let call = (
        select(effects),
        select(ends),
        any::<bool>(),
        select(choices),
    );

    prop_oneof![
        2 => (0..3u8, any::<bool>()).prop_map(|(file, is_old)| Step::Writes { file, is_old }),
        1 => Just(Step::DeletesOutput),
        1 => Just(Step::EditsOutput),
        5 => call.prop_map(|(effect, end, is_forced, extra_files)| Step::Calls { effect, end, is_forced, extra_files }),
    ]
}

struct World {
    root: TempDir,
    input: PathBuf,
    is_directory: bool,
    has_attributes: bool,
    versions: u32,
    /// The user's contents that neither the user nor a successful command has removed.
    precious: BTreeSet<String>,
    /// Whether the input file was rewritten while the current output was made, which looks like the command's own edit.
    was_overtaken: bool,
    is_edited: bool,
    /// The deleted files stay open, so that the history does not depend on when the disk reuses an inode number.
    deleted: Vec<File>,
}

impl World {
    fn new(is_directory: bool, has_attributes: bool) -> Self {
        WITHOUT_ATTRIBUTES.set(!has_attributes);
        let root = TempDir::new().unwrap();
        let mut world = Self {
            input: root.path().join("a"),
            root,
            is_directory,
            has_attributes,
            versions: 0,
            precious: BTreeSet::new(),
            was_overtaken: false,
            is_edited: false,
            deleted: Vec::new(),
        };

        for file in 0..3 {
            world.write(&world.input_file(file), true);
        }
        world
    }

    fn input_file(&self, file: u8) -> PathBuf {
        match file {
            _ if !self.is_directory => self.input.clone(),
            0 => self.input.join("deep/0"),
            _ => self.input.join(file.to_string()),
        }
    }

    /// Notes that the user has agreed to lose the content of `path`.
    fn give_up(&mut self, path: &Path) {
        if let Ok(content) = fs::read_to_string(path) {
            self.precious.remove(&content);
        }
    }

    fn output(&self) -> PathBuf {
        self.input.with_extension("out")
    }

    fn edit_output(&mut self) {
        if !self.output().exists() {
            return;
        }
        self.give_up(&self.output());

        self.versions += 1;
        let content = format!("the user's own edit, number {:04}", self.versions);
        fs::write(self.output(), &content).unwrap();
        self.precious.insert(content);
        self.is_edited = true;
    }

    /// Gives the user's file `path` a new content. The older content is the user's to overwrite.
    fn write(&mut self, path: &Path, is_old: bool) {
        self.give_up(path);

        self.versions += 1;
        let content = format!("content {:04}", self.versions);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, &content).unwrap();
        self.precious.insert(content);

        let seconds = u64::from(self.versions) + if is_old { 0 } else { 4_000_000_000 };
        File::open(path)
            .unwrap()
            .set_modified(UNIX_EPOCH + Duration::from_secs(seconds))
            .unwrap();
    }

    fn call(&mut self, settings: &OutputSettings, effect: Effect, end: Option<bool>) {
        let input = self.input.clone();
        let target = target(settings, &input);
        let mut warnings = Vec::new();

        // `--force` replaces an output that can be made again. Without stamps every call does, with its extra files.
        if settings.is_forced || !self.has_attributes {
            self.give_up(&self.output());
        }
        if !self.has_attributes && self.output().exists() {
            self.give_up(&self.input.with_extension("extra"));
        }

        match Attempt::start(&target, &mut warnings) {
            // An input fails once for a killed attempt that has taken its file.
            Err(error) => {
                assert!(format!("{error:?}").contains("is gone"), "{error:?}");
                return assert!(!warnings.is_empty());
            }
            Ok(Start::Skip(_)) => {}
            Ok(Start::Run(attempt)) => {
                let content = self.run_command(attempt.path(), effect);
                let command = match end {
                    None => return,
                    Some(true) => CommandEnd::Succeeded,
                    Some(false) => CommandEnd::Failed,
                };
                if matches!(
                    attempt.finish(command, &mut warnings),
                    AttemptEnd::Failed { .. } | AttemptEnd::HasExtraFiles(_)
                ) {
                    return;
                }

                let deletes_extra = settings.extra_files == Some(ExtraFiles::Delete)
                    && matches!(effect, Effect::Moves | Effect::Rotates);
                if let Some(content) =
                    content.filter(|_| deletes_extra || matches!(effect, Effect::Deletes))
                {
                    self.precious.remove(&content);
                }

                self.is_edited = false;
                self.was_overtaken = matches!(effect, Effect::IsOvertaken | Effect::Rotates);
            }
        }

        self.check_output(&target.path);
    }

    /// Does what a command does, and returns the content that it has read.
    fn run_command(&mut self, out: &Path, effect: Effect) -> Option<String> {
        let mut files = (0..3).map(|file| self.input_file(file));
        let file = files.find(|file| file.exists());
        let content = file.as_ref().map(|file| fs::read_to_string(file).unwrap());
        fs::write(
            out,
            format!("made from {}", content.as_deref().unwrap_or("nothing")),
        )
        .unwrap();

        let file = file?;
        let extra = out.with_extension("extra");
        match effect {
            Effect::Nothing => {}
            Effect::AddsExtraFile => fs::write(extra, "index").unwrap(),
            Effect::Moves => fs::rename(file, extra).unwrap(),
            Effect::Rotates => {
                fs::rename(&file, extra).unwrap();
                self.write(&file, true);
            }
            Effect::Deletes => {
                fs::copy(&file, extra).unwrap();
                self.deleted.push(File::open(&file).unwrap());
                fs::remove_file(file).unwrap();
            }
            Effect::Consumes => fs::rename(file, out).unwrap(),
            Effect::IsOvertaken => self.write(&file, true),
        }
        content
    }

    /// Checks the output after a call that has succeeded.
    fn check_output(&self, output: &Path) {
        let result = fs::read_to_string(output).unwrap();
        let Ok(input) = fs::read_to_string(&self.input) else {
            return;
        };

        if self.has_attributes && !self.was_overtaken && !self.is_edited {
            assert_eq!(result, format!("made from {input}"));
        }
    }

    fn check_contents(&self) {
        let mut missing = self.precious.clone();
        let mut pending = vec![self.root.path().to_owned()];
        while let Some(path) = pending.pop() {
            if let Ok(entries) = fs::read_dir(&path) {
                pending.extend(entries.map(|entry| entry.unwrap().path()));
            } else if let Ok(content) = fs::read_to_string(&path) {
                missing.remove(&content);
            }
        }

        assert!(missing.is_empty(), "lost: {missing:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(99),
        failure_persistence: None,
        cases: 1000,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_content_is_lost_and_no_stamped_output_is_stale(
        is_directory: bool,
        has_attributes: bool,
        steps in proptest::collection::vec(step(), 1..14),
    ) {
        let mut world = World::new(is_directory, has_attributes);
        for step in steps {
            match step {
                Step::Writes { file, is_old } => world.write(&world.input_file(file), is_old),
                Step::DeletesOutput => {
                    world.give_up(&world.output());
                    let _ = fs::remove_file(world.output());
                }
                Step::EditsOutput => world.edit_output(),
                Step::Calls { effect, end, is_forced, extra_files } => {
                    let mut settings = settings("a");
                    settings.is_forced = is_forced;
                    settings.extra_files = extra_files;
                    world.call(&settings, effect, end);
                }
            }
            world.check_contents();
        }
    }
}

#[test]
fn a_rotated_input_that_was_kept_as_an_extra_file_is_not_replaced_by_the_next() {
    let mut world = World::new(false, true);
    let mut settings = settings("a");
    settings.is_forced = true;
    settings.extra_files = Some(ExtraFiles::Keep);

    for _ in 0..2 {
        world.call(&settings, Effect::Rotates, Some(true));
        world.check_contents();
    }
}
