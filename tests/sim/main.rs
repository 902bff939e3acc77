//! Deterministic simulation of the cores of all commands against a model of RabbitMQ, with a virtual
//! clock. A seed determines the schedule of faults. Run it with `scripts/simulate`.

#![allow(unreachable_pub, reason = "a test program exports nothing")]
#![allow(clippy::print_stdout, reason = "scripts/simulate shows what it prints")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

/// Virtual time and the network.
mod world;

/// Senders and workers: the real cores with simulated commands.
mod actors;

/// Tasks that use a result queue.
mod result_queue;

/// Temporarily busy hosts.
mod busy_hosts;
mod cancelling;
mod fatal_bodies;

/// Broken hosts, outages, rate limits and concurrency changes.
mod fleet;
mod held_delays;

/// Jobs in which no good task may die on a bad host.
mod bad_hosts;

/// Jobs without faults, which must end promptly.
mod ordinary;

/// Bad tasks on healthy hosts, which must not keep a job from ending.
mod bad_inputs;

/// Workers that return every delivery, which must not keep a job from ending.
mod no_room;

/// Pauses, stops and `worker wait`.
mod steering;

/// Round trips between the processes and the broker.
mod distances;

/// Task histories and invariants.
mod audit;

/// Fair dispatch, without faults.
mod dispatch;

/// Injected faults and their repairs.
mod fault;

/// Scenario generation.
mod scenario;

/// One run, from its seed to its report.
mod run;

/// A worker and the ledger of `worker run`, with crashes.
mod run_ledger;

/// Deliberate bugs that the simulation must detect.
mod sabotage;

/// Parallel runs and their summary.
mod simulate;

/// The test entry points.
mod tests;
