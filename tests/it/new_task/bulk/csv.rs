//! `new_task --csv`. The unit tests cover the forms in which files are saved.

use crate::env::{self, Admin, Kind, Scratch};
use std::io::Write as _;

const TABLE: &str = "\u{feff}name;n\r\n\"Smith; J\";1\r\n;\r\n\"two\r\nlines\";2\r\n";
const FIRST: &str = r#"{"name":"Smith; J","n":"1"}"#;
const SECOND: &str = r#"{"name":"two\nlines","n":"2"}"#;

#[test]
fn rows_are_awaited_logged_and_resumed() {
    let broker = env::shared();
    let admin = Admin::new(broker, "csv");
    let _worker = env::worker_with(broker, &admin.queue, &[], &env::words(&["cat"]));
    let log = Scratch::path("log");
    let send = |table: &str| {
        let file = Scratch::file("table", table);
        let arguments = [
            "--csv",
            file.as_str(),
            "-wk",
            "--resume",
            "--joblog",
            log.as_str(),
        ];
        env::new_task(broker, &admin.queue, &arguments)
    };
    assert_eq!(
        send(TABLE).expect(0).stdout.trim_end(),
        [FIRST, SECOND].concat()
    );
    let longer = send(&format!("{TABLE}x;3")).expect(0).says("skipped 2");
    assert_eq!(longer.stdout.trim_end(), r#"{"name":"x","n":"3"}"#);
    send("name,n\nother,1\n").expect(78).says("another list");
}

#[test]
fn unsent_rows_are_resent_with_file() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "csv-unsent", Kind::Plain);
    let file = Scratch::file("table", TABLE);
    let unsent = Scratch::path("unsent");
    let arguments = [
        "--csv",
        file.as_str(),
        "--no-declare",
        "--unsent",
        unsent.as_str(),
    ];
    env::new_task(broker, &env::unique("missing"), &arguments).expect(75);
    env::new_task(broker, &admin.queue, &["--csv", unsent.as_str()])
        .expect(74)
        .says("send it with --file");
    env::new_task(broker, &admin.queue, &["--file", unsent.as_str()]).expect(0);
    assert_eq!(admin.bodies(), [FIRST.as_bytes(), SECOND.as_bytes()]);
}

#[test]
fn a_late_error_in_a_file_sends_and_overwrites_nothing() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "csv-late", Kind::Plain);
    let file = Scratch::file("table", format!("a,b\n{}1,2,3\n", "1,2\n".repeat(20_000)));
    let unsent = Scratch::file("unsent", "kept\n");
    env::new_task(
        broker,
        &admin.queue,
        &["--csv", file.as_str(), "--unsent", unsent.as_str()],
    )
    .expect(74)
    .says("line 20002: 3 fields");
    assert_eq!(admin.ready(), 0);
    assert_eq!(unsent.read(), b"kept\n");
}

#[test]
fn a_pipe_is_sent_as_it_arrives_up_to_its_first_error() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "csv-pipe", Kind::Plain);
    let arguments = ["--csv", "-", "--csv-header=1", "--csv-separator=tab"];
    let mut sending = env::piped(broker, &admin.queue, &arguments);
    let mut stdin = sending.stdin();
    stdin.write_all(b"a\tb\r\n1\t2\r\n\r\n").unwrap();
    admin.wait_for_ready(1);
    stdin.write_all(b"3\t4\n5\t6\t7\n8\t9\n").unwrap();
    sending
        .ended()
        .expect(74)
        .says("sent 2, confirmed 2")
        .says("line 5: 3 fields");
}

#[test]
fn doubts_about_the_layout_are_printed_despite_quiet() {
    let broker = env::shared();
    let admin = Admin::new(broker, "csv-quiet");
    let file = Scratch::file("table", "By,Anna\nfile,width\na.jpg,640\n");
    env::new_task(broker, &admin.queue, &["--quiet", "--csv", file.as_str()])
        .expect(0)
        .says("looks like a header");
}

#[test]
fn a_file_without_a_header_or_quoting_is_sent_with_options() {
    let broker = env::shared();
    let admin = Admin::new(broker, "csv-columns");
    let file = Scratch::file("table", "1\t\"Help\n2\t12\"\n");
    let send = |columns| {
        let arguments = [
            "--csv",
            file.as_str(),
            "--csv-no-quotes",
            "--csv-columns",
            columns,
        ];
        env::new_task(broker, &admin.queue, &arguments)
    };
    send("n,n").expect(2).says("distinct names");
    send("n, song").expect(0);
    let rows = [r#"{"n":"1","song":"\"Help"}"#, r#"{"n":"2","song":"12\""}"#];
    assert_eq!(admin.bodies(), rows.map(str::as_bytes));
}

#[test]
#[ignore = "slow"]
fn a_large_cell_and_a_long_array_need_little_memory() {
    const MAX_KIB: u64 = 50 * 1024;
    let broker = env::shared();
    let admin = Admin::new(broker, "csv-memory");
    let table = format!("n,x\n1,{}\n{}", "x".repeat(600_000), "2,y\n".repeat(40));
    let file = Scratch::file("table", table);
    let (ended, peak) =
        env::piped(broker, &admin.queue, &["--csv", file.as_str()]).ended_with_peak();
    ended.expect(0).says("confirmed 41");
    assert!(peak < MAX_KIB, "new_task took {peak} KiB");

    let admin = Admin::new(broker, "fields-memory");
    admin.declare();
    admin.publish(&[&format!(r#"{{"x":[7{}]}}"#, ",1".repeat(800_000))]);
    let mut worker = env::on("worker", &broker.url, &admin.queue);
    worker.args([
        "--quiet",
        "--max-tasks=1",
        "--fields",
        "--",
        "echo",
        "{x.0}",
    ]);
    let (ended, peak) = env::spawn(worker).ended_with_peak();
    assert_eq!(ended.expect(0).stdout, "7\n");
    assert!(peak < MAX_KIB, "worker took {peak} KiB");
}
