//! The literal braces in a word of a command with named fields, where any text in braces could name a field.

use crate::rules::Rules;

/// How the doubled braces of one word are read.
pub(crate) enum Braces {
    /// The syntax has no named fields, so no brace needs an escape.
    Plain,
    /// Each `{{` and each `}}` is one brace.
    Escaped,
    /// The word's braces balance, so `}}` is one brace only if it closes a `{{`. JSON and `${a:-${b}}` thus stay as typed.
    Nested { open: Vec<Opening> },
}

#[derive(PartialEq, Eq)]
pub(crate) enum Opening {
    Single,
    Doubled,
}

impl Braces {
    pub(crate) fn beside_fields(word: &[u8], rules: Rules) -> Self {
        if rules != Rules::Format15 && are_balanced(word) {
            Self::Nested { open: Vec::new() }
        } else {
            Self::Escaped
        }
    }

    /// Whether `rest` starts with a JSON object such as `{"seed":1}`, which names no field. In a shell line, the object's
    /// quotes may follow a backslash.
    pub(crate) fn starts_json(&self, rest: &[u8]) -> bool {
        let is_object = |content: &str| {
            let start = content.trim_start().trim_start_matches('\\');
            start.starts_with('"') && start.contains(':')
        };
        matches!(self, Self::Nested { .. }) && braced(rest).is_some_and(is_object)
    }

    /// Returns how many bytes at the start of `rest` stand for one literal byte. Call this for each such byte in turn.
    pub(crate) fn literal_length(&mut self, rest: &[u8]) -> usize {
        match (self, rest) {
            (Self::Escaped, [b'{', b'{', ..] | [b'}', b'}', ..]) => 2,
            (Self::Nested { open }, [b'{', b'{', ..]) => {
                open.push(Opening::Doubled);
                2
            }
            (Self::Nested { open }, [b'{', ..]) => {
                open.push(Opening::Single);
                1
            }
            (Self::Nested { open }, [b'}', after @ ..]) => {
                let closes_single = open.pop() == Some(Opening::Single);
                1 + usize::from(!closes_single && after.starts_with(b"}"))
            }
            _ => 1,
        }
    }
}

fn are_balanced(word: &[u8]) -> bool {
    let depth = word.iter().try_fold(0_usize, |depth, byte| match byte {
        b'{' => Some(depth + 1),
        b'}' => depth.checked_sub(1),
        _ => Some(depth),
    });
    depth == Some(0)
}

/// Returns the content of the pair of braces at the start of `text`, unless it contains another brace.
pub(super) fn braced(text: &[u8]) -> Option<&str> {
    let rest = text.strip_prefix(b"{")?;
    let end = memchr::memchr2(b'{', b'}', rest).filter(|at| rest[*at] == b'}')?;
    std::str::from_utf8(&rest[..end]).ok()
}
