//! Job logs: `--joblog` and `--resume`.

/// Job logs and tags with `--collect`.
mod collecting;

/// `--resume` and `--resume-failed`.
mod resuming;

use crate::env::{self, Admin, Scratch, send_and_wait, sh, worker_with};
use std::time::{SystemTime, UNIX_EPOCH};

const HEADER: &str = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand";

/// The rows of a job log after its header, split into columns.
fn lines(log: &Scratch) -> Vec<Vec<String>> {
    let text = String::from_utf8(log.read()).unwrap();
    assert!(text.ends_with('\n'), "{text}");
    let mut lines = text.lines();
    assert_eq!(lines.next(), Some(HEADER));
    let lines: Vec<Vec<String>> = lines
        .map(|line| line.split('\t').map(str::to_owned).collect())
        .collect();
    assert!(lines.iter().all(|line| line.len() == 9), "{lines:?}");
    lines
}

/// The task numbers in a job log, in logged order.
fn numbers(log: &Scratch) -> Vec<u64> {
    let lines = lines(log).into_iter();
    lines.map(|line| line[0].parse().unwrap()).collect()
}

fn now() -> f64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs_f64()
}

#[test]
#[ignore = "real time"]
fn each_row_records_the_outcome_of_its_task() {
    let broker = env::shared();
    let admin = Admin::new(broker, "joblog");
    let script =
        "read -r n; echo out; case $n in 2) exit 7;; 3) kill -TERM $$;; 4) sleep 60;; esac";
    let options = ["--on-failure", "dead-letter", "--timeout", "3s"];
    let _worker = worker_with(broker, &admin.queue, &options, &sh(script));
    let file = Scratch::file("list", b"1\0\x32\0\x33\0\x34\0a\\b\tc\nd\xff\0");
    let log = Scratch::file("log", "9\t:\t1.0\t0.1\t0\t0\t0\t0\tof an earlier call\n");
    let sent_at = now();
    let arguments = ["-0", "-f", file.as_str(), "-k", "--joblog", log.as_str()];
    send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(1);
    let ended = now();
    let lines = lines(&log);
    let shown: Vec<String> = lines
        .iter()
        .map(|line| [&line[..1], &line[4..]].concat().join(" "))
        .collect();
    let expected = [
        "1 1 4 0 0 1",
        "2 1 4 7 0 2",
        "3 1 4 0 15 3",
        "4 1 4 1 0 4",
        r"5 8 4 0 0 a\\b\tc\nd\xff",
    ];
    assert_eq!(shown, expected);
    let mut last = sent_at - 0.001;
    for line in &lines {
        assert!(!line[1].is_empty());
        assert!(
            line[2]
                .split_once('.')
                .is_some_and(|(_, part)| part.len() == 3)
        );
        assert!(line[3].len() == 10 && line[3].starts_with(' '), "{line:?}");
        // With one slot, each task starts after the previous one has finished.
        let started: f64 = line[2].parse().unwrap();
        let took: f64 = line[3].trim().parse().unwrap();
        assert!(started >= last && started + took <= ended, "{line:?}");
        last = started + took - 0.002;
        assert!(took >= 2.9 || line[0] != "4", "{line:?}");
    }
    // A single task is logged, too.
    let arguments = ["--joblog", log.as_str(), "2"];
    send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(7);
    assert_eq!(self::lines(&log)[0][4..], ["1", "4", "7", "0", "2"]);
}

#[test]
fn conflicting_file_options_truncate_no_file() {
    let queue = env::unique("joblog-mistake");
    let list = Scratch::file("list", "1\n");
    let unsent = Scratch::file("unsent", "precious\n");
    // A conflict must also be detected for a file that does not exist yet.
    let new = Scratch::path("new");
    let [to_list, to_new] = [(&list, "to-list"), (&new, "to-new")].map(|(file, name)| {
        let link = Scratch::path(name);
        std::os::unix::fs::symlink(file.as_str(), link.as_str()).unwrap();
        link
    });
    let [list_path, unsent_path, new] = [&list, &unsent, &new].map(Scratch::as_str);
    let [to_list, to_new] = [&to_list, &to_new].map(Scratch::as_str);
    let dotted = list_path.replace("/it-", "/./it-");
    for (reads, options) in [
        ("-f", &["--joblog", list_path][..]),
        ("-f", &["--joblog", &dotted]),
        ("-f", &["--unsent", to_list]),
        ("-f", &["--metrics-file", &dotted]),
        ("-f", &["--joblog", unsent_path, "--unsent", list_path]),
        ("-f", &["--joblog", unsent_path, "--unsent", unsent_path]),
        ("-f", &["--joblog", new, "--unsent", to_new]),
        (
            "-f",
            &["--password-file", unsent_path, "--joblog", unsent_path],
        ),
        ("--body-file", &["--joblog", &dotted]),
    ] {
        let arguments = [&[reads, list_path], options].concat();
        let ended = send_and_wait(env::shared(), &queue, &arguments).ended();
        ended.expect(78).says("use another one");
        assert_eq!(list.read(), b"1\n");
        assert_eq!(unsent.read(), b"precious\n");
    }
    // An unrelated configuration error does not truncate the file either.
    let arguments = ["-f", list_path, "--unsent", unsent_path, "--password-file"];
    let arguments = [&arguments[..], &["/no/such/file"]].concat();
    env::new_task(env::shared(), &queue, &arguments).expect(78);
    assert_eq!(unsent.read(), b"precious\n");
}
