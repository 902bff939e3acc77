//! The example on the library's front page.

/// `src/lib.rs` includes this file in its documentation.
mod example;

use crate::env::{self, Admin};
use clap::Parser;
use example::{Options, send_task};

#[test]
fn the_example_declares_the_queue_and_sends_a_task_that_a_worker_runs() {
    let broker = env::shared();
    let admin = Admin::new(broker, "example");
    let options = Options::parse_from(["example", "--url", &broker.url, "--queue", &admin.queue]);

    send_task(&options, "Hello library").unwrap();

    let arguments = ["--exit-when-empty", "--", "true"];
    let ended = env::worker(broker, &admin.queue, &arguments).ended();
    assert_eq!(ended.expect(0).bodies("done"), ["Hello library"]);
}
