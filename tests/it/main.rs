//! Integration tests of both commands against real RabbitMQ brokers, which the tests start themselves.
//!
//! `scripts/test --all` also runs the tests that are marked `#[ignore]`. docs/internals/development.md explains the reasons.

#![allow(unreachable_pub, reason = "a test program exports nothing")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

/// Shared fixtures and helpers.
mod env;

/// `worker run` and `worker jobs`.
mod run;

/// Sending tasks and receiving their results.
mod new_task;

/// Running tasks.
mod worker;

/// The subcommands of `worker`, which observe, steer and clean up a queue.
mod admin;

/// Starting, watching and stopping the private broker.
mod private_broker;

/// Workers on other hosts, which `-S` starts.
mod ssh;

/// Connections, permissions, and the broker's faults, limits and versions.
mod broker;

/// What both commands share: help, errors, hints and terminal output.
mod cli;

/// The manual's links, recipes and lessons.
mod manual;

/// The output and environment that scripts rely on.
mod interface;

/// Data stored by earlier releases.
mod stored;
