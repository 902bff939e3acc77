use super::*;
use proptest::prelude::*;

/// The stderr of real programs. A line `=== PROGRAM: ERROR` precedes each, with the expected result.
const SAMPLES: &str = include_str!("samples.txt");

/// The expected error and the stderr of each sample.
fn samples() -> impl Iterator<Item = (&'static str, &'static str)> {
    SAMPLES.split("=== ").skip(1).map(|sample| {
        let (title, stderr) = sample.split_once('\n').unwrap();
        (title.split_once(": ").unwrap().1, stderr)
    })
}

fn error(stderr: impl AsRef<[u8]>) -> String {
    String::from_utf8_lossy(&error_line(stderr.as_ref()).unwrap()).into_owned()
}

#[test]
fn the_errors_of_real_programs_are_found() {
    for (expected, stderr) in samples() {
        assert_eq!(error(stderr), expected);
        let under_make = format!("{stderr}make: *** [Makefile:2: all] Error 1\n");
        assert_eq!(error(under_make), expected);
    }
}

#[test]
fn a_message_that_resembles_a_remark_is_the_error() {
    for message in [
        "Error opening input file a.txt.",
        "- a.txt is missing",
        "make: *** No rule to make target 'a'.  Stop.",
        "Execution halted",
    ] {
        assert_eq!(error(format!("starting\n{message}\n")), message);
    }
}

#[test]
fn shortening_keeps_the_error_and_the_end() {
    for (expected, stderr) in samples() {
        let stderr = "  indented\n".repeat(100) + stderr;
        let short = shorten(&shorten(stderr.as_bytes(), 600, "…"), 400, "…");
        assert_eq!(error(&short), expected);
        assert!(short.len() <= 400 + "…".len());
        assert!(short.ends_with(&stderr.as_bytes()[stderr.len() - 100..]));
    }
    let short = shorten(b"starting\nfailed", 10, "…");
    assert_eq!(short, "…ing\nfailed".as_bytes());
}

#[test]
fn progress_bars_are_left_out() {
    let stderr = "start\r\n\r 1%\r 2%\rquota exceeded\r   \r\n";
    assert_eq!(
        describe_failure("1", stderr.as_bytes()),
        "1: quota exceeded"
    );
    let lines: Vec<_> = visible_lines(stderr).collect();
    assert_eq!(lines, ["start", "quota exceeded"]);
}

#[test]
fn fuzz_any_mixture_of_lines_has_an_error_of_one_line() {
    let line = proptest::sample::select(SAMPLES.lines().collect::<Vec<_>>());
    let lines = proptest::collection::vec(line, 0..8);
    wq_fuzz::check(&(lines, 0_usize..300), |(lines, limit)| {
        let stderr = format!("failed\n{}", lines.join("\n"));
        let short = shorten(stderr.as_bytes(), limit, "cut");
        prop_assert!(!error(short).contains('\n'));
        Ok(())
    });
}
