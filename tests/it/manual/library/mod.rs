//! The example on the library's front page.

/// `src/lib.rs` includes this file in its documentation.
mod example;

use crate::env::{self, Admin};
use clap::Parser;
use example::{Options, count_tasks};

#[test]
fn the_example_declares_the_queue_and_counts_its_tasks() {
    let broker = env::shared();
    let admin = Admin::new(broker, "example");
    let options = Options::parse_from(["example", "--url", &broker.url, "--queue", &admin.queue]);

    assert_eq!(count_tasks(&options).unwrap(), 0);

    // The broker would drop these tasks if the example had not created the queue.
    admin.publish(&["one", "two"]);
    admin.wait_for_ready(2);
    assert_eq!(count_tasks(&options).unwrap(), 2);
}
