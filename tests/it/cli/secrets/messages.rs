//! Passwords never appear in the commands' output.

use super::{User, address, assert_silent, encoded, password};
use crate::env::fake::{Step, fake_broker};
use crate::env::{self, command, spawn};

#[test]
#[ignore = "needs a name server"]
fn unreachable_broker() {
    let user = User::unknown();
    user.expect_failure("localhost:1", &[], 69);
    user.expect_failure("no.such.host.invalid", &[], 69);
    for step in [Step::Accepted, Step::Start, Step::Tune, Step::OpenOk] {
        for way in 0..user.commands("").len() {
            let url = fake_broker(step, |peer| peer.send(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
            let (_, at) = url.rsplit_once('@').unwrap();
            let mut command = user.commands(at).swap_remove(way);
            command.args(["-vv", "--retry-for", "0s"]);
            let ended = spawn(command).ended();
            assert_silent(&ended);
            ended.expect(69);
        }
    }
}

#[test]
#[ignore = "slow"]
fn refused_access() {
    let broker = env::shared();
    let user = User::new(broker);
    let at = address(broker);

    // Only the tutorial's queue needs neither a message nor a command.
    let vhost = env::unique("secret");
    broker.add_limited_vhost(&vhost, &user.name, 100);
    let in_vhost = format!("{at}/{vhost}");
    let mut create = user.commands(&in_vhost).remove(0);
    create.arg("--queue-type=classic");
    env::spawn(create).ended().expect(0);
    user.expect_failure(&in_vhost, &["--queue-type=quorum"], 73);
    broker.delete_vhost(&vhost);

    user.expect_failure(&format!("{at}/no-such-vhost"), &[], 77);
    broker.ctl(&["set_permissions", &user.name, "", "", ""]);
    user.expect_failure(&at, &[], 77);
    broker.ctl(&["change_password", &user.name, "another"]);
    user.expect_failure(&at, &[], 77);
}

#[test]
fn invalid_configuration() {
    let user = User::unknown();
    for url in [
        format!("amqp://me:{}@host", password()),
        format!("{}@host", password()),
        format!("amqp://me:{}@host,nonsense", encoded()),
    ] {
        for name in ["new_task", "worker"] {
            let mut by_option = command(name);
            by_option.args(["-vv", "-u", &url]);
            let mut by_environment = command(name);
            by_environment.arg("-vv").env("AMQP_URL", &url);
            for command in [by_option, by_environment] {
                let ended = spawn(command).ended().expect(78);
                assert_silent(&ended);
                ended.says("the broker's URL cannot be used");
            }
        }
    }
    // A URL in an unrelated option, and an invalid password file.
    let url = format!("amqp://me:{}@host", encoded());
    std::fs::write(&user.file, password() + "\0").unwrap();
    let file = user.file.to_str().unwrap();
    for (names, arguments, code) in [
        ("new_task worker", &["--heartbeat", &url][..], 2),
        ("new_task worker", &["--no-such-option", &url], 2),
        ("new_task worker", &["--max-priority", &url], 2),
        ("new_task worker", &["--password-file", &url], 78),
        ("new_task worker", &["--password-file", file], 78),
        ("new_task", &["--body-file", &url], 74),
        ("new_task", &["--wait", "--joblog", &url, "x"], 74),
        ("new_task", &["--unsent", &url, "-f", "/dev/null"], 74),
        ("new_task", &["--metrics-file", &url, "-f", "/dev/null"], 74),
        ("new_task", &["-f", &url], 74),
        ("worker", &[&url], 2),
        ("worker", &["--metrics", &url], 78),
        ("worker", &["--", &url], 78),
    ] {
        for name in names.split(' ') {
            let mut command = command(name);
            command.args(["-u", "amqp://localhost:1", "--retry-for", "0s", "-vv"]);
            let ended = spawn({
                command.args(arguments);
                command
            });
            let ended = ended.ended().expect(code);
            assert_silent(&ended);
        }
    }
    for (index, mut command) in user.commands("localhost:1").into_iter().enumerate() {
        let (arguments, code) = match index {
            0..4 => (["--body-file", "/no/such/file"], 74),
            _ => (["--", "/no/such/command"], 78),
        };
        command.arg("-vv").args(arguments);
        assert_silent(&spawn(command).ended().expect(code));
    }
}

#[test]
fn help_and_manual_pages() {
    let url = format!("amqp://me:{}@host", encoded());
    for arguments in [
        &["--help"][..],
        &["--generate", "man"],
        &["--generate", "complete-bash"],
    ] {
        for name in ["new_task", "worker"] {
            let mut command = command(name);
            command
                .env("AMQP_URL", &url)
                .args(["-u", &url])
                .args(arguments);
            let ended = spawn(command).ended();
            assert_silent(&ended);
            ended.expect(0);
        }
    }
}
