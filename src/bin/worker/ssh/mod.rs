//! `worker -S`: runs a worker on each host through `ssh`.
//!
//! ```text
//! launcher ─► ssh ─► bootstrap.sh ─► agent ─► worker ─► commands
//! ```
//!
//! - `args` has the options, `host` parses lists of hosts, and `job` describes what they run.
//! - `supervisor` makes the decisions, without I/O; `launcher` carries them out, and `fleet` asks the
//!   broker on its behalf.
//! - `session` is one `ssh` process. It starts with `install`, whose `bootstrap.sh` copies this executable
//!   and runs it as the `agent`. From then on, the two ends speak the `protocol`.
//! - `tunnel` carries the worker's connections to a broker on this machine within that protocol. They stay
//!   open while commands may still run: in `abandoned` after a broken session, and in the `keeper` after
//!   the launcher's end.
//! - `renewal` extends a host's lease, in the time of their common `clock`.
//! - `output` merges what the workers print, and adds up their totals.
//! - Under `worker run`, each worker's `uplink` sends its outcomes, and `outcomes` passes them to the ledger.
//!
//! **A silent host keeps its work, and no task runs twice at once.** The agent suspends the commands when
//! its lease has run out. A tunnelled worker's connections have no heartbeat, so its
//! tasks stay its own until the launcher closes them. The launcher does that only for a worker that is
//! free to take over, or after the session has broken, and never while the lease lasts, unless the
//! host's next agent has seen the worker gone.

mod abandoned;
mod agent;
mod args;
mod client;
mod clock;
mod fleet;
mod gate;
mod host;
mod install;
mod job;
mod keeper;
mod launcher;
mod notice;
mod outcomes;
mod output;
mod protocol;
mod renewal;
mod session;
mod supervisor;
mod tunnel;
mod uplink;

pub use agent::serve_launcher;
pub use args::{HOST_LIST_TIP, RemoteArgs};
pub use job::{Config, Hosted};
pub use keeper::keep_connections;
pub use launcher::run;
pub use supervisor::Settings;
pub use uplink::Uplink;
