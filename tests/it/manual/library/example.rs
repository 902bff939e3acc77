use clap::Parser;
use std::time::Duration;
use work_queue::cli::Common;
use work_queue::{Fault, Kind, RetryFor, TaskOptions, Template, interrupt_handle};

/// `Options::parse()` reads `--url`, `--queue` and the other shared options.
#[derive(Parser)]
pub struct Options {
    #[command(flatten)]
    common: Common,
}

/// Declares the work queue, sends a task, and waits for the broker's confirm.
pub fn send_task(Options { common }: &Options, body: &str) -> Result<(), Fault> {
    let timeout = Duration::from_secs(10);

    // Dropping the handle interrupts an attempt to connect.
    let (_handle, when_interrupted) = interrupt_handle();
    let retry_for = RetryFor::AtMost(timeout);
    let connector = common.connector("example".to_owned(), retry_for, when_interrupted, None)?;
    let mut connection = connector.connect()?;

    let queue = common.work_queue();
    queue.open(&mut connection)?;

    let task = Template::new(&TaskOptions::default()).task(body.into());
    let is_stored =
        connection.publish(queue.name.as_str(), task.properties, &task.body, timeout)?;
    if !is_stored {
        return Err(Fault::new(Kind::Queue, "the queue was deleted"));
    }
    Ok(())
}
