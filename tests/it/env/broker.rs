//! Real brokers: one that the tests share, and private ones for tests that break theirs.

use super::instance::{Instance, Settings, broker_script, describe, end_tests, last_line};
use super::launch::output_of;
use super::{HeavyTest, Scratch, evidence, root};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::Output;
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::thread;

const TLS_OPTIONS: [&str; 2] = ["--management", "--tls"];

/// Erlang code that keeps the broker's counts of the channels and connections of `User` right while that user exists.
///
/// RabbitMQ records each opening and each closing in a process of its own. If the closing comes first, the channel counts
/// towards the user's limit until the node restarts. This code removes the entries whose process has been dead in two
/// checks in a row. In both kinds of entry, element 2 is the ID and element 6 is the process.
const CORRECT_COUNTS: &str = "
    Correct = fun Loop(DeadBefore) ->
        Dead = [{Tracking, element(2, Entry)}
                || Tracking <- [rabbit_channel_tracking, rabbit_connection_tracking],
                   Entry <- Tracking:list_of_user(User),
                   not rabbit_misc:is_process_alive(element(6, Entry))],
        [Tracking:unregister_tracked(Id) || {Tracking, Id} = Key <- Dead, lists:member(Key, DeadBefore)],
        timer:sleep(250),
        rabbit_auth_backend_internal:exists(User) andalso Loop(Dead)
    end,
    spawn(fun() -> Correct([]) end)";

/// A RabbitMQ node.
pub struct Broker {
    /// The broker's AMQP URL.
    pub url: String,
    /// `None` for the broker in `AMQP_URL`.
    instance: Option<Arc<Instance>>,
    reuse: Reuse,
    turn: Option<HeavyTest>,
}

/// How other tests may use a broker.
enum Reuse {
    Never,
    /// One test at a time, if it wants these settings.
    InTurn(Settings),
    /// Several tests at once.
    Together,
}

/// The broker that tests share. The first call starts it, unless `AMQP_URL` names a broker.
pub fn shared() -> &'static Broker {
    static SHARED: LazyLock<Broker> = LazyLock::new(|| {
        let broker = match std::env::var("AMQP_URL") {
            Ok(url) if !url.is_empty() => Broker::external(url),
            _ => Instance::start(&[]).map(|instance| Broker::of(instance, Reuse::Never)),
        };
        let broker = broker
            .unwrap_or_else(|output| end_tests(&format!("the tests have no broker: {output}")));

        evidence::note_shared_broker(broker.name());
        broker
    });
    &SHARED
}

impl Broker {
    /// A broker for this test's exclusive use, with additions to its `rabbitmq.conf` and
    /// `advanced.config`. Earlier tests may have left queues in it.
    pub fn private(conf: &str, advanced: &str) -> Self {
        let advanced = if advanced.is_empty() { "[]." } else { advanced };
        let settings = [conf, advanced].map(str::to_owned);

        let instance = Instance::take_idle(&settings).unwrap_or_else(|| {
            let [conf, advanced] = [conf, advanced].map(|text| Scratch::file("settings", text));
            start(&["--conf", conf.as_str(), "--advanced", advanced.as_str()])
        });
        evidence::note_name(&instance.name);

        Self::of(instance, Reuse::InTurn(settings))
    }

    /// A private broker that repeats a failed move from a delay queue after a second, not three
    /// minutes. Moves fail while the work queue is full, and may while the broker starts.
    pub fn with_fast_dead_lettering() -> Self {
        let advanced = "[{rabbit, [{dead_letter_worker_publisher_confirm_timeout, 1000}]}].\n";
        Self::private("", advanced)
    }

    /// A private broker with TLS and the management API. Its `url` starts with `amqps://`.
    pub fn with_tls() -> Self {
        Self::of(start(&TLS_OPTIONS), Reuse::Never)
    }

    /// Like [`Self::with_tls`], but other tests use the broker at the same time.
    pub(super) fn shared_with_tls() -> Self {
        static RUNNING: Mutex<Weak<Instance>> = Mutex::new(Weak::new());
        let mut running = RUNNING.lock().unwrap();

        let instance = running.upgrade().unwrap_or_else(|| start(&TLS_OPTIONS));
        *running = Arc::downgrade(&instance);
        Self::of(instance, Reuse::Together)
    }

    /// A private cluster of three nodes, with additions to their `rabbitmq.conf`. Its `url` lists
    /// them all, the first node first.
    pub fn cluster(conf: &str) -> Self {
        let conf = Scratch::file("settings", conf);
        let turn = HeavyTest::begin();
        let instance = start(&["--cluster", "3", "--conf", conf.as_str()]);

        let mut cluster = Self::of(instance, Reuse::Never);
        cluster.turn = Some(turn);
        cluster
    }

    /// Runs `scripts/broker VERB` for a node of a cluster, counted from 1.
    pub fn script_for_node(&self, number: u32, verb: &str) {
        let node = format!("{}-{number}", self.name().unwrap());
        let output = output_of(broker_script(Some(&node)).arg(verb));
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

    fn of(instance: Arc<Instance>, reuse: Reuse) -> Self {
        Self {
            url: instance.url.clone(),
            instance: Some(instance),
            reuse,
            turn: None,
        }
    }

    /// The broker in `AMQP_URL`, if it responds.
    fn external(url: String) -> Result<Self, String> {
        let note =
            "note: the tests use the broker in AMQP_URL; unset it, and they start their own\n";
        io::stderr().write_all(note.as_bytes()).unwrap();

        let output = output_of(broker_script(None).arg("status"));
        if !output.status.success() {
            return Err(describe(&output));
        }
        io::stderr().write_all(&output.stdout).unwrap();

        Ok(Self {
            url,
            instance: None,
            reuse: Reuse::Never,
            turn: None,
        })
    }

    pub fn name(&self) -> Option<&str> {
        Some(&self.instance.as_ref()?.name)
    }

    /// A handle for this broker's non-TLS port.
    pub fn plain(&self) -> Self {
        let mut plain = Self::of(self.instance.clone().unwrap(), Reuse::Never);
        plain.url = last_line(&self.run(&["url"]));
        plain
    }

    /// The directory with its certificates.
    pub fn certificates(&self) -> PathBuf {
        let name = self.name().unwrap();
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
        if !output.status.success() && describe(&output).contains("AMQP_URL is set") {
            end_tests(String::from_utf8_lossy(&output.stderr).trim());
        }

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

    /// Sets the limits of `user`, which are a JSON object. Only open channels and connections count towards them for long.
    pub fn set_user_limits(&self, user: &str, limits: &str) {
        let [user, limits] = [user, limits].map(binary);
        let set = format!(
            r#"rabbit_auth_backend_internal:set_user_limits({user}, {limits}, <<"tests">>)"#
        );
        let script = format!("ok = {set}, User = {user}, {CORRECT_COUNTS}.");
        self.ctl(&["eval", &script]);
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
        output_of(broker_script(self.name()).args(arguments))
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let Some(instance) = self.instance.take() else {
            return;
        };

        match &self.reuse {
            // A failed test may have left its broker frozen or dead.
            Reuse::InTurn(settings) if !thread::panicking() => instance.release(settings.clone()),
            Reuse::Together => instance.linger(),
            Reuse::InTurn(_) | Reuse::Never => {}
        }
    }
}

fn start(options: &[&str]) -> Arc<Instance> {
    let instance =
        Instance::start(options).unwrap_or_else(|output| panic!("no private broker: {output}"));
    evidence::note_name(&instance.name);
    instance
}

/// `text` as an Erlang binary, which needs no escaping.
fn binary(text: &str) -> String {
    let bytes: Vec<String> = text.bytes().map(|byte| byte.to_string()).collect();
    format!("<<{}>>", bytes.join(","))
}
