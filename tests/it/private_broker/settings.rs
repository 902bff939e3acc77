//! What the private broker's settings and timers achieve. This differs between the series of RabbitMQ.

use super::owner::Owner;
use crate::env::{self, Running};
use rustix::process::Signal;
use std::fs;

/// The file as release 0.4.0 wrote it.
const OLD_ADVANCED: &str = r#"% `worker broker` rewrites this file, unless you remove this line.
[{rabbit, [
  {dead_letter_worker_publisher_confirm_timeout, 2000},
  {server_properties, [{dead_letter_worker_publisher_confirm_timeout, "2000"}]}
]}].
"#;

/// Shows the memory of a small cgroup, without enforcing it.
const LITTLE_MEMORY: &str = r"printf 'MemTotal: 200000 kB\nMemAvailable: 100000 kB\n' > meminfo
    mount --bind meminfo /proc/meminfo";

/// The confirm timeouts of all forwarders of delayed tasks.
const TIMEOUTS: &str = "lists:usort([Field || P <- processes(), \
    {rabbit_fifo_dlx_worker, _, _} <- [proc_lib:initial_call(P)], \
    Field <- tuple_to_list(sys:get_state(P)), lists:member(Field, [2000, 180000])])";

/// One test covers it all, because each start costs four seconds of CPU time.
#[test]
#[ignore = "needs namespaces"]
fn each_setting_takes_effect() {
    let owner = Owner::new();
    fs::create_dir_all(owner.file("")).unwrap();
    fs::write(owner.file("advanced.config"), OLD_ADVANCED).unwrap();
    let Some(first) = owner.with_mounts(LITTLE_MEMORY, "run echo ::: a") else {
        return;
    };
    assert_eq!(first.expect(0).stdout, "a\n");
    assert_eq!(fs::read(owner.file("preload.erl")).unwrap(), b"");
    check_values(&owner);
    check_alarms(&owner);

    let url = owner.worker("broker").expect(0).stdout;
    send_delayed(url.trim(), "held", 1);
    owner.worker("broker stop").expect(0);
    owner.worker("broker").expect(0);
    // This task has probably fallen due during the start.
    let held = owner.worker(&format!("-u {url} -q held --max-tasks 1 -- true"));
    held.expect(0);
    env::wait_for("the long timeout", || {
        (owner.eval(TIMEOUTS) == "[180000]").then_some(())
    });
    check_stall(&owner, url.trim());
    // The start ignores an error in this file, and would only be slow.
    let preload = r#"{filelib:file_size("PATH") > 0, file:eval("PATH")}"#;
    let path = owner.file("preload.erl");
    let preload = preload.replace("PATH", path.to_str().unwrap());
    assert_eq!(owner.eval(&preload), "{true,ok}");

    owner.worker("broker stop").expect(0);
    // On a slow disk, the end of the start takes seconds, and counts as idle time.
    owner.worker("broker --idle-stop 10s").expect(0);
    owner.worker("jobs").expect(0);
    env::wait_for("the idle stop", || {
        (!owner.worker("broker status").status.success()).then_some(())
    });
}

fn check_values(owner: &Owner) {
    let values = [
        ("rabbit_nodes:cluster_name()", r#"<<"work-queue">>"#),
        (
            "[proplists:get_value(user, U) || U <- rabbit_auth_backend_internal:list_users()]",
            r#"[<<"worker">>]"#,
        ),
        (
            "application:get_env(rabbit, consumer_timeout)",
            "{ok,31536000000}",
        ),
        (
            "lists:usort([{Bytes, Count} || #{config := #{file := _, max_no_bytes := Bytes, \
             max_no_files := Count}} <- logger:get_handler_config(), is_integer(Bytes)])",
            "[{10000000,1}]",
        ),
        ("vm_memory_monitor:get_total_memory() bsr 20", "320"),
        ("vm_memory_monitor:get_memory_limit() bsr 20", "256"),
        (
            "maps:get(wal_max_size_bytes, ra_system:fetch(quorum_queues)) bsr 20",
            "20",
        ),
        (
            "application:get_env(rabbit, dead_letter_worker_publisher_confirm_timeout)",
            "{ok,180000}",
        ),
    ];
    let (expressions, expected): (Vec<_>, Vec<_>) = values.into_iter().unzip();
    let found = owner.eval(&format!("{{{}}}", expressions.join(",")));
    assert_eq!(found, format!("{{{}}}", expected.join(",")));
}

/// Starts a job whose list cannot be sent, and waits until it has explained that with `remedy`.
fn blocked_run(owner: &Owner, remedy: &str) -> Running {
    let sessions = || {
        let jobs = fs::read_dir(owner.file("jobs")).unwrap().flatten();
        jobs.filter(|job| job.path().join("ledger").exists())
            .count()
    };
    let earlier = sessions();
    let mut run = owner.start("run echo ::: b");
    run.message(remedy);
    env::wait_for("the job", || (sessions() > earlier).then_some(()));
    run
}

/// One signal ends a run under an alarm that lasts, but does not cut the list under one that passes.
fn check_alarms(owner: &Owner) {
    owner.eval(
        r#"vm_memory_monitor:set_vm_memory_high_watermark(0.001),
        spawn(fun Lift() ->
            case filelib:is_file("lift") of
                true -> vm_memory_monitor:set_vm_memory_high_watermark(0.8);
                false -> timer:sleep(50), Lift()
            end
        end)"#,
    );
    blocked_run(owner, "low on memory").stopped().expect(75);

    let mut run = blocked_run(owner, "low on memory");
    run.signal(Signal::TERM);
    run.message("sending the rest of the list");
    fs::write(owner.file("lift"), "").unwrap();
    run.ended().expect(75);
    assert_eq!(owner.worker("run --resume").expect(0).stdout, "b\n");

    owner.eval("rabbit_disk_monitor:set_disk_free_limit(1 bsl 60)");
    blocked_run(owner, "XDG_STATE_HOME").stopped().expect(75);
    owner.eval("rabbit_disk_monitor:set_disk_free_limit(0)");
}

fn send_delayed(url: &str, queue: &str, count: usize) {
    let mut command = env::on("new_task", url, queue);
    command.args([
        "--quiet",
        "--queue-type",
        "classic",
        "--delay",
        "5s",
        "--each",
    ]);
    command.args((0..count).map(|number| number.to_string()));
    env::spawn(command).ended().expect(0);
}

/// The work queue confirms nothing for longer than two short timeouts, while tasks are due.
fn check_stall(owner: &Owner, url: &str) {
    send_delayed(url, "stalled", 5);
    owner.eval(
        r#"{ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"stalled">>)),
        Process = amqqueue:get_pid(Queue), sys:suspend(Process), timer:sleep(10000), sys:resume(Process)"#,
    );
    let worked = owner.worker(&format!(
        "-u {url} -q stalled --until-done --quiet -- echo {{}}"
    ));
    assert_eq!(worked.expect(0).stdout.lines().count(), 5);
}
