//! A mock of `ssh` runs the host on this machine, where it can have several users.

use crate::env::{self, Ended};
use crate::run::User;

/// `greet` connects to the broker of `AMQP_URL`, and prints its user's ID and whether the broker has answered.
const GREET: &str = r#"
address=${AMQP_URL#*@}; address=${address%%[/?]*}
exec 3<> "/dev/tcp/${address%:*}/${address#*:}"
printf 'AMQP\0\0\11\1' >&3
[ "$(head -c 1 <&3 | wc -c)" = 1 ] && echo $(id -u) served || echo $(id -u) refused"#;

/// Runs `script` as the command of one input on `host`. The mock starts the host's shell with the command `login`.
fn run_on(host: &str, login: &str, script: &str) -> Ended {
    let user = User::new();
    user.write("greet", GREET);
    user.write("script", script);
    user.write(
        "ssh",
        format!("#!/bin/sh\n[ \"$1\" = -G ] || exec {login} /bin/sh"),
    );

    user.bash(&format!(
        r"chmod +x ssh; chmod 777 . ..; export PATH=$PWD:$PATH XDG_CACHE_HOME=$PWD/cache
        worker run --quiet --retries 0 -S {host} --pass-url bash script ::: input"
    ))
}

/// The command that runs another as the user `id`.
fn as_user(id: u32) -> String {
    format!("setpriv --reuid {id} --regid {id} --clear-groups")
}

#[test]
#[ignore = "needs root"]
fn only_our_user_and_root_get_through_and_one_warning_says_so() {
    if !env::is_root() {
        return;
    }

    // The login keeps the right to change its user, as `sudo` would give it.
    let rights = "+setuid,+setgid";
    let login = format!(
        "{} --inh-caps {rights} --ambient-caps {rights}",
        as_user(1001)
    );
    let greetings = [1002, 1001, 1003, 0, 1001].map(|id| format!("{} bash greet", as_user(id)));
    let ended = run_on("node", &login, &greetings.join("\n")).expect(0);

    let expected = "1002 refused\n1001 served\n1003 refused\n0 served\n1001 served\n";
    assert_eq!(ended.stdout, expected, "{ended}");
    let warnings = ended.stderr.matches("refused a connection").count();
    assert_eq!(warnings, 1, "{ended}");
    ended.says("node: refused a connection from user 1002");
}

#[test]
#[ignore = "needs root"]
fn this_machine_admits_every_user_as_its_broker_does() {
    if !env::is_root() {
        return;
    }

    let ended = run_on(":", "false", &format!("{} bash greet", as_user(1002)));
    assert_eq!(ended.expect(0).stdout, "1002 served\n");
}

#[test]
#[ignore = "needs namespaces"]
fn a_host_that_cannot_tell_its_users_apart_is_left_out() {
    if !env::may_unshare(&["--map-root-user", "--mount"]) {
        return;
    }

    let without_proc = |setup: &str| {
        format!(
            r#"unshare --map-root-user --mount sh -ec 'mount -t tmpfs none /proc; {setup}; exec "$0"'"#
        )
    };
    for (login, cause) in [
        (without_proc("true"), "cannot read /proc/net/tcp"),
        (
            without_proc("mkdir /proc/net; touch /proc/net/tcp"),
            "does not show who owns a connection",
        ),
        (
            "unshare --map-user 65534".to_owned(),
            "other users have the same ID",
        ),
    ] {
        run_on("node", &login, "bash greet")
            .expect(69)
            .says("cannot keep other users out of the tunnel")
            .says(cause);
    }
}
