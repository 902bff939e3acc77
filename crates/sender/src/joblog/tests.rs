use super::format::Line;
use super::*;
use crate::input::ListRecord;
use proptest::collection::vec;
use proptest::prelude::*;
use std::time::{Duration, UNIX_EPOCH};
use wq_queue::task::TaskBody;

fn result(number: u64, body: &[u8], exit_code: u8) -> TaskResult {
    TaskResult {
        number,
        body: Some(Box::new(TaskBody::whole(body.to_vec()))),
        outcome: if exit_code == 0 { "done" } else { "dropped" }.to_owned(),
        exit_code: Some(exit_code),
        ..TaskResult::default()
    }
}

/// Whether the task of this number is not to be sent.
fn skips(logged: &LoggedTasks, number: u64) -> bool {
    logged
        .tasks
        .get(&number)
        .is_some_and(|task| task.is_skipped)
}

/// Whether the log may be of a list that has this task.
fn fits(logged: &LoggedTasks, number: u64, body: &[u8]) -> bool {
    let body = body.to_vec();
    let end = b"\n";
    let mut chunk = Chunk {
        records: [ListRecord::new(number, body, end)].into(),
        ..Chunk::default()
    };
    logged.skip_logged(&mut chunk).is_ok()
}

fn content(bytes: &[u8]) -> Result<(LoggedTasks, u64), String> {
    read(bytes, Resend::Failed).map_err(|error| error.to_string())
}

/// An unused path in a temporary directory.
fn path() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    (directory, path)
}

#[test]
fn a_log_is_resumed_or_overwritten() {
    let (_directory, path) = path();
    let mut log = JobLog::open_file(&path, Some(Resend::Failed)).unwrap();
    let logged = log.logged.take().unwrap();
    assert_eq!((logged.last(), log.was_truncated), (0, false));
    log.add(&result(2, b"two", 0)).unwrap();
    let mut log = JobLog::open_file(&path, Some(Resend::Failed)).unwrap();
    let logged = log.logged.take().unwrap();
    assert_eq!((logged.last(), log.was_truncated), (2, false));
    log.add(&result(1, b"one", 3)).unwrap();
    let logged = JobLog::open_file(&path, Some(Resend::Failed))
        .unwrap()
        .logged
        .unwrap();
    assert!(skips(&logged, 2) && !skips(&logged, 1));
    assert!(fits(&logged, 1, b"one") && !fits(&logged, 1, b"two"));
    let text = std::fs::read_to_string(&path).unwrap();
    assert_eq!(text.lines().count(), 3);
    assert!(text.starts_with(HEADER));
    JobLog::open_file(&path, None).unwrap();
    assert_eq!(std::fs::read_to_string(&path).unwrap(), HEADER);
}

#[test]
fn a_log_that_is_cut_off_anywhere_stays_a_log() {
    let (_directory, path) = path();
    let mut log = JobLog::open_file(&path, None).unwrap();
    log.add(&result(1, b"one", 0)).unwrap();
    log.add(&result(12, b"twelve", 0)).unwrap();
    let whole = std::fs::read(&path).unwrap();
    for len in 0..=whole.len() {
        std::fs::write(&path, &whole[..len]).unwrap();
        let mut log = JobLog::open_file(&path, Some(Resend::Nothing)).unwrap();
        let logged = log.logged.take().unwrap();
        assert_eq!(log.was_truncated, len > 0 && whole[len - 1] != b'\n');
        let last = logged.last();
        log.add(&result(30, b"", 0)).unwrap();
        let bytes = std::fs::read(&path).unwrap();
        let (reread, end) = content(&bytes).unwrap();
        assert_eq!((reread.last(), end), (30, bytes.len() as u64));
        for number in [1, 12] {
            assert_eq!(skips(&reread, number), number <= last);
        }
    }
}

#[test]
fn the_log_of_a_run_ends_at_the_zeros_of_a_power_cut() {
    let line = format_line(&result(1, b"one", 0));
    let whole = format!("{HEADER}{line}");
    let length = |log: String| read(log.as_bytes(), Resend::Undecided).unwrap().1;

    assert_eq!(
        length(format!("{whole}2\t\0\0\0\n{line}")),
        whole.len() as u64
    );
    assert_eq!(length(format!("\0\0\0\n{line}")), 0);
    assert!(content(format!("\0\0\0\n{line}").as_bytes()).is_err());
}

#[test]
fn other_files_are_left_untouched() {
    let (_directory, path) = path();
    let other = HEADER.replace("Seq", "Number");
    let two_tasks = format!(
        "{HEADER}{}{}",
        format_line(&result(1, b"x", 0)),
        format_line(&result(1, b"y", 0))
    );
    for (text, why) in [
        ("root:x:0:0\n", "its first line is not a job log header"),
        (&other, "its first line is not a job log header"),
        (
            &format!("{HEADER}1\n"),
            "line 2 does not match the header's columns",
        ),
        (&two_tasks, "line 3 repeats Seq 1 with a different task"),
    ] {
        std::fs::write(&path, text).unwrap();
        let fault = JobLog::open_file(&path, Some(Resend::Nothing)).unwrap_err();
        assert_eq!(fault.kind, Kind::Config);
        assert!(fault.to_string().contains(why), "{fault}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
    }
    let fault = JobLog::open_file(Path::new("/dev/null"), Some(Resend::Nothing)).unwrap_err();
    assert!(fault.to_string().contains("not a regular file"), "{fault}");
}

#[test]
fn a_full_disk_is_reported() {
    let fault = JobLog::open_file(Path::new("/dev/full"), None).unwrap_err();
    assert_eq!(fault.kind, Kind::InputOutput);
}

#[test]
fn fuzz_joblogs() {
    let piece = prop_oneof![
        Just(HEADER.as_bytes().to_vec()),
        Just(format_line(&result(1, b"x", 0)).into_bytes()),
        (any::<u64>(), vec(any::<u8>(), 0..9), any::<u8>()).prop_map(|(number, body, code)| {
            format_line(&result(number, &body, code)).into_bytes()
        }),
        vec(
            prop_oneof![Just(b'\n'), Just(b'\t'), Just(b'0'), any::<u8>()],
            0..40
        ),
    ];
    wq_fuzz::check(
        &(any::<bool>(), vec(piece, 0..6)),
        |(has_header, pieces)| {
            let mut bytes = pieces.concat();
            if has_header {
                bytes.splice(..0, HEADER.bytes());
            }
            if let Ok((logged, end)) = content(&bytes) {
                let end = usize::try_from(end).unwrap();
                prop_assert!(!bytes[end..].trim_ascii_start().contains(&b'\n'));
                // Removing the incomplete line loses no task.
                let (reread, _) = content(&bytes[..end]).map_err(TestCaseError::fail)?;
                prop_assert_eq!(reread.last(), logged.last());
            }
            Ok(())
        },
    );
}

#[test]
fn logs_are_read_as_windows_and_gnu_parallel_write_them() {
    let times = "1797607619.274\t     0.024\t0\t4\t0\t0";
    let ours = format!("{HEADER}1\tvm\t{times}\ta\\\\b\\tc\n");
    let windows = format!("\u{feff}{}", ours.replace('\n', "\r\n"));
    let by_parallel = format!("{HEADER}1\t:\t{times}\ta\\b\tc\n");
    for log in [ours, windows, by_parallel] {
        let (logged, end) = content(log.as_bytes()).unwrap();
        assert_eq!(end, log.len() as u64);
        assert!(skips(&logged, 1) && fits(&logged, 1, b"a\\b\tc"), "{log}");
        assert!(!fits(&logged, 1, b"a\\\\b\tc"), "{log}");
    }
    let utf_16 = content(b"\xff\xfeS\0e\0q\0").err().unwrap();
    assert!(utf_16.contains("iconv"), "{utf_16}");
}

#[test]
fn blank_lines_are_ignored() {
    let [a, b] = [(1, b"a"), (2, b"b")].map(|(seq, body)| format_line(&result(seq, body, 0)));
    let log = format!("{HEADER}{a}\n{b} \r\n");
    let (logged, end) = content(log.as_bytes()).unwrap();
    assert_eq!(end, log.len() as u64);
    assert!(skips(&logged, 1) && skips(&logged, 2));
    assert_eq!(content(b"\n").unwrap().1, 0);
    assert!(content(b"\nanother file\n").is_err());
}

/// Release 0.3.0 sent and logged the mark of a line in mid-list.
#[test]
fn a_logged_byte_order_mark_fits_the_line_without_it() {
    let marked = "\u{feff}b".as_bytes();
    let log = format!("{HEADER}{}", format_line(&result(1, marked, 1)));
    let resumed = format!("{log}{}", format_line(&result(1, b"b", 0)));
    for log in [log, resumed] {
        let (logged, _) = content(log.as_bytes()).unwrap();
        assert!(fits(&logged, 1, b"b") && fits(&logged, 1, marked));
    }
}

#[test]
fn a_cell_stays_text_and_is_resumed_with_or_without_its_mark() {
    for (body, cell) in [
        ("=1+1", "''=1+1"),
        (" @SUM(A1)", " ''@SUM(A1)"),
        ("\"a", "''\"a"),
        ("''-1", "''''-1"),
        ("'' a=-1", "'' a=-1"),
    ] {
        let done = result(1, body.as_bytes(), 0);
        assert_eq!(columns(&done)[8], cell);

        let unmarked = format!("{HEADER}1\tvm\t0\t0\t0\t0\t1\t0\t{body}\n");
        let resumed = format!("{unmarked}{}", format_line(&done));
        for (log, is_skipped) in [(unmarked, false), (resumed, true)] {
            let (logged, _) = content(log.as_bytes()).unwrap();
            assert!(fits(&logged, 1, body.as_bytes()), "{log}");
            assert_eq!(skips(&logged, 1), is_skipped);
        }
    }
}

#[test]
fn a_marked_command_still_runs_in_a_shell() {
    let cell = &columns(&result(1, b" \"echo\" ran", 0))[8];
    let shell = std::process::Command::new("sh").args(["-c", cell]).output();
    assert_eq!(shell.unwrap().stdout, b"ran\n");
}

fn body(bytes: &[u8]) -> TaskBody {
    TaskBody::whole(bytes.to_vec())
}

fn whole() -> TaskResult {
    TaskResult {
        number: 7,
        body: Some(Box::new(body(b"body"))),
        stdout: b"out\n".to_vec(),
        outcome: "done".to_owned(),
        exit_code: Some(0),
        host: Some("host".to_owned()),
        started: Some(UNIX_EPOCH + Duration::from_millis(1_700_000_000_250)),
        elapsed: Some(Duration::from_millis(1_500)),
        ..TaskResult::default()
    }
}

fn columns(result: &TaskResult) -> Vec<String> {
    let line = format_line(result);
    let line = line.strip_suffix('\n').unwrap();
    line.split('\t').map(str::to_owned).collect()
}

/// A body from its column.
fn unescaped(command: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = command;
    while let Some((plain, escaped)) = rest.split_once('\\') {
        bytes.extend_from_slice(plain.as_bytes());
        let (kind, after) = escaped.split_at(1);
        rest = after;
        match kind {
            "\\" => bytes.push(b'\\'),
            "t" => bytes.push(b'\t'),
            "n" => bytes.push(b'\n'),
            "r" => bytes.push(b'\r'),
            "x" => {
                let (digits, after) = rest.split_at(2);
                bytes.push(u8::from_str_radix(digits, 16).unwrap());
                rest = after;
            }
            "u" => {
                let (digits, after) = rest[1..].split_once('}').unwrap();
                let number = u32::from_str_radix(digits, 16).unwrap();
                let mut buffer = [0; 4];
                let c = char::from_u32(number).unwrap();
                bytes.extend_from_slice(c.encode_utf8(&mut buffer).as_bytes());
                rest = after;
            }
            other => panic!("\\{other} in {command}"),
        }
    }
    bytes.extend_from_slice(rest.as_bytes());
    bytes
}

#[test]
fn the_columns_are_those_of_gnu_parallel() {
    let expected = "7\thost\t1700000000.250\t     1.500\t4\t4\t0\t0\tbody\n";
    assert_eq!(format_line(&whole()), expected);
    // A line that GNU parallel wrote for a job that it killed.
    let theirs = b"3\t:\t1795320521.641\t     0.000\t0\t6\t-1\t15\techo a\tb";
    let line = Line {
        number: 3,
        has_failed: true,
        command: br"echo a\tb"[..].into(),
    };
    assert_eq!(parse_line(theirs), Some(line));
}

#[test]
fn what_failed_has_a_code_or_a_signal() {
    for (exit_code, signal, outcome, expected) in [
        (Some(7), None, "dead-lettered", ["7", "0"]),
        (None, Some(9), "dropped", ["0", "9"]),
        // Timed out, not started, returned too often.
        (None, None, "dead-lettered", ["1", "0"]),
        // Combinations that only foreign workers send.
        (Some(0), None, "dead-lettered", ["1", "0"]),
        (None, Some(0), "dropped", ["128", "0"]),
        (Some(0), None, "", ["1", "0"]),
        (None, None, "done", ["0", "0"]),
    ] {
        let result = TaskResult {
            exit_code,
            signal,
            outcome: outcome.to_owned(),
            ..whole()
        };
        assert_eq!(columns(&result)[6..8], expected, "{result:?}");
        let line = format_line(&result);
        let failed = parse_line(line.trim_end_matches('\n').as_bytes())
            .unwrap()
            .has_failed;
        assert_eq!(failed, outcome != "done");
    }
}

#[test]
fn a_host_is_one_word() {
    for (host, shown) in [
        (Some("a b\u{2003}c\t\n"), "a_b_c\\t\\n"),
        (Some(""), "-"),
        (Some(":"), "-"),
        (None, "-"),
    ] {
        let host = host.map(str::to_owned);
        assert_eq!(columns(&TaskResult { host, ..whole() })[1], shown);
    }
}

#[test]
fn a_body_is_one_line() {
    let mut body = body(b"a\\n\tb\nc\r\x1b[2J\xff\xe2\x80\xae");
    let whole = r"a\\n\tb\nc\r\x1b[2J\xff\u{202e}";
    assert_eq!(command(&body), whole);
    body.size = 70_000;
    assert_eq!(command(&body), format!(r"{whole}\… (70000 bytes)"));
}

#[test]
fn lines_of_other_columns_are_none() {
    let good = "1\th\t1.5\t     0.003\t4\t2\t0\t0\tx";
    assert!(parse_line(good.as_bytes()).is_some());
    for (from, to) in [
        ("1\th", "0\th"),
        ("1\th", "-1\th"),
        ("1\th", "x\th"),
        ("\t0\t0\t", "\t0\t\t"),
        ("\t0\t0\t", "\tzero\t0\t"),
        ("\t0\t0\t", "\t0\t"),
        ("\tx", ""),
        ("1\th", "99999999999999999999\th"),
    ] {
        let bad = good.replacen(from, to, 1);
        assert_ne!(bad, good);
        assert_eq!(parse_line(bad.as_bytes()), None, "{bad:?}");
    }
    assert_eq!(parse_line(HEADER.trim_end().as_bytes()), None);
}

#[test]
fn fuzz_joblog_lines() {
    let byte = prop_oneof![
        proptest::sample::select(b"\\\t\n\rxnu{}0\0\x7f\xc2\x85".to_vec()),
        any::<u8>(),
    ];
    let exit_status = (any::<Option<u8>>(), any::<Option<u8>>(), any::<bool>());
    let time = (any::<Option<u64>>(), any::<Option<u64>>());
    wq_fuzz::check(
        &(
            1..=u64::MAX,
            vec(byte, 0..60),
            any::<Option<String>>(),
            exit_status,
            time,
        ),
        |(number, body, host, (exit_code, signal, is_done), (started, elapsed))| {
            let milliseconds = Duration::from_millis;
            let body = TaskBody::whole(body);
            let result = TaskResult {
                number,
                body: Some(Box::new(body.clone())),
                outcome: if is_done { "done" } else { "dropped" }.to_owned(),
                exit_code,
                signal,
                host,
                started: started.and_then(|at| UNIX_EPOCH.checked_add(milliseconds(at))),
                elapsed: elapsed.map(milliseconds),
                ..whole()
            };
            let line = format_line(&result);
            let text = line.strip_suffix('\n').unwrap();
            prop_assert!(!text.replace('\t', "").chars().any(char::is_control));
            let read = parse_line(text.as_bytes());
            let read = read.ok_or_else(|| TestCaseError::fail(text.to_owned()))?;
            prop_assert_eq!(read.number, number);
            prop_assert_eq!(read.has_failed, !result.is_success());

            let cell = std::str::from_utf8(&read.command).unwrap();
            prop_assert!(!cell.trim_start().starts_with(['=', '+', '-', '@', '"']));
            let expected = command(&body);
            prop_assert_eq!(without_marks(cell), without_marks(&expected));
            prop_assert_eq!(unescaped(&expected), body.bytes);
            Ok(())
        },
    );
}
