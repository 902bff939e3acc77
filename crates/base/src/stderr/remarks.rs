//! Closing remarks: what common programs print after an error, whatever that error was.
//!
//! In a pattern, `{}` stands for any text. The line above a remark is taken for the error, so a pattern must never
//! match a line that is itself some program's error message.

use memchr::memmem;

/// Patterns of single lines that programs print after their real error message. `{}` matches any text.
const LINES: &[&str] = &[
    // The usage hints of curl and the GNU tools
    "Try '{} --help'{} for more information.",
    "{}: try '{} --help'{} for more information",
    // ffmpeg
    "Conversion failed!",
    "{}size={} time={} bitrate={}",
    "[{}] Qavg: {}",
    "[{}] Task finished with error code: {}",
    "[{}] Terminating thread with return code {}",
    "[{}] Nothing was written into output file{}",
    "[{}] Could not open encoder before EOF",
    "[{}] Error sending frames to consumers: {}",
    "[{}] Error selecting an encoder",
    "[{}] Failed to configure {} pad on {}",
    "[{}] Error opening input: Invalid data found when processing input",
    "{}Error while opening encoder{} - maybe incorrect parameters{}",
    "{}Could not write header {}(incorrect codec parameters ?): Invalid argument",
    "{}Error reinitializing filters!",
    "Failed to inject frame into filter network: {}",
    "Error while processing the decoded data for stream {}",
    // ImageMagick
    "{}: no images defined `{}' @ error/{}",
    // make, and the C compiler that it runs
    "{}make{}: *** [{}] Error {}",
    "{}make{}: *** Waiting for unfinished jobs{}",
    "{}make{}: *** Deleting file {}",
    "{}make{}: Target {} not remade because of errors.",
    "{}:{}:{}: note: {}",
    "collect2: error: ld returned {}",
    "compilation terminated.",
    // Node
    "Node.js v{}",
    // rsync
    "rsync error: {} (code {}",
    "rsync: connection unexpectedly closed {}",
    // Rust
    "note: run with `RUST_BACKTRACE{}",
    "note: Some details are omitted, run with `RUST_BACKTRACE{}",
    "stack backtrace:",
    // tar
    "{}tar: Exiting with failure status due to previous errors",
    "{}tar: Error exit delayed from previous errors{}",
    "{}tar{}: Error is not recoverable: exiting now",
    "{}tar: Child returned status {}",
    "{}tar: Skipping to next header",
    "{}tar: rmtlseek not stopped at a record boundary",
    "{}tar: Removing leading {}",
];

/// Patterns for the first and the last line of longer passages that programs print after their real error message.
const PASSAGES: &[[&str; 2]] = &[
    // curl
    [
        "More details here: https://curl.{}",
        "{}the web{}page mentioned above.",
    ],
    // ffmpeg
    ["{}video:{} muxing overhead: {}", "Conversion failed!"],
    ["Error opening {} file {}.", "Error opening {} files: {}"],
    // Node
    ["Require stack:", "- {}"],
];

/// If `lines` end with a generic remark that programs print after an error, returns the index at which that remark
/// starts.
pub(super) fn start_of_last(lines: &[&[u8]]) -> Option<usize> {
    let (line, before) = lines.split_last()?;
    let passage = PASSAGES
        .iter()
        .filter(|[_, last]| matches(last, line))
        .find_map(|[first, _]| before.iter().rposition(|line| matches(first, line)));
    if passage.is_some() {
        return passage;
    }

    let is_remark = LINES.iter().any(|pattern| matches(pattern, line));
    if is_remark { Some(before.len()) } else { None }
}

fn matches(pattern: &str, line: &[u8]) -> bool {
    let line = line.trim_ascii_end();
    let Some((start, rest)) = pattern.split_once("{}") else {
        return line == pattern.as_bytes();
    };

    let (middle, end) = rest.rsplit_once("{}").unwrap_or(("", rest));
    let inner = line
        .strip_prefix(start.as_bytes())
        .and_then(|line| line.strip_suffix(end.as_bytes()));
    let skip_past = |text, part: &str| {
        memmem::find(text, part.as_bytes()).and_then(|at| <[u8]>::get(text, at + part.len()..))
    };
    inner.is_some_and(|inner| middle.split("{}").try_fold(inner, skip_past).is_some())
}
