//! Prevents root from writing to another user's state directory, as could happen under `sudo -E`. Also explains the
//! permission errors that files of another owner cause.

use rustix::process::geteuid;
use std::env;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use wq_base::{Fault, Kind, quoted, state_home};

/// Fails if this process is root and would create or change `path` within the state directory or home of another user.
/// Only root needs this check, because permissions keep out all other users.
///
/// A directory whose owner has no account on this system is allowed, because a container's volume may belong to any
/// user ID.
pub fn check_state_owner(path: &Path) -> Result<(), Fault> {
    if !geteuid().is_root() {
        return Ok(());
    }
    let Some((existing, owner)) = other_owner(path) else {
        return Ok(());
    };

    let is_state = state_home().is_ok_and(|state| existing.starts_with(state));
    if !is_state && !is_in_home_of(owner, existing) {
        return Ok(());
    }
    let Some(name) = user_name(owner) else {
        return Ok(());
    };

    let text = format!(
        "{} belongs to {name}, who would lose access to files that root creates there; run this as {name}, or give \
         root its own HOME and XDG_STATE_HOME, as `sudo` does without -E",
        existing.display()
    );
    Err(Fault::new(Kind::Config, text))
}

/// Returns advice for the user if `path` belongs to another user, and otherwise `None`.
pub(crate) fn foreign_owner(path: &Path) -> Option<String> {
    let (existing, owner) = other_owner(path)?;
    let name = user_name(owner).unwrap_or_else(|| format!("user {owner}"));
    let text = format!(
        "{} belongs to {name}; set XDG_STATE_HOME to a directory of your own",
        existing.display()
    );

    // `chown` is suggested only within the state directory or the user's home, and never for a system directory.
    let state = state_home()
        .ok()
        .filter(|state| existing.starts_with(state));
    let directory = match &state {
        Some(state) => state.as_path(),
        None if is_in_home_of(geteuid().as_raw(), existing) => existing,
        None => return Some(text),
    };
    Some(format!(
        "{text}, or if `sudo` has caused this, run `sudo chown -R {} {}`",
        geteuid().as_raw(),
        quoted(directory.as_os_str().as_encoded_bytes())
    ))
}

/// Whether `HOME` contains `path`, and belongs to `user`.
fn is_in_home_of(user: u32, path: &Path) -> bool {
    env::var_os("HOME").is_some_and(|home| {
        path.starts_with(&home)
            && Path::new(&home)
                .metadata()
                .is_ok_and(|metadata| metadata.uid() == user)
    })
}

/// Returns `path`, or its nearest existing ancestor, with the ID of its owner. Returns `None` if the current user is
/// the owner.
fn other_owner(path: &Path) -> Option<(&Path, u32)> {
    let mut ancestors = path.ancestors();
    let nearest = ancestors.find_map(|path| Some((path, path.metadata().ok()?.uid())));
    nearest.filter(|(_, owner)| *owner != geteuid().as_raw())
}

/// Returns the name of the user with this `id`. Runs the `id` program, because a static build cannot query a directory
/// service.
fn user_name(id: u32) -> Option<String> {
    let mut command = Command::new("id");
    command.args(["-nu", &id.to_string()]).stdin(Stdio::null());
    let output = command
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
