//! Keeps root out of another user's state, as under `sudo -E`, and explains what root has left there.

use rustix::process::geteuid;
use std::env;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use work_queue::base::{Fault, Kind, quoted, state_home};

/// Fails if root would create or change `path` within the state or the home of another user. Permissions
/// keep out everyone else.
///
/// A container's volume may belong to any ID, so only an owner with an account counts as a user.
pub fn check_state_owner(path: &Path) -> Result<(), Fault> {
    let Some((existing, owner)) = other_owner(path).filter(|_| geteuid().is_root()) else {
        return Ok(());
    };
    let is_state = state_home().is_ok_and(|state| existing.starts_with(state));
    let is_in_home = is_in_home_of(owner, existing);
    let Some(name) = (is_state || is_in_home).then(|| user_name(owner)).flatten() else {
        return Ok(());
    };
    let text = format!(
        "{} belongs to {name}, who could not use what root writes there; run this as {name}, or \
         give root its own HOME and XDG_STATE_HOME, as `sudo` does without -E",
        existing.display()
    );
    Err(Fault::new(Kind::Config, text))
}

/// The remedy if `path` cannot be used because it belongs to another user.
pub fn foreign_owner(path: &Path) -> Option<String> {
    let (existing, owner) = other_owner(path)?;
    let name = user_name(owner).unwrap_or_else(|| format!("user {owner}"));
    let text = format!(
        "{} belongs to {name}; set XDG_STATE_HOME to a directory of your own",
        existing.display()
    );
    let state = state_home().ok().filter(|it| existing.starts_with(it));
    // A directory of the system must never be handed to the user.
    let is_in_home = is_in_home_of(geteuid().as_raw(), existing);
    let Some(directory) = state.as_deref().or(is_in_home.then_some(existing)) else {
        return Some(text);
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
        path.starts_with(&home) && Path::new(&home).metadata().is_ok_and(|it| it.uid() == user)
    })
}

/// The nearest of `path` and its ancestors that exists, with its owner, unless that is this user.
fn other_owner(path: &Path) -> Option<(&Path, u32)> {
    let mut ancestors = path.ancestors();
    let nearest = ancestors.find_map(|path| Some((path, path.metadata().ok()?.uid())));
    nearest.filter(|(_, owner)| *owner != geteuid().as_raw())
}

/// Asks `id`, because a static build cannot query a directory service.
fn user_name(id: u32) -> Option<String> {
    let mut command = Command::new("id");
    command.args(["-nu", &id.to_string()]).stdin(Stdio::null());
    let output = command.output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
