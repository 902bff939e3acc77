//! Picks from the end of a command's stderr what is worth showing.

/// The last line of `stderr` that is not a stack frame or a runtime's closing remark.
pub fn error_line(stderr: &str) -> Option<&str> {
    const SKIPPED: [&str; 4] = [" ", "\t", "Node.js v", "note: run with `RUST_BACKTRACE"];
    let mut lines = stderr
        .rsplit(['\n', '\r'])
        .filter(|line| line.contains(char::is_alphanumeric));
    let last = lines.clone().next();
    let message = lines.find(|line| !SKIPPED.iter().any(|prefix| line.starts_with(prefix)));
    message.or(last).map(str::trim)
}
