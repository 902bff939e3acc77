//! The path modifiers of placeholders.

use crate::rules::Rules;

/// Selects a part of a path, such as the file name for `{/}`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Modifier {
    Whole,
    Directory,
    Name,
    NameWithoutExtension,
    WithoutExtension,
}

/// The path modifiers, by the suffix that selects them in a placeholder. A longer suffix comes first, so that it takes
/// precedence.
const MODIFIERS: [(&str, Modifier); 4] = [
    ("//", Modifier::Directory),
    ("/.", Modifier::NameWithoutExtension),
    ("/", Modifier::Name),
    (".", Modifier::WithoutExtension),
];

impl Modifier {
    pub(crate) fn apply(self, path: &[u8], rules: Rules) -> &[u8] {
        let name = || match rules {
            Rules::Current | Rules::Format16 => file_name(trim_trailing_slashes(path)),
            Rules::Format15 => file_name(path),
        };

        match self {
            Self::Whole => path,
            Self::Directory => directory(path),
            Self::Name => name(),
            Self::NameWithoutExtension => without_extension(name(), rules),
            Self::WithoutExtension => without_extension(path, rules),
        }
    }
}

/// Splits the text between a placeholder's braces into a name and a path modifier, such as the `/` of `{1/}`.
pub(crate) fn split_modifier(text: &str) -> (&str, Modifier) {
    let split = |(suffix, modifier)| Some((text.strip_suffix(suffix)?, modifier));
    MODIFIERS
        .into_iter()
        .find_map(split)
        .unwrap_or((text, Modifier::Whole))
}

pub(crate) fn file_name(path: &[u8]) -> &[u8] {
    let slash = memchr::memrchr(b'/', path);
    &path[slash.map_or(0, |at| at + 1)..]
}

/// Removes the extension. The dots with which a name begins, as in `.env`, start no extension.
fn without_extension(path: &[u8], rules: Rules) -> &[u8] {
    let name = file_name(path);
    let leading_dots = match rules {
        Rules::Current => name.iter().take_while(|byte| **byte == b'.').count(),
        Rules::Format16 | Rules::Format15 => 0,
    };

    match memchr::memrchr(b'.', name) {
        Some(dot) if dot >= leading_dots => &path[..path.len() - name.len() + dot],
        _ => path,
    }
}

fn directory(path: &[u8]) -> &[u8] {
    let name = trim_trailing_slashes(path);
    let Some(slash) = memchr::memrchr(b'/', name) else {
        let is_root = name.is_empty() && !path.is_empty();
        return if is_root { b"/" } else { b"." };
    };

    match trim_trailing_slashes(&name[..slash]) {
        b"" => b"/",
        directory => directory,
    }
}

fn trim_trailing_slashes(mut path: &[u8]) -> &[u8] {
    while let Some(shorter) = path.strip_suffix(b"/") {
        path = shorter;
    }
    path
}
