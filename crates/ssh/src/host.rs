//! Parses lists of hosts, such as `node[01-03,07],8/gpu1`.

use std::collections::HashMap;
use std::num::NonZeroU16;
use std::str::FromStr;
use wq_base::positive;

/// The maximum number of hosts that a range such as `node[1-9]` may name. Each host needs its own `ssh` process.
const MAX_HOSTS: usize = 10_000;

const SLOTS_ADVICE: &str = "write a host's slots before its name, as in 4/node1";

/// A host of `-S`. If the user has named the host several times, its slot counts are added up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// The destination for `ssh`, or `:` for this machine.
    pub name: String,
    /// The sum of the slot counts that were given for this host, such as the 8 in `8/node1`.
    pub(super) slots: u16,
    /// How often the host was named without a slot count. Each such mention adds `--concurrency` slots.
    pub(super) shares: u16,
}

impl Host {
    pub fn local() -> Self {
        Self {
            name: ":".to_owned(),
            slots: 0,
            shares: 1,
        }
    }

    pub fn is_local(&self) -> bool {
        self.name == ":"
    }

    /// Returns the host's slots if its `--concurrency` is `concurrency`.
    pub fn slots_with(&self, concurrency: u16) -> usize {
        usize::from(self.slots) + usize::from(self.shares) * usize::from(concurrency)
    }

    /// Returns advice if this host's name looks like a mistyped slot count or port, such as `8` or `node1:2222`. The
    /// advice is shown only if ssh cannot reach the host, because the name may be a valid ssh alias.
    pub(super) fn advice(&self) -> Option<&'static str> {
        let is_number =
            |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        match self.name.split_once(':') {
            None if is_number(&self.name) => Some(SLOTS_ADVICE),
            Some((_, suffix)) if is_number(suffix) => {
                Some("write a port as in ssh://node1:2222, and slots as in 4/node1")
            }
            _ => None,
        }
    }

    /// Returns the name of this host for messages.
    pub(super) fn label(&self) -> &str {
        if self.is_local() {
            "this machine"
        } else {
            &self.name
        }
    }
}

/// The value of `-S`.
#[derive(Clone, Debug)]
pub struct HostList(pub Vec<Host>);

impl FromStr for HostList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match Self::parse(text)? {
            hosts if hosts.is_empty() => Err("it names no host".to_owned()),
            hosts => Ok(Self(hosts)),
        }
    }
}

impl HostList {
    /// Parses entries of the form `[SLOTS/]DESTINATION`.
    pub fn parse(text: &str) -> Result<Vec<Host>, String> {
        let mut is_in_range = false;
        let is_separator = |c: char| {
            is_in_range = (is_in_range || c == '[') && c != ']';
            c.is_whitespace() || c == '\u{feff}' || (c == ',' && !is_in_range)
        };

        let mut hosts = Vec::new();
        for entry in text.split(is_separator).filter(|entry| !entry.is_empty()) {
            let (slots, pattern) = match entry.split_once('/') {
                Some((slots, name)) if slots != "ssh:" => (Some(slots), name),
                _ => (None, entry),
            };
            check_destination(entry, pattern)?;

            let slots = slots.map(positive::<NonZeroU16>).transpose();
            let slots = slots.map_err(|why| format!("the slots before `/` are invalid: {why}"))?;
            hosts.extend(expand(pattern)?.into_iter().map(|name| Host {
                name,
                slots: slots.map_or(0, NonZeroU16::get),
                shares: slots.is_none().into(),
            }));
        }
        Ok(hosts)
    }
}

/// Merges the `entries` that name the same host by adding up their slots, and keeps the order of first appearance.
/// Without merging, a host would get two workers, which would use the same slot numbers, and so the same GPUs.
pub fn merged(entries: Vec<Host>) -> Vec<Host> {
    let mut hosts: Vec<Host> = Vec::new();
    let mut positions = HashMap::new();
    for entry in entries {
        let position = *positions
            .entry(entry.name.to_ascii_lowercase())
            .or_insert(hosts.len());
        match hosts.get_mut(position) {
            Some(host) => {
                host.slots = host.slots.saturating_add(entry.slots);
                host.shares = host.shares.saturating_add(entry.shares);
            }
            None => hosts.push(entry),
        }
    }
    hosts
}

/// Fails if ssh would take the host `name` for an option, or if `name` looks like a typing mistake.
fn check_destination(entry: &str, name: &str) -> Result<(), String> {
    let problem = if name.is_empty() {
        "a host's name is empty"
    } else if name.starts_with('-')
        || name.contains("@-")
        || entry.rsplit('/').next() == Some("ssh")
    {
        "name only the hosts, and put options for ssh in ~/.ssh/config"
    } else if name.contains('=') {
        SLOTS_ADVICE
    } else if name.contains(['{', '}']) {
        "write a range as in node[1-3]"
    } else if name.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER) {
        "a host's name must be text"
    } else {
        return Ok(());
    };
    Err(format!("`{entry}`: {problem}"))
}

/// Expands the ranges of Slurm, such as `node[01-03,07]`. Brackets around an IPv6 address stay.
fn expand(pattern: &str) -> Result<Vec<String>, String> {
    let invalid =
        || format!("`{pattern}`: write a range as in node[01-03,07], of at most {MAX_HOSTS} hosts");

    // `names` holds every expansion of the text before `rest`. Each range multiplies their number.
    let mut names = vec![String::new()];
    let mut rest = pattern;
    while let Some((before, after)) = rest.split_once('[') {
        let (inside, after) = after.split_once(']').ok_or_else(invalid)?;
        let is_ipv6 = inside.contains(':');
        let parts = if is_ipv6 {
            vec![format!("[{inside}]")]
        } else {
            numbers(inside).ok_or_else(invalid)?
        };
        if names.len() * parts.len() > MAX_HOSTS {
            return Err(invalid());
        }

        let mut longer_names = Vec::new();
        for name in &names {
            for part in &parts {
                longer_names.push(format!("{name}{before}{part}"));
            }
        }
        names = longer_names;
        rest = after;
    }

    Ok(names.into_iter().map(|name| name + rest).collect())
}

/// Expands `ranges`, such as `01-03,07`, into numbers, and keeps their leading zeros.
fn numbers(ranges: &str) -> Option<Vec<String>> {
    let mut numbers = Vec::new();
    for range in ranges.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let width = first.len();
        let range = first.parse::<u32>().ok()?..=last.parse().ok()?;
        if range.is_empty() || numbers.len() > MAX_HOSTS {
            return None;
        }

        numbers.extend(
            range
                .take(MAX_HOSTS + 1)
                .map(|number| format!("{number:0width$}")),
        );
    }
    Some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<String, String> {
        let hosts = merged(text.parse::<HostList>()?.0).into_iter();
        let hosts = hosts.map(|host| format!("{}+{}j/{}", host.slots, host.shares, host.name));
        Ok(hosts.collect::<Vec<_>>().join(" ").replace("0+1j/", ""))
    }

    #[test]
    fn lists_are_parsed() {
        for (text, expected) in [
            (" 8/me@node1", "8+0j/me@node1"),
            ("2/:", "2+0j/:"),
            ("10,2/n1:22", "10 2+0j/n1:22"),
            ("a, b\r\nc\td,", "a b c d"),
            (
                "3/ssh://node1:2222 ssh://[::1]:22 fe80::1",
                "3+0j/ssh://node1:2222 ssh://[::1]:22 fe80::1",
            ),
            ("n[08-10,7],x", "n08 n09 n10 n7 x"),
            (
                "2/r[1-2]n[1-2].lab",
                "2+0j/r1n1.lab 2+0j/r1n2.lab 2+0j/r2n1.lab 2+0j/r2n2.lab",
            ),
            ("a,b,A,2/a,3/a", "5+2j/a b"),
        ] {
            assert_eq!(parsed(text).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn what_would_name_other_hosts_is_refused() {
        let texts = "|,|8/|0/a|x/a|-oX=y|2/-v|me@-v|ssh -p 2 a|/usr/bin/ssh a|a slots=4|n{1..3}|n[1-3|\
                     n[3-1]|n[]|n[a-c]|n[1-4000000000]|n[1-200][1-200]|a\0";
        for text in texts.split('|') {
            assert!(parsed(text).is_err(), "{text}");
        }
    }
}
