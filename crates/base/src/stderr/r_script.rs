//! Finds the error of an R script, which is followed by calls, warnings and "Execution halted".

use super::is_indented;

/// Returns the error message if `lines` end like the stderr of a failed R script.
pub(super) fn error(lines: &[&[u8]]) -> Option<Vec<u8>> {
    let [lines @ .., b"Execution halted"] = lines else {
        return None;
    };
    let start = lines.iter().rposition(|line| line.starts_with(b"Error"))?;
    let error = lines[start].trim_ascii();
    let rest = &lines[start + 1..];

    if error.ends_with(b"cannot open the connection") {
        // For this error, return R's last warning instead, because only the warning names the file and the reason.
        if let Some(warning) = rest.last().filter(|line| is_indented(line)) {
            return Some(warning.trim_ascii().to_vec());
        }
    }

    // If R's error line ends with a colon, the message is on a later line, so append it. With the rlang package, that
    // is the last line that starts with `! `, which states the cause. With plain R, it is the next line.
    let marked = rest.iter().rev().find_map(|line| line.strip_prefix(b"! "));
    match marked.or(rest.first().copied()) {
        Some(message) if error.ends_with(b":") => {
            Some([error, b" ", message.trim_ascii()].concat())
        }
        _ => Some(error.to_vec()),
    }
}
