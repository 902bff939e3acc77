//! Options shared by the peers that use the broker.

use clap::Args;

/// A message ID as long as those of `new_task`.
pub const ID: &str = "0193a000-0000-7000-8000-000000000000";
/// The messages' timestamp, in seconds since 1970.
pub const SENT_AT: u64 = 1_700_000_000;

/// The broker, the queue and the number of tasks.
#[derive(Args, Clone)]
pub struct Target {
    /// The broker
    #[arg(long, env = "AMQP_URL")]
    pub url: String,
    /// The queue, declared durable
    #[arg(long)]
    pub queue: String,
    /// How many tasks
    #[arg(long)]
    pub count: u64,
}

/// Options of the sending peers.
#[derive(Args)]
pub struct Sending {
    #[command(flatten)]
    pub target: Target,
    /// Unconfirmed tasks at a time
    #[arg(long, default_value_t = 1000)]
    pub window: u64,
    /// The body
    #[arg(long, default_value = "0123456789abcdef")]
    pub body: String,
}
