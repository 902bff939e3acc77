//! Starts brokers with `scripts/broker`, lets tests reuse them, and stops each when no test needs it.

use super::launch::output_of;
use super::{Cleanup, root, unique};
use std::io::{self, Write as _};
use std::process::{self, Command, Output};
use std::sync::{Arc, Mutex, Once, Weak};
use std::thread;
use std::time::Duration;

/// How long an unused broker waits for another test. A start takes several seconds of CPU time.
const IDLE_TIME: Duration = Duration::from_secs(30);

const NOT_INSTALLED: &str = "\
these tests need RabbitMQ 3.10 or newer. Install it with one of these lines:
  scripts/setup broker
  micromamba create -y -p ~/.local/rabbitmq -c conda-forge rabbitmq-server";

/// Additions to `rabbitmq.conf` and `advanced.config`.
pub type Settings = [String; 2];

/// The brokers that no test is using.
static IDLE: Mutex<Vec<(Settings, Weak<Instance>)>> = Mutex::new(Vec::new());

/// A node or cluster, which stops when it is dropped or when the tests end.
pub struct Instance {
    /// The name for `scripts/broker`.
    pub name: String,
    pub url: String,
    _stop: Cleanup,
}

impl Instance {
    /// Runs `scripts/broker start` with these options. An error is the script's output.
    pub fn start(options: &[&str]) -> Result<Arc<Self>, String> {
        require_rabbitmq();
        let name = unique("node").replace("it-", "test-");
        let stop = Cleanup::new(broker_script(Some(&name)).arg("stop"));

        let mut start = broker_script(Some(&name));
        let output = output_of(start.args(["start", "--in-memory"]).args(options));
        if !output.status.success() {
            return Err(describe(&output));
        }

        Ok(Arc::new(Self {
            name,
            url: last_line(&output),
            _stop: stop,
        }))
    }

    /// Takes a broker with these settings that an earlier test has released.
    pub fn take_idle(wanted: &Settings) -> Option<Arc<Self>> {
        let mut idle = IDLE.lock().unwrap();
        let latest = idle.iter().rposition(|(settings, _)| settings == wanted)?;
        idle.remove(latest).1.upgrade()
    }

    /// Offers this broker to the next test that wants these settings.
    pub fn release(self: Arc<Self>, settings: Settings) {
        IDLE.lock().unwrap().push((settings, Arc::downgrade(&self)));
        self.linger();
    }

    /// Keeps this broker running for [`IDLE_TIME`].
    pub fn linger(self: Arc<Self>) {
        thread::spawn(move || {
            thread::sleep(IDLE_TIME);
            drop(self);
        });
    }
}

/// Ends the tests unless RabbitMQ is installed. The scripts would install it, which no test may do.
pub fn require_rabbitmq() {
    static CHECK: Once = Once::new();
    CHECK.call_once(|| {
        let mut find = Command::new("bash");
        find.args(["-c", ". scripts/lib/rabbitmq; find_rabbitmq"]);
        if !find.current_dir(root()).status().unwrap().success() {
            end_tests(NOT_INSTALLED);
        }

        let series = std::env::var("BROKER_SERIES").unwrap_or_default();
        if !series.is_empty() && !root().join("target/series").join(&series).exists() {
            end_tests(&format!(
                "RabbitMQ {series} is missing; run scripts/test --series {series}"
            ));
        }
    });
}

/// Exits with one message, where hundreds of tests would fail for the same reason.
pub fn end_tests(reason: &str) -> ! {
    // The test runner would capture `eprintln!`.
    let _ = io::stderr().write_all(format!("\nerror: {reason}\n\n").as_bytes());
    process::exit(101)
}

/// `scripts/broker` for the broker of this name, or else for the broker in `AMQP_URL`.
pub fn broker_script(name: Option<&str>) -> Command {
    let mut command = Command::new(root().join("scripts/broker"));
    if let Some(name) = name {
        command.env_remove("AMQP_URL").env("BROKER_NAME", name);
    }
    command
}

pub fn last_line(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().last().unwrap_or_default().to_owned()
}

pub fn describe(output: &Output) -> String {
    format!(
        "{}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}
