//! Hides passwords in the command line from other users.
//!
//! Any local user can read a process's arguments (`ps`, `/proc/PID/cmdline`). A command that finds
//! a password in an argument therefore re-executes itself with the password masked. The original
//! arguments travel in the environment variable [`CONCEALED`], which a worker does not pass to its
//! commands and which, on Linux, other processes cannot read.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::{self, Command};
use wq_base::helper::own_executable;
use wq_base::{CONCEALED, disable_process_inspection, without_password};

/// The URL schemes of a broker and of its management API.
const SCHEMES: [&str; 4] = ["amqp://", "amqps://", "http://", "https://"];

/// Returns the command-line arguments as the user gave them. If they contain a password, the process first re-executes
/// itself with the password masked, so that `ps` does not show it.
///
/// Call this first in `main`, before any thread is started.
pub(super) fn read_and_hide_passwords() -> Vec<OsString> {
    disable_process_inspection();

    let masked: Vec<OsString> = env::args_os().collect();
    let concealed = env::var(CONCEALED).ok();
    if let Some(original) = concealed.and_then(|text| restore(&masked, &text, process::id())) {
        return original;
    }

    reexec_masked(&masked);
    masked
}

/// Re-executes the process with the passwords in its arguments masked, if there are any. If that fails, the process
/// continues with the passwords visible in `ps`, which is better than not running at all.
fn reexec_masked(arguments: &[OsString]) {
    let mut originals = BTreeMap::new();
    let mut masked = arguments.to_vec();
    for (index, argument) in arguments.iter().enumerate() {
        let text = argument.to_str().unwrap_or_default();
        let masked_text = mask_urls(text);
        if masked_text != text {
            originals.insert(index, text);
            masked[index] = masked_text.into();
        }
    }
    if originals.is_empty() {
        return;
    }

    let Some((name, rest)) = masked.split_first() else {
        return;
    };
    let Ok(program) = own_executable() else {
        return;
    };

    // The original arguments travel in the environment, together with this process's ID, which `exec` keeps.
    let Ok(originals) = serde_json::to_string(&(process::id(), &originals)) else {
        return;
    };

    // `exec` returns only on failure.
    let _ = Command::new(program)
        .arg0(name)
        .args(rest)
        .env(CONCEALED, originals)
        .exec();
}

/// Restores the passwords in the `masked` arguments from `concealed`, the value of the environment variable
/// [`CONCEALED`]. Returns `None` if the value is malformed or was inherited from a process other than `pid`.
fn restore(masked: &[OsString], concealed: &str, pid: u32) -> Option<Vec<OsString>> {
    let (owner, concealed): (u32, BTreeMap<usize, String>) =
        serde_json::from_str(concealed).ok()?;
    if owner != pid {
        return None;
    }

    let mut original = masked.to_vec();
    for (index, argument) in concealed {
        *original.get_mut(index)? = argument.into();
    }
    Some(original)
}

/// Masks the password of every URL in `text`. Each URL is taken to extend to the start of the next URL, not to the next
/// comma, because a comma can be part of a password.
fn mask_urls(text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    let mut starts: Vec<usize> = SCHEMES
        .iter()
        .flat_map(|scheme| lower.match_indices(scheme).map(|(index, _)| index))
        .collect();
    starts.sort_unstable();

    let mut masked = text[..starts.first().copied().unwrap_or(text.len())].to_owned();
    for (number, start) in starts.iter().enumerate() {
        let end = starts.get(number + 1).copied().unwrap_or(text.len());
        masked.push_str(&without_password(&text[*start..end]));
    }

    masked
}

/// Returns a `(secret, replacement)` pair for each argument that has a URL with a password, for redacting error
/// messages. Each secret is the part of the argument after `://`, so that it matches whether a message quotes the whole
/// `--url=URL` or only the URL.
pub(super) fn secrets(arguments: &[OsString]) -> Vec<(String, String)> {
    let texts = arguments.iter().filter_map(|argument| argument.to_str());
    let found = texts.filter_map(|text| {
        let masked = without_password(text);
        let start = text.find("://")? + 3;
        if masked == text {
            return None;
        }
        Some((text[start..].to_owned(), masked[start..].to_owned()))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masks_passwords_in_any_position() {
        for (original, masked) in [
            ("amqp://me:secret@h/v", "amqp://me:***@h/v"),
            ("--url=amqps://me:s@e:c#r/e?t@h", "--url=amqps://me:***@h"),
            ("-uamqp://:secret@h", "-uamqp://:***@h"),
            ("amqp://a:b@c,AMQP://d:e@f", "amqp://a:***@c,AMQP://d:***@f"),
            ("amqp://me:a,b@h", "amqp://me:***@h"),
            ("amqp://h,amqp://me:p@h", "amqp://h,amqp://me:***@h"),
            ("--management=http://me:p@h", "--management=http://me:***@h"),
        ] {
            assert_eq!(mask_urls(original), masked);
        }
    }

    #[test]
    fn text_without_a_password_is_unchanged() {
        for text in [
            "amqp://guest:guest@h",
            "amqp://me@h",
            "amqp://h:5672",
            "a,b:c@d",
            "",
        ] {
            assert_eq!(mask_urls(text), text);
        }
    }

    #[test]
    fn restores_only_this_process_arguments() {
        let masked = ["x", "amqp://me:***@h"].map(OsString::from);
        let concealed = r#"[7,{"1":"amqp://me:secret@h"}]"#;
        let original = restore(&masked, concealed, 7).unwrap();
        assert_eq!(original, ["x", "amqp://me:secret@h"]);
        assert_eq!(restore(&masked, concealed, 8), None);
        for malformed in ["", "[7]", "[7,{\"1\":2}]", "[7,{\"9\":\"x\"}]", "{}"] {
            assert_eq!(restore(&masked, malformed, 7), None);
        }
    }
}
