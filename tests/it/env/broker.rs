//! Real brokers: one that the tests share, and private ones for tests that break theirs.

use super::{HeavyTest, Scratch, root, unique};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, OnceLock};
use std::thread;

/// A RabbitMQ node.
pub struct Broker {
    /// The broker's AMQP URL.
    pub url: String,
    /// The name for `scripts/broker`, if the broker is private.
    name: Option<String>,
    /// The extra configuration, if another test may reuse the broker.
    settings: Option<[String; 2]>,
    turn: Option<HeavyTest>,
}

/// Private brokers available for reuse. Starting one takes four seconds of CPU time.
static IDLE: Mutex<Vec<Broker>> = Mutex::new(Vec::new());

/// The broker that tests share: the one of `AMQP_URL`, or the one that `scripts/broker` runs.
pub fn shared() -> &'static Broker {
    static SHARED: OnceLock<Broker> = OnceLock::new();
    SHARED.get_or_init(|| {
        let output = script(None, &["url"]);
        let url = last_line(&output);
        assert!(
            output.status.success() && url.starts_with("amqp"),
            "these tests need a RabbitMQ broker, and there is none.\n\
             Run scripts/test, which brings one up and runs the tests; or run scripts/broker start \
             and then cargo test; or set AMQP_URL.\n{}",
            String::from_utf8_lossy(&output.stderr)
        );
        Broker::at(url, None)
    })
}

impl Broker {
    /// A broker for this test's exclusive use, with additions to its `rabbitmq.conf` and
    /// `advanced.config`. Earlier tests may have left queues in it.
    pub fn private(conf: &str, advanced: &str) -> Self {
        let settings = Some([conf, advanced].map(str::to_owned));
        let mut idle = IDLE.lock().unwrap();
        let found = idle.iter().position(|broker| broker.settings == settings);
        if let Some(found) = found {
            return idle.swap_remove(found);
        }
        drop(idle);
        let advanced = if advanced.is_empty() { "[]." } else { advanced };
        let [conf, advanced] = [conf, advanced].map(|content| Scratch::file("settings", content));
        let options = ["--conf", conf.as_str(), "--advanced", advanced.as_str()];
        let mut broker = Self::start(&options);
        broker.settings = settings;
        broker
    }

    /// A private broker that repeats a failed move from a delay queue after a second, not three
    /// minutes. Moves fail while the work queue is full, and may while the broker starts.
    pub fn with_fast_dead_lettering() -> Self {
        let advanced = "[{rabbit, [{dead_letter_worker_publisher_confirm_timeout, 1000}]}].\n";
        Self::private("", advanced)
    }

    /// A private broker with TLS and the management API. Its `url` starts with `amqps://`.
    pub fn with_tls() -> Self {
        Self::start(&["--management", "--tls"])
    }

    /// A private cluster of three nodes, with additions to their `rabbitmq.conf`. Its `url` lists
    /// them all, the first node first.
    pub fn cluster(conf: &str) -> Self {
        let conf = Scratch::file("settings", conf);
        let turn = HeavyTest::begin();
        let mut cluster = Self::start(&["--cluster", "3", "--conf", conf.as_str()]);
        cluster.turn = Some(turn);
        cluster
    }

    /// Runs `scripts/broker VERB` for a node of a cluster, counted from 1.
    pub fn script_for_node(&self, number: u32, verb: &str) {
        let node = format!("{}-{number}", self.name.as_deref().unwrap());
        let output = script(Some(&node), &[verb]);
        assert!(output.status.success(), "{}", describe(&output));
    }

    /// The URLs of its management API: `http://` and `https://`.
    pub fn management_urls(&self) -> [String; 2] {
        [
            &["url", "--management"][..],
            &["url", "--management", "--tls"],
        ]
        .map(|arguments| last_line(&self.run(arguments)))
    }

    fn start(options: &[&str]) -> Self {
        // `scripts/test` stops leftover brokers whose names start with `test-`.
        let name = unique("node").replace("it-", "test-");
        let output = script(Some(&name), &[&["start"], options].concat());
        let printed = describe(&output);
        assert!(output.status.success(), "no private broker: {printed}");
        stop_with_the_tests(&name);
        Self::at(last_line(&output), Some(name))
    }

    fn at(url: String, name: Option<String>) -> Self {
        let settings = None;
        Self {
            url,
            name,
            settings,
            turn: None,
        }
    }

    /// A handle for this broker's non-TLS port.
    pub fn plain(&self) -> Self {
        Self::at(last_line(&self.run(&["url"])), self.name.clone())
    }

    /// The directory with its certificates.
    pub fn certificates(&self) -> PathBuf {
        let name = self.name.as_deref().unwrap();
        root().join("target/brokers").join(name).join("tls")
    }

    /// Runs `scripts/broker VERB` for this broker.
    pub fn script(&self, verb: &str) {
        let output = self.run(&[verb]);
        assert!(output.status.success(), "{verb}: {}", describe(&output));
    }

    /// Runs `rabbitmqctl` on this broker and returns what it printed. A call takes over a second of CPU time, except
    /// for `eval`, which `scripts/broker` passes directly to the node.
    pub fn ctl(&self, arguments: &[&str]) -> String {
        let output = self.run(&[&["ctl"], arguments].concat());
        assert!(
            output.status.success(),
            "rabbitmqctl {arguments:?}: {}",
            describe(&output)
        );
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// The number of ready and unacknowledged messages in `queue`.
    pub fn messages(&self, queue: &str) -> u32 {
        let printed = self.queue_info(queue, "messages");
        printed.parse().unwrap_or_else(|_| panic!("{printed}"))
    }

    /// The number or name that `rabbitmqctl list_queues` shows for `queue` in this `column`, or else `not_found`.
    pub fn queue_info(&self, queue: &str, column: &str) -> String {
        let script = format!(
            r#"case rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)) of
                 {{error, not_found}} -> not_found;
                 {{ok, Queue}} -> case rabbit_amqqueue:info(Queue, [{column}]) of
                   [{{_, Name}}] when is_binary(Name) -> binary_to_list(Name);
                   [{{_, Value}}] -> Value
                 end
               end."#
        );
        let printed = self.ctl(&["eval", &script]);
        printed.trim().trim_matches('"').to_owned()
    }

    /// Raises or clears the broker's memory alarm.
    pub fn set_memory_alarm(&self, is_short: bool) {
        let share = if is_short { "0.00001" } else { "0.4" };
        let script = format!("vm_memory_monitor:set_vm_memory_high_watermark({share}).");
        self.ctl(&["eval", &script]);
    }

    /// Closes the connections of all clients.
    pub fn close_connections(&self, why: &str) {
        let close = format!("rabbit_networking:close_connection(C, \"{why}\")");
        let script = format!("[{close} || C <- rabbit_networking:connections()].");
        self.ctl(&["eval", &script]);
    }

    /// Creates users. `permissions` are what a user may configure, write and read, as regular expressions.
    pub fn add_users<'a>(&self, users: impl IntoIterator<Item = (&'a str, &'a str, [&'a str; 3])>) {
        let script = users.into_iter().map(|(name, password, permissions)| {
            format!(
                "rabbit_auth_backend_internal:add_user({name}, {}, <<\"tests\">>), \
                 rabbit_auth_backend_internal:set_permissions({name}, <<\"/\">>, {}, <<\"tests\">>)",
                binary(password),
                permissions.map(binary).join(", "),
                name = binary(name),
            )
        });
        self.eval(script);
    }

    /// Removes users.
    pub fn delete_users<'a>(&self, names: impl IntoIterator<Item = &'a str>) {
        let script = names.into_iter().map(|name| {
            format!("rabbit_auth_backend_internal:delete_user(<<\"{name}\">>, <<\"tests\">>)")
        });
        self.eval(script);
    }

    /// Creates a vhost in which `user` may do everything, but which has room for only `max_queues` queues.
    pub fn add_limited_vhost(&self, name: &str, user: &str, max_queues: u32) {
        let script = format!(
            r#"Name = <<"{name}">>, All = <<".*">>, By = <<"tests">>, rabbit_vhost:add(Name, By),
               ok = rabbit_auth_backend_internal:set_permissions(<<"{user}">>, Name, All, All, All, By),
               ok = rabbit_vhost_limit:parse_set(Name, <<"{{\"max-queues\":{max_queues}}}">>, By)."#
        );
        self.ctl(&["eval", &script]);
    }

    /// Sets the limits of `user`, which are a JSON object.
    pub fn set_user_limits(&self, user: &str, limits: &str) {
        let [user, limits] = [user, limits].map(binary);
        let set = format!(
            r#"rabbit_auth_backend_internal:set_user_limits({user}, {limits}, <<"tests">>)"#
        );
        self.ctl(&["eval", &format!("ok = {set}.")]);
    }

    /// Sets the policy `name` for the queues that match `pattern`. `definition` is a JSON object.
    pub fn set_policy(&self, name: &str, pattern: &str, definition: &str) {
        let arguments = [name, pattern, definition, "0", "queues", "tests"].map(binary);
        let set = format!(
            r#"rabbit_policy:parse_set(<<"/">>, {})"#,
            arguments.join(", ")
        );
        self.ctl(&["eval", &format!("ok = {set}.")]);
    }

    /// Removes the policy `name`.
    pub fn clear_policy(&self, name: &str) {
        let script = format!(r#"ok = rabbit_policy:delete(<<"/">>, <<"{name}">>, <<"tests">>)."#);
        self.ctl(&["eval", &script]);
    }

    /// Removes a vhost with its queues.
    pub fn delete_vhost(&self, name: &str) {
        let script = format!(r#"rabbit_vhost:delete(<<"{name}">>, <<"tests">>)."#);
        self.ctl(&["eval", &script]);
    }

    fn eval(&self, expressions: impl Iterator<Item = String>) {
        let script: Vec<String> = expressions.collect();
        self.ctl(&["eval", &format!("{}.", script.join(", "))]);
    }

    /// The URL with another user, password or vhost.
    pub fn url_with(&self, credentials: &str, path: &str) -> String {
        let (_, address) = self.url.rsplit_once('@').unwrap();
        let address = address.split('/').next().unwrap();
        format!("amqp://{credentials}@{address}{path}")
    }

    fn run(&self, arguments: &[&str]) -> Output {
        script(self.name.as_deref(), arguments)
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if self.settings.is_some() && !thread::panicking() {
            let broker = std::mem::replace(self, Self::at(String::new(), None));
            IDLE.lock().unwrap().push(broker);
        }
    }
}

/// `text` as an Erlang binary, which needs no escaping.
fn binary(text: &str) -> String {
    let bytes: Vec<String> = text.bytes().map(|byte| byte.to_string()).collect();
    format!("<<{}>>", bytes.join(","))
}

/// Starts a watchdog that stops the broker when this process exits or is killed.
fn stop_with_the_tests(name: &str) {
    let mut command = Command::new("sh");
    command.args(["-c", "read -r _; exec \"$0\" stop"]);
    command.arg(root().join("scripts/broker"));
    command.env_remove("AMQP_URL").env("BROKER_NAME", name);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    // The watchdog waits for EOF on stdin. Its own process group shields it from Ctrl+C.
    command.process_group(0).stdin(Stdio::piped());
    Box::leak(Box::new(command.spawn().unwrap()));
}

/// Runs `scripts/broker` for the shared broker, or for the private one of this name.
fn script(private: Option<&str>, arguments: &[&str]) -> Output {
    let mut command = Command::new(root().join("scripts/broker"));
    command.args(arguments);
    if let Some(name) = private {
        command.env_remove("AMQP_URL").env("BROKER_NAME", name);
    }
    command.output().unwrap()
}

fn last_line(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().last().unwrap_or_default().to_owned()
}

fn describe(output: &Output) -> String {
    format!(
        "{}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}
