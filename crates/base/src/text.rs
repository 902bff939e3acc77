//! Text helpers: terminal escaping, shell quoting, plurals and byte order marks.

use encoding_rs_io::DecodeReaderBytesBuilder;
use std::fmt::Write as _;
use std::io::{self, BufRead, Read};

/// Converts `bytes` to one line of text without control characters.
///
/// Tab, newline and carriage return become `\t`, `\n` and `\r`. Other control characters and
/// invalid UTF-8 become `\xNN` or `\u{NNNN}`. Unicode's bidirectional controls are escaped too,
/// because they can disguise a line's content. Backslashes are left alone: the result is for
/// display, and JSON events carry the exact bytes.
pub fn escape(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let valid = chunk.valid();
        if valid.bytes().all(|byte| (0x20..0x7f).contains(&byte)) {
            out.push_str(valid);
        } else {
            valid.chars().for_each(|c| push_escaped(&mut out, c));
        }

        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02x}");
        }
    }

    out
}

/// Redacts `text` by applying each `(secret, replacement)` pair.
pub fn redact(text: String, secrets: &[(String, String)]) -> String {
    let replace =
        |text: String, (secret, replacement): &(String, String)| text.replace(secret, replacement);
    secrets.iter().fold(text, replace)
}

fn push_escaped(out: &mut String, c: char) {
    match c {
        '\t' => out.push_str("\\t"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\0'..='\x7f' if c.is_control() => {
            let _ = write!(out, "\\x{:02x}", u32::from(c));
        }
        _ if is_terminal_control(c) => {
            let _ = write!(out, "\\u{{{:x}}}", u32::from(c));
        }
        _ => out.push(c),
    }
}

/// Whether a terminal would interpret `c` instead of displaying it.
pub(crate) fn is_terminal_control(c: char) -> bool {
    c.is_control() || is_layout_control(c)
}

/// Whether `c` is a line or paragraph separator, or a bidirectional control (Unicode Annex 9).
fn is_layout_control(c: char) -> bool {
    matches!(
        c,
        '\u{061c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    )
}

/// Quotes `word` for a shell, on one line. Control characters and invalid UTF-8 require the `$'…'`
/// syntax, which dash does not support.
pub fn quoted(word: &[u8]) -> String {
    let escaped = escape(word);
    if escaped.as_bytes() != word {
        let bytes = word.iter().map(|byte| match byte {
            b' '..=b'~' if !b"\\'".contains(byte) => char::from(*byte).to_string(),
            _ => format!("\\{byte:03o}"),
        });
        return format!("$'{}'", bytes.collect::<String>());
    }

    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"%+,-./:=@_".contains(byte);
    if !word.is_empty() && word.iter().all(is_plain) {
        return escaped;
    }

    format!("'{}'", escaped.replace('\'', r"'\''"))
}

/// Formats a count with a noun whose plural ends in `s`: `1 task`, `2 tasks`.
pub fn counted(count: u64, noun: &str) -> String {
    match count {
        1 => format!("1 {noun}"),
        _ => format!("{count} {noun}s"),
    }
}

/// The first characters that make a spreadsheet evaluate a cell as a formula. Some spreadsheets also accept the
/// full-width forms.
pub const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// The UTF-8 byte order mark (U+FEFF), which some editors write at the start of a file.
pub const BOM: &[u8] = b"\xef\xbb\xbf";

/// Returns the text of a list or table without its byte order mark. UTF-16 with such a mark becomes UTF-8, with U+FFFD
/// for a damaged character. All other bytes stay as they are.
///
/// # Errors
/// Blocks until `input` has its first byte, and fails if that read fails.
pub fn decode<'a>(mut input: impl BufRead + Send + 'a) -> io::Result<Box<dyn Read + Send + 'a>> {
    // The decoder waits for three bytes, which would hold back a short first line of a pipe. A terminal reports the end
    // of its input only once.
    match input.fill_buf()?.first() {
        None => return Ok(Box::new(io::empty())),
        Some(0xef | 0xfe | 0xff) => {}
        Some(_) => return Ok(Box::new(input)),
    }

    let mut decoder = DecodeReaderBytesBuilder::new();
    decoder.utf8_passthru(true).strip_bom(true);
    Ok(Box::new(decoder.build(input)))
}

/// Strips a leading UTF-8 byte order mark.
///
/// # Errors
/// Fails with conversion advice if `text` starts with a UTF-16 byte order mark.
pub fn strip_bom(text: &[u8]) -> Result<&[u8], String> {
    if text.starts_with(b"\xff\xfe") || text.starts_with(b"\xfe\xff") {
        return Err("it is UTF-16; convert it with `iconv -f UTF-16 -t UTF-8 FILE`".to_owned());
    }
    Ok(text.strip_prefix(BOM).unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::{counted, escape, quoted, *};
    use proptest::prelude::*;

    #[test]
    fn plain_text_is_unchanged() {
        assert_eq!(escape(b"resize photo.jpg..."), "resize photo.jpg...");
        assert_eq!(escape("Grüße, 世界".as_bytes()), "Grüße, 世界");
        assert_eq!(escape(br"C:\new"), r"C:\new");
    }

    #[test]
    fn escapes_terminal_controls() {
        assert_eq!(escape(b"\x1b[31mred\x07"), r"\x1b[31mred\x07");
        assert_eq!(escape("\u{9b}2J".as_bytes()), r"\u{9b}2J");
        assert_eq!(escape(b"a\tb\nc\rd\0e\x7f"), r"a\tb\nc\rd\x00e\x7f");
        assert_eq!(escape("\u{202e}gpj".as_bytes()), r"\u{202e}gpj");
    }

    #[test]
    fn escapes_invalid_utf8_as_hex() {
        assert_eq!(escape(b"ok\xff\xfe."), r"ok\xff\xfe.");
    }

    #[test]
    fn quoted_words_round_trip_through_a_shell() {
        let words = [
            "a-b.jpg", "", "a b", "it's", "$x`y`", "~", "ä", "\t'\\9", "\u{202e}",
        ];
        let quoted = words.map(|word| quoted(word.as_bytes()));
        assert_eq!(quoted[..4], ["a-b.jpg", "''", "'a b'", r"'it'\''s'"]);
        let script = format!("printf '%s\\n' {}", quoted.join(" "));
        let read = std::process::Command::new("bash")
            .args(["-c", &script])
            .output();
        let read = String::from_utf8(read.unwrap().stdout).unwrap();
        assert_eq!(read, words.join("\n") + "\n");
    }

    #[test]
    fn fuzz_escapes() {
        wq_fuzz::check(&proptest::collection::vec(any::<u8>(), 0..60), |bytes| {
            let escaped = escape(&bytes);
            prop_assert_eq!(&escaped, &escape(escaped.as_bytes()));
            prop_assert!(!escaped.chars().any(char::is_control));
            Ok(())
        });
    }

    #[test]
    fn pluralizes_all_counts_but_one() {
        let all = [0, 1, 2].map(|count| counted(count, "task"));
        assert_eq!(all, ["0 tasks", "1 task", "2 tasks"]);
    }

    #[test]
    fn only_a_byte_order_mark_changes_the_bytes_of_a_list() {
        for (bytes, text) in [
            (&b"\xff\xfe\xe4\0\n\0"[..], "ä\n".as_bytes()),
            (b"\xfe\xff\0\xe4\0\n", "ä\n".as_bytes()),
            (b"\xff\xfe", b""),
            (b"\xff\xfe\0\xd8x\0", "\u{fffd}x".as_bytes()),
            (b"\xef\xbb\xbfcaf\xe9", b"caf\xe9"),
            (b"\xe9t\xe9", b"\xe9t\xe9"),
            (b"", b""),
        ] {
            let mut decoded = Vec::new();
            decode(bytes).unwrap().read_to_end(&mut decoded).unwrap();
            assert_eq!(decoded, text);
        }
    }

    #[test]
    fn strips_utf8_bom_and_rejects_utf16() {
        assert_eq!(strip_bom("\u{feff}ä".as_bytes()), Ok("ä".as_bytes()));
        assert_eq!(strip_bom(b"a"), Ok(&b"a"[..]));
        assert_eq!(strip_bom(b""), Ok(&b""[..]));
        for text in [b"\xff\xfea\0", b"\xfe\xff\0a"] {
            assert!(strip_bom(text).unwrap_err().contains("iconv"));
        }
    }
}
