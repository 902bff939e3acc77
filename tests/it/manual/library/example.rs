use clap::Parser;
use std::time::Duration;
use work_queue::cli::Common;
use work_queue::{Fault, RetryFor, interrupt_handle};

/// `Options::parse()` reads `--url`, `--queue` and the other shared options.
#[derive(Parser)]
pub struct Options {
    #[command(flatten)]
    common: Common,
}

/// Declares the work queue, and returns the number of tasks that wait in it.
pub fn count_tasks(Options { common }: &Options) -> Result<u32, Fault> {
    // Dropping the handle interrupts an attempt to connect.
    let (_handle, when_interrupted) = interrupt_handle();
    let retry_for = RetryFor::AtMost(Duration::from_secs(10));
    let connector = common.connector("example".to_owned(), retry_for, when_interrupted, None)?;
    let mut connection = connector.connect()?;

    let queue = common.work_queue();
    let (channel, _) = queue.open(&mut connection)?;

    let counts = channel.inspect(queue.name.as_str())?;
    Ok(counts.ready)
}
