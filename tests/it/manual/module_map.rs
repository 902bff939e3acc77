//! The rules of the design that the compiler does not check: the layers within a crate, and what crates depend on.

use crate::env;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The crates whose root file lists its modules as layers.
const CRATE_ROOTS: [&str; 5] = [
    "src/lib.rs",
    "src/bin/worker/main.rs",
    "crates/files/src/lib.rs",
    "crates/observer/src/lib.rs",
    "crates/queue/src/lib.rs",
];

/// The text and the folder of each crate root.
fn crate_roots() -> [(String, PathBuf); 5] {
    CRATE_ROOTS.map(|name| {
        let path = env::root().join(name);
        let folder = path.parent().unwrap().to_owned();
        (fs::read_to_string(path).unwrap(), folder)
    })
}

/// The modules in the order of the map. A library's private modules are listed without a link.
fn mapped(root: &str) -> Vec<&str> {
    let entries = root.lines().filter_map(|line| line.strip_prefix("//! - "));
    entries
        .filter_map(|entry| entry.trim_start_matches('[').strip_prefix('`'))
        .filter_map(|entry| entry.split('`').next())
        .collect()
}

/// Each file of the module in `folder`, with its code but without comments.
fn files(folder: &Path) -> Vec<(PathBuf, String)> {
    let paths = match fs::read_dir(folder) {
        Ok(entries) => entries.map(|entry| entry.unwrap().path()).collect(),
        Err(_) => vec![folder.with_extension("rs")],
    };
    let mut all = Vec::new();
    for path in paths {
        if path.is_dir() {
            all.extend(files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let is_code = |line: &&str| !line.trim_start().starts_with("//");
            all.push((path, text.lines().filter(is_code).collect()));
        }
    }
    all
}

/// The modules that `code` names after `crate::`, also within braces.
fn imported(code: &str) -> Vec<&str> {
    let paths = code.split("crate::").skip(1).flat_map(|rest| {
        let group = rest.strip_prefix('{').and_then(|it| it.split(';').next());
        group.map_or_else(|| vec![rest], |it| it.split(',').collect())
    });
    let ends_name = |c: char| !c.is_alphanumeric() && c != '_';
    paths
        .filter_map(|path| path.trim().split(ends_name).next())
        .collect()
}

#[test]
fn each_map_names_all_modules_and_only_those() {
    for (root, folder) in crate_roots() {
        let entries = fs::read_dir(&folder).unwrap().map(|it| it.unwrap().path());
        let entries = entries.filter(|path| !path.ends_with("bin"));
        let modules = entries.filter_map(|path| match path.extension() {
            None => Some(path),
            Some(_) if path.ends_with("lib.rs") || path.ends_with("main.rs") => None,
            Some(_) => Some(path.with_extension("")),
        });
        let mapped = mapped(&root).into_iter().map(|name| folder.join(name));
        assert_eq!(mapped.collect::<BTreeSet<_>>(), modules.collect());
        let quoted = root.split('`').skip(1).step_by(2);
        for name in quoted.filter(|name| name.contains("::")) {
            let path = folder.join(name.replace("::", "/"));
            assert!(
                path.is_dir() || path.with_extension("rs").is_file(),
                "there is no module {name}"
            );
        }
    }
}

#[test]
fn each_module_imports_only_those_below_it() {
    for (root, folder) in crate_roots() {
        let modules = mapped(&root);
        for (position, module) in modules.iter().enumerate() {
            for (path, code) in files(&folder.join(module)) {
                let mut names = imported(&code).into_iter();
                let above = names.find(|name| modules[..position].contains(name));
                assert_eq!(above, None, "{} imports upwards", path.display());
            }
        }
    }
}

#[test]
fn only_options_uses_clap_and_only_amqp_uses_the_client_library() {
    let crates = fs::read_dir(env::root().join("crates")).unwrap();
    let folders = crates
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir());

    for folder in folders.chain([env::root().to_owned()]) {
        let manifest = fs::read_to_string(folder.join("Cargo.toml")).unwrap();
        let mut tables = manifest.split("\n[");
        let dependencies = tables
            .find(|table| table.starts_with("dependencies]"))
            .unwrap();

        let uses_client = dependencies.contains("amiquip") || dependencies.contains("amq-protocol");
        assert_eq!(uses_client, folder.ends_with("crates/amqp"), "{manifest}");
        assert_eq!(
            dependencies.contains("clap"),
            folder == env::root() || folder.ends_with("crates/options"),
            "{manifest}"
        );
    }
}

/// The crates that the crate `name` depends on, also in its tests and through other crates.
fn crates_below(name: &str) -> BTreeSet<String> {
    let path = env::root().join("crates").join(name).join("Cargo.toml");
    let manifest = fs::read_to_string(path).unwrap();
    let direct = manifest
        .lines()
        .filter_map(|line| line.strip_prefix("wq-")?.split('.').next());

    let mut below = BTreeSet::new();
    for dependency in direct.filter(|dependency| *dependency != "fuzz") {
        below.extend(crates_below(dependency));
        below.insert(dependency.to_owned());
    }
    below
}

#[test]
fn the_crates_that_need_no_broker_build_without_the_client_library() {
    for name in ["files", "ledger", "template", "base", "options"] {
        assert!(!crates_below(name).contains("amqp"), "{name}");
    }
    assert!(crates_below("job").contains("amqp"));
}
