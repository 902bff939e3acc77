//! `worker run --transfer`. The unit tests of `transfer` have the hosts that break the protocol.

/// Random jobs, with and without the option.
mod comparison;

/// The ways in which a scratch directory differs from the user's directory.
mod differences;

/// What the options accept and refuse before any login.
mod command_line;

/// Hosts, links and runs that die during a transfer.
mod failures;

/// The fixture: a user, and hosts with disks of their own.
mod fleet;

/// A full disk on the user's machine.
mod full_disk;

/// What reaches a host, and where it is kept there.
mod inputs;

/// The fixture: a connection that can be slowed down, stalled and cut.
mod link;

/// Commands and tasks that cannot work with files that travel.
mod mistakes;

/// What comes back from a host.
mod outputs;

/// Files that travel while commands run, and inputs that move to another host.
mod overlap;

/// Hosts whose disks are small or full.
mod room;

/// Transfers that take long: leases, timeouts, Ctrl+C and cancellations.
mod slow_links;
