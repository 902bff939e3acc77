//! Decides whether a job is finished, for both `worker wait` and `--until-done`.
//!
//! [`core`] decides, without I/O, what to ask next and what follows from the answers. `driver` sends the questions
//! to the broker and the workers. [`held_delays`] records a process's outages, and `permissions` checks that a
//! worker may act as the *watcher*: the worker that is elected to observe the job for all others.
//!
//! # Why the verdict is right
//!
//! A task is with a sender, in the work queue, in a worker, in a delay queue, or moving between them.
//!
//! **The healthy case** is termination detection in two waves. The first wave looks for active senders, asks all
//! workers for their status, and counts all queues. If it finds no task, the second wave does the same after a short
//! wait, the *settle time*. The job is finished if the second wave finds no task either, and if the workers' counts of
//! received tasks (*delivery counters*), the delay queues and the number of dead letters are unchanged. No moving task
//! escapes both waves:
//!
//! | a task that moves | shows because |
//! | --- | --- |
//! | to a worker | the worker's delivery counter changes |
//! | from a worker | the worker reports it until the broker has confirmed the copy |
//! | from a delay queue | the move takes milliseconds, and the work queue is counted afterwards |
//! | from the dead letters | their number changes, or their reader is counted and awaited |
//! | from a sender | with a history, the sender is listed until its last confirm |
//!
//! A worker's delivery counter is lost when the worker exits. So if a worker or consumer comes or goes, the settle time
//! starts again, unless nobody was left to take a task. The broker's consumer counts say how many replies to expect,
//! and a missing reply, count or permission is never taken to mean that there are no tasks.
//!
//! **Each fault** hides tasks for a while. The second wave starts only when that time is over.
//!
//! | fault | assumption about the broker | consequence |
//! | --- | --- | --- |
//! | a slow leader | its false zeros take over 250 ms | the count is unknown |
//! | an election | its false zeros last under 1.5 s, once | that settle time, and a recount of delay queues |
//! | a lost node | its deliveries are requeued within 75 s | wait that long |
//! | a reconnect | queues have recovered within 7.5 s | wait that long |
//! | a silent sender | a living one writes within 20 s | wait that long, and warn |
//! | a restart | due tasks leave a delay queue within the hold time | wait that long |
//!
//! Any outage that an observer or a worker has seen is treated as a restart of the broker, unless `core::outages` finds
//! evidence that the broker has not restarted, or that each delay queue was new or had no task due. In a cluster, one
//! node that has kept running counts as evidence that no node has restarted.
//!
//! The remaining mechanisms only save work or explain a wait, and cannot change whether a job counts as finished: the
//! election of a watcher, the intervals between checks, and the cheap checks that suffice while tasks are left.

pub mod core;
mod driver;
pub mod held_delays;
mod permissions;

pub use driver::{Caller, await_verdict, display_snapshot};
pub use permissions::check_may_watch;
