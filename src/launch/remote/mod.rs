//! `worker -S`: runs a worker on each host through `ssh`.
//!
//! ```text
//! launcher ─► ssh ─► bootstrap.sh ─► agent ─► worker ─► commands
//! ```
//!
//! - `host` parses the list of hosts, and `job` describes what they run.
//! - `supervisor` makes the decisions, without I/O; `launcher` carries them out.
//! - `session` is one `ssh` process. It sends `bootstrap.sh`, which installs this executable and starts
//!   it as the `agent`. From then on, the two ends speak the `protocol`.
//! - `output` merges what the workers print, and `totals` adds up their last lines.

mod agent;
mod host;
mod job;
mod launcher;
mod output;
mod protocol;
mod session;
mod supervisor;
mod totals;

pub(super) use agent::serve_launcher;
pub use host::Host;
pub use job::Config;
pub use launcher::run;
pub use supervisor::Settings;
