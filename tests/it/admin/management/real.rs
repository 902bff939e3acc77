//! A real broker's API.

use super::{NOT_SHOWN, status};
use crate::env::{self, Admin, Broker, Ended, Tls, spawn, wait_until};
use std::process::Command;
use std::thread;
use std::time::Duration;

#[test]
#[ignore = "starts a broker"]
fn reports_counts_from_a_real_broker() {
    let broker = Tls::shared().0.plain();
    let ca = broker.certificates().join("ca.pem").display().to_string();
    let [http, https] = broker.management_urls();
    a_held_task_is_counted(&broker, &http, &https, &ca);
    a_task_that_cannot_leave_its_delay_queue_is_counted(&broker, &http);
    queues_of_any_name_are_found(&broker, &http);
    untrusted_apis_get_no_password(&broker, &https);
    explains_missing_permissions(&broker, &http);
}

fn a_task_that_cannot_leave_its_delay_queue_is_counted(broker: &Broker, http: &str) {
    let admin = Admin::new(broker, "refusing");
    let queue = &admin.queue;
    let refuse = r#"{"overflow": "reject-publish", "max-length": 0}"#;
    broker.set_policy(queue, &format!("^{queue}$"), refuse);
    let arguments = ["--queue-type", "classic", "--delay", "1ms", "a"];
    env::new_task(broker, queue, &arguments).expect(0);
    let delay_queue = format!("{queue}.delay.1");
    admin.wait_for_ready_in(&delay_queue, 0);
    wait_until("the API to count the task", || {
        let found = spawn(status(broker, queue, &["--management", http])).ended();
        let is_counted = found.stdout.contains("waiting 0") && found.stdout.contains("delayed 1");
        is_counted.then_some(()).ok_or(found)
    });
    broker.clear_policy(queue);
    admin.delete_queue(&delay_queue);
}

fn a_held_task_is_counted(broker: &Broker, http: &str, https: &str, ca: &str) {
    for kind in ["classic", "quorum"] {
        let admin = Admin::new(broker, "held");
        let queue = &admin.queue;
        let mut worker = env::worker(
            broker,
            queue,
            &["--queue-type", kind, "--dot", "60s", "--prefetch", "2"],
        );
        admin.publish(&["1.", "2.", "3."]);
        worker.event("received");
        let line = "\nwaiting 2, running 1, delayed 0, dead 0, unacknowledged 2\n";
        // A quorum queue updates its counts with a delay.
        wait_until(line, || {
            let found = spawn(status(broker, queue, &["--management", http])).ended();
            if found.stdout.contains(line) {
                return Ok(());
            }
            // Poll slowly, because each connection adds load to the API.
            thread::sleep(Duration::from_millis(500));
            Err(found)
        });
        let slash = format!("{http}/");
        let mut by_variable = status(broker, queue, &[]);
        by_variable.env("AMQP_MANAGEMENT_URL", http);
        for command in [
            status(broker, queue, &["--management", https, "--cacert", ca]),
            status(broker, queue, &["--management", &slash]),
            by_variable,
        ] {
            let ended = run_cleanly(command);
            assert!(ended.stdout.contains(line), "{ended}");
        }
        let json = ["--management", http, "--log-format", "json"];
        let event = &run_cleanly(status(broker, queue, &json)).events("status")[0];
        assert_eq!(
            (&event["running"], &event["unacknowledged"]),
            (&1.into(), &2.into())
        );
        let event = &run_cleanly(status(broker, queue, &json[2..])).events("status")[0];
        assert!(event["unacknowledged"].is_null(), "{event}");
        worker.kill();
    }
}

fn queues_of_any_name_are_found(broker: &Broker, http: &str) {
    let vhost = "v/é %";
    broker.ctl(&["-q", "add_vhost", vhost]);
    broker.ctl(&[
        "-q",
        "set_permissions",
        "-p",
        vhost,
        "guest",
        ".*",
        ".*",
        ".*",
    ]);
    let mut inside = broker.plain();
    inside.url = broker.url_with("guest:guest", "/v%2F%C3%A9%20%25");
    let queues = ["..", "a.b", "(x[$^|?&=#%41+ é", "axb", "AXB"];
    // Run the senders in parallel, because each waits for its new delay queue to be durable.
    let mut sending = Vec::new();
    for queue in queues {
        for delay in [&[][..], &["--delay", "1h"], &["--delay", "90m"]] {
            let mut new_task = env::on("new_task", &inside.url, queue);
            new_task.args(["x"]).args(delay);
            sending.push(spawn(new_task));
        }
    }
    for sent in sending {
        sent.ended().expect(0);
    }
    for queue in queues {
        // The API's counts for a quorum queue lag by seconds.
        wait_until("all to be counted", || {
            let ended = run_cleanly(status(&inside, queue, &["--management", http]));
            let expected = "waiting 1, running 0, delayed 2, dead 0, unacknowledged 0";
            if ended.stdout.contains(expected) {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(500));
            Err(ended)
        });
    }
}

fn untrusted_apis_get_no_password(broker: &Broker, https: &str) {
    let admin = Admin::new(broker, "untrusted");
    admin.declare();
    let command = status(broker, &admin.queue, &["--management", https]);
    spawn(command)
        .ended()
        .expect(0)
        .says("cannot connect to https://localhost:")
        .says("is signed by no CA that this system trusts; name its CA with --cacert");
}

fn explains_missing_permissions(broker: &Broker, http: &str) {
    let admin = Admin::new(broker, "refused");
    admin.declare();
    let refused = |credentials: &str| {
        let url = http.replace("//", &format!("//{credentials}@"));
        let ended = spawn(status(broker, &admin.queue, &["--management", &url])).ended();
        assert!(!ended.stderr.contains("hunter2"), "{ended}");
        assert!(ended.stdout.contains("waiting 0, running 0, "), "{ended}");
        ended.expect(0).says(NOT_SHOWN)
    };
    broker.add_users([("plain", "hunter2", [".*"; 3])]);
    refused("plain:hunter2").says("the tag `management` is needed (rabbitmqctl set_user_tags");
    refused("plain:hunter2x")
        .says("refuses user `plain`")
        .says("check the password");
    broker.ctl(&["-q", "set_user_tags", "plain", "management"]);
    let url = http.replace("//", "//plain:hunter2@");
    run_cleanly(status(broker, &admin.queue, &["--management", &url]));
    broker.ctl(&["-q", "clear_permissions", "plain"]);
    refused("plain:hunter2").says("vhost");
}

/// Runs `command` and asserts success with an empty stderr.
fn run_cleanly(command: Command) -> Ended {
    let ended = spawn(command).ended().expect(0);
    assert_eq!(ended.stderr, "", "{ended}");
    ended
}
