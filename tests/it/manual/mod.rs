//! The manual is complete, current and correctly linked.

/// The recipe that calls an API, against a server with a rate limit and a quota.
mod api_recipe;

/// The guide's pages for one machine, run as they are printed.
mod guide;

/// Interoperability with the tutorial's Python and PHP programs, in both directions.
mod interop;

/// The tutorial's lessons, numbered as in docs/guide/tutorial.md.
mod lessons;

/// The example on the library's front page.
mod library;

/// The examples in docs/reference/limits.md.
mod limits;

/// The maps of the modules, and the order of their imports.
mod module_map;

/// Single sentences of the reference that no test of their feature holds.
mod promises;

/// The README's examples, in their order.
mod readme;

/// Every recipe in docs/reference/recipes.md, run as it is printed.
mod recipes;

/// docs/guide/several-machines.md, with the broker and each worker in a network namespace of its own.
mod several_machines;

/// The scripts on machines that lack RabbitMQ, and the demo's exit code.
mod stubbed_scripts;

/// `scripts/try`, with the README's first job.
mod try_script;

use crate::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn pages_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.extension().is_some_and(|kind| kind == "md"))
        .collect()
}

/// All pages below `docs/`.
fn manual() -> Vec<PathBuf> {
    let names = ["docs", "docs/guide", "docs/reference", "docs/internals"];
    let directories = names.map(|name| env::root().join(name));
    directories.iter().flat_map(|path| pages_in(path)).collect()
}

/// A page's text without its code blocks.
fn prose(page: &Path) -> String {
    let text = fs::read_to_string(page).unwrap();
    text.split("```").step_by(2).collect()
}

/// Whether a heading of `page` has this anchor, by GitHub's rules.
fn has_anchor(page: &Path, anchor: &str) -> bool {
    let prose = prose(page);
    let mut headings = prose.lines().filter(|line| line.starts_with('#'));
    headings.any(|heading| {
        let mut title = heading.trim_start_matches(['#', ' ']).to_lowercase();
        title.retain(|c| c.is_alphanumeric() || " -_".contains(c));
        title.replace(' ', "-") == anchor
    })
}

#[test]
fn the_help_texts_are_quoted() {
    let mut command = Command::new(env::root().join("scripts/update-help"));
    command.arg("--print").env("BIN_DIR", env::bin_dir());
    let generated = env::spawn(command).ended().expect(0).stdout;
    assert!(generated.contains("\nUsage: worker dead replay "));
    let page = fs::read_to_string(env::root().join("docs/cli.md")).unwrap();
    let is_current = page == generated;
    assert!(is_current, "docs/cli.md is stale: run scripts/update-help");
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut broken = Vec::new();
    for page in [pages_in(env::root()), manual()].concat() {
        for rest in prose(&page).split("](").skip(1) {
            let link = rest.split(')').next().unwrap();
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => page.clone(),
                _ => page.with_file_name(file),
            };
            let is_found = target.exists() && (anchor.is_empty() || has_anchor(&target, anchor));
            if !is_found && !link.contains("://") {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn the_changelog_begins_with_this_version() {
    let changelog = fs::read_to_string(env::root().join("CHANGELOG.md")).unwrap();
    let mut headings = changelog
        .lines()
        .filter_map(|line| line.strip_prefix("## "));

    let latest = headings.find(|heading| !heading.ends_with("(unreleased)"));
    assert_eq!(latest, Some(env!("CARGO_PKG_VERSION")));
}

#[test]
fn the_readme_links_to_every_page() {
    let readme = prose(&env::root().join("README.md"));

    for page in manual() {
        let link = format!("({})", page.strip_prefix(env::root()).unwrap().display());
        assert!(readme.contains(&link), "README.md lacks {link}");
    }
}
