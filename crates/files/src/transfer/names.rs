//! Chooses the names that travel, and the names that may come back.

use crate::output_file::shown;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};
use wq_template::{OutputTemplate, Syntax};

/// Returns `path` without its `.` components, if it names something below the working directory.
pub(super) fn below_directory(path: &Path) -> Option<PathBuf> {
    let mut name = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(part) => name.push(part),
            Component::CurDir => {}
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return None,
        }
    }

    Some(name).filter(|name| !name.as_os_str().is_empty())
}

/// Returns those of `paths` that are below the working directory, without those that are inside another.
pub(super) fn outermost<'a>(paths: impl Iterator<Item = &'a PathBuf>) -> Vec<PathBuf> {
    let names: BTreeSet<_> = paths.filter_map(|path| below_directory(path)).collect();

    let is_outermost = |name: &&PathBuf| !name.ancestors().skip(1).any(|up| names.contains(up));
    names.iter().filter(is_outermost).cloned().collect()
}

/// Returns the names that travel for an input, given the `existing` files among its values. Fails if the input has
/// files, and none of them can travel.
pub(super) fn of_input(existing: &[PathBuf], body: &[u8]) -> Result<Vec<PathBuf>, String> {
    let names = outermost(existing.iter());
    if !names.is_empty() {
        return Ok(names);
    }

    // Tables have columns such as `.` or `/` that mean no directory.
    let is_meant =
        |path: &&PathBuf| path.file_name().is_some() || path.as_os_str().as_encoded_bytes() == body;
    match existing.iter().find(is_meant) {
        None => Ok(names),
        Some(path) => Err(cannot_travel(path)),
    }
}

pub(super) fn cannot_travel(path: &Path) -> String {
    format!(
        "`{}` cannot travel, because --transfer copies only what is below the working directory; run the job in a \
         directory above the inputs, and list them by relative names without `..`",
        shown(path)
    )
}

/// Returns a template that gives `name` for the input `body`, if `name` is named after one of the input's values.
pub(super) fn template_for(name: &Path, syntax: &Syntax, body: &[u8]) -> Option<Vec<u8>> {
    let name = below_directory(name)?;
    let placeholders = ["{}", "{1}", "{2}", "{3}", "{.}", "{1.}", "{2.}", "{3.}"];

    placeholders.into_iter().find_map(|placeholder| {
        let value = OutputTemplate::new(placeholder.as_bytes(), syntax.clone())
            .path(body)
            .ok()?;
        let value = below_directory(&value)?;

        let rest = name
            .as_os_str()
            .as_encoded_bytes()
            .strip_prefix(value.as_os_str().as_encoded_bytes())?;
        let is_new_word = !rest.first().is_some_and(u8::is_ascii_alphanumeric);
        is_new_word.then(|| [placeholder.as_bytes(), rest].concat())
    })
}

/// Whether `--extra-files keep` brings back a file with this `name` from beside `output`.
pub(super) fn is_extra_of(name: &OsStr, output: &Path) -> bool {
    let stem = output.file_stem().map(OsStr::as_encoded_bytes);
    let has_stem = stem.is_some_and(|stem| name.as_encoded_bytes().starts_with(stem));
    has_stem && Some(name) != output.file_name()
}

/// Whether a symbolic link to `target` stays inside a tree, if the link is `depth` directories below that tree's root.
///
/// `..` may stand only at the start. After another name, which may be a link itself, `..` could lead anywhere.
pub(super) fn stays_inside(target: &Path, depth: usize) -> bool {
    let components: Vec<_> = target
        .components()
        .filter(|component| *component != Component::CurDir)
        .collect();

    let steps_up = components
        .iter()
        .take_while(|component| **component == Component::ParentDir)
        .count();
    let only_descends = components[steps_up..]
        .iter()
        .all(|component| matches!(component, Component::Normal(_)));
    steps_up <= depth && only_descends
}

#[cfg(test)]
mod tests {
    use super::*;

    fn travelling(values: &str, body: &str) -> Result<String, String> {
        let existing: Vec<PathBuf> = values.split_whitespace().map(PathBuf::from).collect();
        let names = of_input(&existing, body.as_bytes())?;

        let names: Vec<_> = names.iter().map(|name| shown(name)).collect();
        Ok(names.join(" "))
    }

    #[test]
    fn names_below_the_directory_travel_once() {
        for (values, names) in [
            ("", ""),
            ("./a/b a/b", "a/b"),
            ("a/b/c a a.b", "a a.b"),
            ("/data/ref a", "a"),
            (". / ..", ""),
        ] {
            assert_eq!(travelling(values, "row"), Ok(names.to_owned()), "{values}");
        }
    }

    #[test]
    fn an_input_whose_only_files_are_elsewhere_fails() {
        for body in ["/data/a", "../a", "a/../b", "."] {
            assert!(travelling(body, body).is_err(), "{body}");
        }
    }

    #[test]
    fn a_link_may_go_up_only_at_its_start_and_only_to_the_root() {
        for (target, depth, stays) in [
            ("a/b", 0, true),
            ("./../a", 1, true),
            ("../a", 0, false),
            ("../../a", 1, false),
            ("a/..", 5, false),
            ("/a", 5, false),
        ] {
            assert_eq!(stays_inside(Path::new(target), depth), stays, "{target}");
        }
    }
}
