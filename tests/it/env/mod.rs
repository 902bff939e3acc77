//! Test support: brokers, unique queues, and the two commands with captured output.

mod admin;
mod asked;
pub mod broker;
mod cleanup;
mod commands;
mod ended;
mod evidence;
pub mod fake;
mod gate;
mod http;
pub mod indexes;
mod instance;
mod launch;
mod lines;
mod load;
mod long_way;
mod proxy;
mod relay;
mod running;
mod shell;
mod terminal;
mod tls;
mod transcript;
mod version;
pub mod watch;

pub use admin::{Admin, Kind};
pub use asked::Answer;
pub use broker::{Broker, shared};
pub use cleanup::Cleanup;
pub use commands::{
    command, new_task, on, piped, send_and_wait, sh, words, worker, worker_with, wrapped,
};
pub use ended::Ended;
pub use gate::Gate;
pub use http::Http;
pub use instance::{broker_script, require_rabbitmq};
pub use launch::{launch, launch_reporting_stderr, messages_of};
pub use load::{HeavyTest, with_own_cpu_share, with_set_up};
pub use long_way::LatencyProxy;
pub use proxy::Proxy;
pub use relay::relay;
pub use running::{Running, spawn};
pub use shell::{Shell, ShellOutput, bin_dir};
pub use terminal::{Terminal, close_terminal, in_terminal};
pub use tls::{Certificates, Tls};
pub use transcript::replay;
pub use version::{
    Version, is_root, may_cut_power, may_mount_fuse, may_unshare, report_skipped, require_program,
    tell,
};

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The timeout for every wait. It is generous, as only a failing test reaches it.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// A queue name that no other test, and no other run, uses.
pub fn unique(what: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let name = format!("it-{what}-{}-{number}", std::process::id());

    evidence::note_name(&name);
    name
}

/// The numbers from 1 to `count`, one per line.
pub fn numbered(count: u32) -> String {
    let numbers: Vec<String> = (1..=count).map(|number| number.to_string()).collect();
    numbers.join("\n") + "\n"
}

/// A temporary file, deleted on drop.
pub struct Scratch(PathBuf);

impl Scratch {
    /// A path where there is no file yet.
    pub fn path(what: &str) -> Self {
        Self(std::env::temp_dir().join(unique(what)))
    }

    /// A file with this content.
    pub fn file(what: &str, content: impl AsRef<[u8]>) -> Self {
        let scratch = Self::path(what);
        std::fs::write(&scratch.0, content).unwrap();
        scratch
    }

    /// The file's path.
    pub fn as_str(&self) -> &str {
        self.0.to_str().unwrap()
    }

    /// The file's content.
    pub fn read(&self) -> Vec<u8> {
        std::fs::read(&self.0).unwrap()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Compares large contents without printing them on failure.
#[track_caller]
pub fn assert_same(found: &[u8], expected: impl AsRef<[u8]>) {
    let expected = expected.as_ref();
    let differs = found.iter().zip(expected).position(|(one, two)| one != two);
    assert_eq!(differs, None, "the first byte that differs");
    assert_eq!(found.len(), expected.len(), "bytes");
}

/// Polls until `check` returns a value. To repeat a whole scenario, use [`with_set_up`].
pub fn wait_for<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    wait_until(what, || check().ok_or("nothing"))
}

/// Polls until `check` succeeds. On timeout, the failure shows its last error.
pub fn wait_until<T, E: Display>(what: &str, check: impl FnMut() -> Result<T, E>) -> T {
    wait_within(DEADLINE, what, check)
}

/// Like [`wait_until`], for a state that comes only after a long timeout.
pub fn wait_within<T, E: Display>(
    limit: Duration,
    what: &str,
    mut check: impl FnMut() -> Result<T, E>,
) -> T {
    let deadline = Instant::now() + limit;
    loop {
        match check() {
            Ok(found) => return found,
            Err(found) => assert!(
                Instant::now() < deadline,
                "timed out after {limit:?} waiting for {what}; found {found}"
            ),
        }
        thread::sleep(Duration::from_millis(10));
    }
}

/// The directory of the package.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
