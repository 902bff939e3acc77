//! Picks from the end of a command's stderr what is worth showing.

/// The last line of `stderr` that is not a stack frame or a runtime's closing remark.
pub fn error_line(stderr: &[u8]) -> Option<&[u8]> {
    const SKIPPED: [&str; 4] = [" ", "\t", "Node.js v", "note: run with `RUST_BACKTRACE"];
    let is_skipped = |line: &[u8]| SKIPPED.iter().any(|it| line.starts_with(it.as_bytes()));
    let mut lines = stderr
        .rsplit(|byte| b"\n\r".contains(byte))
        .filter(|line| String::from_utf8_lossy(line).contains(char::is_alphanumeric));
    let last = lines.clone().next();
    let message = lines.find(|line| !is_skipped(line));
    message.or(last).map(<[u8]>::trim_ascii)
}

/// The lines of `stderr` as a terminal leaves them: of a progress bar, only its last state.
pub fn visible_lines(stderr: &str) -> impl DoubleEndedIterator<Item = &str> {
    stderr.lines().map(|line| {
        let mut states = line.rsplit('\r');
        states.find(|it| !it.trim().is_empty()).unwrap_or_default()
    })
}

/// `status`, such as `exit code 1`, followed by the error message in `stderr` if that adds anything.
pub fn describe_failure(status: &str, stderr: &[u8]) -> String {
    let line = error_line(stderr).map(String::from_utf8_lossy);
    match line.filter(|line| !status.contains(&**line)) {
        Some(line) => format!("{status}: {line}"),
        None => status.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
