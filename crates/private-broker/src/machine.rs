//! Finds this machine's broker directory. A home directory that several machines share may hold a broker for each
//! machine.
//!
//! A machine is recognised by its host name, machine ID and network cards together, because none is reliable alone. A
//! laptop changes its name, nodes that boot one image may share a machine ID or get a new ID with each boot, and a
//! container has neither an ID nor network cards.

use crate::names::STATE_FILE;
use crate::state::load;
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use wq_amqp::login::try_login;
use wq_base::disk::is_on_private_disk;
use wq_base::output::Report;
use wq_base::private_broker::{directories, is_running, runs_here};
use wq_base::{Endpoint, Fault, Kind, replace_file, state_home};

/// The file in a broker's directory that says which machine the broker belongs to. It is missing in directories from
/// release 0.3.0.
const MACHINE_FILE: &str = "machine.json";

#[derive(Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default)]
struct Machine {
    host: String,
    /// A digest of the machine ID.
    id: Option<String>,
    /// A digest of the permanent addresses of the network cards.
    hardware: Option<String>,
}

/// Which machine a broker's directory belongs to, as far as the broker's processes and the file system show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// The broker runs on this machine, or it has stopped and its directory is on a disk that no other machine uses.
    Here,
    RunningElsewhere,
    Unknown,
}

impl Machine {
    fn this(host: &str) -> Self {
        let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
        let cards = fs::read_dir("/sys/class/net").into_iter().flatten();
        let cards = cards.flatten().map(|card| card.path()).filter(|card| {
            card.join("device").exists() && read(card.join("addr_assign_type")) == "0\n"
        });
        let mut addresses: Vec<_> = cards.map(|card| read(card.join("address"))).collect();
        addresses.sort();

        Self {
            host: host.to_owned(),
            id: digest(read("/etc/machine-id".into()).trim()),
            hardware: digest(&addresses.concat()),
        }
    }

    fn owns_directory(&self, path: &Path) -> bool {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        self.owns(&name, owner(path).as_ref(), place(path)) || serves_here(path, &self.host)
    }

    /// Whether this machine owns the broker directory called `name`. `owner` is the machine that the directory's
    /// `machine.json` names, if that file exists.
    fn owns(&self, name: &str, owner: Option<&Self>, place: Place) -> bool {
        let has_name = name == self.host || owner.is_some_and(|owner| owner.host == self.host);
        let has_hardware =
            self.hardware.is_some() && owner.is_some_and(|owner| owner.hardware == self.hardware);

        if owner.is_some_and(|owner| owner.id != self.id) {
            return has_name && has_hardware;
        }
        has_name || place == Place::Here || (has_hardware && place == Place::Unknown)
    }
}

/// Returns a keyed hash of `text`, or `None` if `text` is empty. The manual page machine-id(5) asks programs to store
/// the machine ID only as such a hash.
fn digest(text: &str) -> Option<String> {
    if text.is_empty() {
        return None;
    }

    let key = hmac::Key::new(hmac::HMAC_SHA256, b"work-queue");
    let tag = hmac::sign(&key, text.as_bytes());
    let start = tag.as_ref().first_chunk()?;
    Some(format!("{:032x}", u128::from_be_bytes(*start)))
}

fn owner(directory: &Path) -> Option<Machine> {
    let bytes = fs::read(directory.join(MACHINE_FILE)).ok()?;
    Some(serde_json::from_slice(&bytes).unwrap_or_default())
}

fn place(directory: &Path) -> Place {
    if runs_here(directory) {
        Place::Here
    } else if is_running(directory).unwrap_or(true) {
        Place::RunningElsewhere
    } else if is_on_private_disk(directory) {
        Place::Here
    } else {
        Place::Unknown
    }
}

/// Whether the broker runs on this machine and accepts the password that is saved in `directory`. If so, the directory
/// belongs to this machine, whatever its `machine.json` says.
fn serves_here(directory: &Path, host: &str) -> bool {
    let log_in = || {
        let state = load(directory, host).ok()??;
        try_login(&Endpoint::parse(&state.url_at(state.address.loopback())).ok()?).ok()
    };
    runs_here(directory) && log_in().is_some()
}

/// The directory of this machine's broker, which may not exist yet.
pub(super) struct Location {
    pub path: PathBuf,
    /// A warning for each broker in the user's state directory that is not used here, because it belongs to another
    /// machine or to an earlier host name of this machine.
    others: Vec<String>,
    machine: Machine,
}

impl Location {
    /// Chooses the broker directory of this machine, whose name is `host`, and prepares a warning for each other broker
    /// directory. Fails if the directory that this machine would use belongs to another machine.
    pub(crate) fn find(host: &str) -> Result<Self, Fault> {
        let machine = Machine::this(host);
        let default_path = state_home()?.join("broker").join(host);

        let (mut own, foreign): (Vec<_>, Vec<_>) = used_directories()
            .into_iter()
            .partition(|path| machine.owns_directory(path));

        sort_best_last(&mut own, &default_path);
        let path = own.pop().unwrap_or(default_path);
        let unused = own;

        // Only the default path can be foreign: it is chosen if this machine has no directory yet.
        if foreign.contains(&path) {
            let text = format!(
                "the broker in {} belongs to another machine with the same host name; set XDG_STATE_HOME to another \
                 directory, or if the broker does belong to this machine, remove {MACHINE_FILE} from the broker's \
                 directory",
                path.display()
            );
            return Err(Fault::new(Kind::Config, text));
        }

        let others = describe_others(&path, &foreign, &unused);
        Ok(Self {
            path,
            others,
            machine,
        })
    }

    pub(crate) fn warn_about_others(&self, report: &Report) {
        for other in &self.others {
            report.warn(other);
        }
    }

    /// Records this machine as the owner of the broker's directory. Errors are ignored, so that the broker can be
    /// stopped even on a full disk.
    pub(crate) fn claim(&self) {
        if owner(&self.path).as_ref() != Some(&self.machine) {
            let json = serde_json::to_vec(&self.machine).unwrap_or_default();
            let _ = replace_file(&self.path.join(MACHINE_FILE), &json);
        }
    }
}

/// Returns the broker directories, of any machine, that hold a broker or records of jobs. The records remain when the
/// user moves a damaged broker aside.
fn used_directories() -> Vec<PathBuf> {
    let mut paths = directories();
    paths.retain(|path| path.join(STATE_FILE).exists() || path.join("jobs").exists());
    paths
}

/// Sorts this machine's `own` directories so that the directory to use comes last. There may be several, because
/// release 0.3.0 created a directory for each host name that the machine had.
fn sort_best_last(own: &mut [PathBuf], default_path: &Path) {
    own.sort_by_cached_key(|path| {
        let started = fs::metadata(path.join(STATE_FILE)).and_then(|state| state.modified());
        let is_claimed = owner(path).is_some();
        let has_current_name = path == default_path;
        // The most important criterion comes first.
        (runs_here(path), is_claimed, has_current_name, started.ok())
    });
}

/// Returns a warning for each broker other than the `chosen` one: the `foreign` brokers of other machines, and the
/// `unused` brokers of this machine.
fn describe_others(chosen: &Path, foreign: &[PathBuf], unused: &[PathBuf]) -> Vec<String> {
    let describe = |whose: &str, path: &Path| {
        let path = path.display();
        format!("a broker of {whose} exists in {path}; its tasks are not available here")
    };
    let remedy = format!(
        "; to use that broker, stop the current broker and move {} away",
        chosen.display()
    );

    let mut warnings = Vec::new();
    for path in foreign {
        warnings.push(describe("another machine", path));
    }
    for path in unused {
        warnings.push(describe("an earlier host name", path) + &remedy);
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `HOST ID HARDWARE`, where `-` is unknown.
    fn machine(text: &str) -> Option<Machine> {
        let mut words = text
            .split(' ')
            .map(|word| (word != "-").then(|| word.to_owned()));
        Some(Machine {
            host: words.next()??,
            id: words.next()?,
            hardware: words.next()?,
        })
    }

    #[test]
    fn a_machine_owns_its_directory_under_any_name_and_no_other() {
        use Place::{Here, RunningElsewhere, Unknown};
        for (what, this, owner, place, owns) in [
            ("renamed, with a dock", "b 1 y", "a 1 x", Here, true),
            ("renamed, on NFS", "b 1 x", "a 1 x", Unknown, true),
            ("new ID at boot", "a 2 x", "a 1 x", Unknown, true),
            ("new container", "b - -", "a - -", Here, true),
            ("0.3.0, renamed", "b 1 x", "-", Here, true),
            ("0.3.0, on NFS", "a 1 x", "-", Unknown, true),
            ("0.3.0, second node", "b 2 y", "-", Unknown, false),
            ("second node", "b 2 y", "a 1 x", Here, false),
            ("clone", "b 1 y", "a 1 x", Unknown, false),
            ("clone without cards", "b 1 -", "a 1 -", Unknown, false),
            ("namesake", "a 2 y", "a 1 x", Unknown, false),
            ("other container", "b - x", "a - x", RunningElsewhere, false),
        ] {
            let this = machine(this).unwrap();
            let owner = machine(owner);
            assert_eq!(this.owns("a", owner.as_ref(), place), owns, "{what}");
        }
    }
}
