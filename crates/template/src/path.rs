//! The path modifiers of placeholders, which behave as in GNU parallel.

/// A function that selects a part of a path, such as the file name for `{/}`.
pub(crate) type Modifier = for<'a> fn(&'a [u8]) -> &'a [u8];

pub(crate) const WHOLE: Modifier = |path| path;

/// The path modifiers, by the suffix that selects them in a placeholder. A longer suffix comes first, so that it takes
/// precedence.
const MODIFIERS: [(&str, Modifier); 4] = [
    ("//", directory),
    ("/.", |path| without_extension(file_name(path))),
    ("/", file_name),
    (".", without_extension),
];

/// Splits the text between a placeholder's braces into a name and a path modifier, such as the `/` of `{1/}`.
pub(crate) fn split_modifier(text: &str) -> (&str, Modifier) {
    let split = |(suffix, modifier)| Some((text.strip_suffix(suffix)?, modifier));
    MODIFIERS
        .into_iter()
        .find_map(split)
        .unwrap_or((text, WHOLE))
}

pub(crate) fn file_name(path: &[u8]) -> &[u8] {
    let slash = memchr::memrchr(b'/', path);
    &path[slash.map_or(0, |at| at + 1)..]
}

fn without_extension(path: &[u8]) -> &[u8] {
    let dot = memchr::memrchr(b'.', file_name(path));
    dot.map_or(path, |at| &path[..path.len() - file_name(path).len() + at])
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
