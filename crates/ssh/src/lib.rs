//! `worker -S`: runs a worker on each host through `ssh`.
//!
//! This crate does not depend on the consumer: it knows a worker by its command line, signals, output and exit code.
//! Start reading at `launcher`.
//!
//! ```text
//! launcher ─► ssh ─► bootstrap.sh ─► agent ─► worker ─► commands
//! ```
//!
//! - `config` has the settings, `host` parses lists of hosts, and `host_setup` describes what they run.
//! - `supervisor` makes the decisions, without I/O; `launcher` carries them out, and `worker_requests` asks the
//!   broker on its behalf.
//! - `session` is one `ssh` process. It starts with `install`, whose `bootstrap.sh` copies this executable
//!   and runs it as the `agent`. From then on, the two ends speak the `protocol`.
//! - `tunnel` carries the worker's connections to a broker on this machine within that protocol. They stay
//!   open while commands may still run: in `abandoned` after a broken session, and in the `keeper` after
//!   the launcher's end. The agent's `admission` keeps the host's other users out.
//! - `renewal` extends a host's lease, in the time of their common `clock`.
//! - `merged_output` merges what the workers print, and adds up their totals.
//! - Under `worker run`, each worker's `uplink` sends its outcomes, and `outcomes` passes them to the ledger.
//!
//! **A silent host keeps its work, and no task runs twice at once.** A *lease* is the time for which a host may run
//! commands without a renewal from the launcher. The agent suspends the commands when the lease has run out.
//!
//! A tunnelled worker's connections have no heartbeat, so the worker keeps its tasks until the launcher closes the
//! connections. The launcher closes them only if another worker is free to take over, or after the session has
//! broken. It also waits for the lease to end, unless the host's next agent has confirmed that the worker is gone.

mod abandoned;
mod agent;
mod child;
mod client;
mod clock;
mod config;
mod gate;
mod host;
mod host_setup;
mod install;
mod keeper;
mod launcher;
mod merged_output;
mod notice;
mod outcomes;
mod protocol;
mod renewal;
mod session;
mod supervisor;
mod tunnel;
mod uplink;
mod worker_requests;

pub use agent::serve_launcher;
pub use config::{BrokerAccess, LaunchConfig, parse_workdir};
pub use host::{Host, HostList, merged};
pub use keeper::keep_connections;
pub use launcher::run;
pub use supervisor::SupervisorSettings;
pub use uplink::Uplink;
