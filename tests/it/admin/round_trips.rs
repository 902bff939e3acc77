use super::{run, send};
use crate::env::{self, Admin, Ended, LatencyProxy};
use std::time::Duration;

/// The one-way latency of each try, in milliseconds. Requests that belong together count as one round trip only if the
/// command sends them all before the first reply arrives. A busy machine needs a higher latency for that.
const LATENCIES: [u64; 8] = [75, 75, 150, 150, 300, 300, 300, 300];

/// The time for a command that makes hundreds of short round trips, or dozens of long ones.
const DEADLINE: Duration = Duration::from_secs(180);

/// The commands in their order, each with the most round trips that it may take.
const LIMITS: [(&str, u32); 7] = [
    ("new_task --history a", 12),
    ("worker --history --until-done -- true", 50),
    ("worker status", 20),
    ("worker wait", 20),
    ("worker history", 23),
    ("worker pause", 21),
    ("worker delete --yes", 50),
];

/// A queue whose job had a history and retries, and is finished.
fn finished_job() -> Admin {
    let admin = Admin::new(env::shared(), "trips");
    send(&admin, "--history a");
    let line = "--history --exit-when-empty --backoff 100ms -- false";
    run(&admin, line).expect(1);
    run(&admin, "dead drop --yes").expect(0);
    admin
}

fn run_at(url: &str, admin: &Admin, line: &str) -> Ended {
    let (program, arguments) = line.split_once(' ').unwrap();
    let mut command = env::on(program, url, &admin.queue);
    command.args(arguments.split(' '));
    let isolated = env::with_own_cpu_share(&command);
    env::spawn(isolated).ended_within(DEADLINE).expect(0)
}

/// A busy machine can only add round trips, so the fewest of several jobs count.
#[test]
#[ignore = "real time"]
fn independent_requests_travel_together() {
    let broker = env::shared();
    let mut fewest = [u32::MAX; LIMITS.len()];

    for each_way in LATENCIES.map(Duration::from_millis) {
        let admin = finished_job();
        for ((line, limit), fewest) in LIMITS.iter().zip(&mut fewest) {
            if *fewest <= *limit {
                // This command has passed, but the next commands depend on its effect.
                run_at(&broker.url, &admin, line);
            } else {
                let proxy = LatencyProxy::to(broker, each_way);
                run_at(&proxy.url, &admin, line);
                *fewest = proxy.round_trips().min(*fewest);
            }
        }

        let mut pairs = LIMITS.iter().zip(fewest);
        if pairs.all(|((_, limit), count)| count <= *limit) {
            return;
        }
    }
    panic!("{fewest:?} exceed {LIMITS:?}");
}

#[test]
#[ignore = "slow"]
fn under_a_limit_on_channels_they_go_one_by_one() {
    let (broker, admin) = (env::shared(), finished_job());
    let user = env::unique("few-channels");
    broker.add_users([(user.as_str(), "guest", [".*"; 3])]);
    broker.set_user_limits(&user, r#"{"max-channels":4}"#);
    let proxy = LatencyProxy::to(broker, Duration::from_millis(6));
    let url = proxy.url.replacen("guest", &user, 1);
    for line in [
        "worker status",
        "worker wait",
        "worker history",
        "worker delete --yes",
    ] {
        let ended = run_at(&url, &admin, line);
        assert!(!ended.stderr.contains("warning"), "{ended}");
    }
    broker.delete_users([user.as_str()]);
}
