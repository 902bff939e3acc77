//! Converts the input to UTF-8, according to its byte order mark.

use std::io::{self, BufRead as _, BufReader, Cursor, Read};
use wq_base::BOM;

/// The byte that replaces invalid UTF-16. The byte is invalid in UTF-8 too, so the parser reports its line.
const INVALID: u8 = 0xff;

/// Returns `input` as UTF-8 without a byte order mark. The result is not validated.
pub(super) fn to_utf8(mut input: impl Read + Send + 'static) -> io::Result<Box<dyn Read + Send>> {
    let mut start = Vec::new();
    input
        .by_ref()
        .take(BOM.len() as u64)
        .read_to_end(&mut start)?;

    let code_unit: fn([u8; 2]) -> u16 = match start[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ if start == BOM => return Ok(Box::new(input)),
        _ => return Ok(Box::new(Cursor::new(start).chain(input))),
    };

    Ok(Box::new(Utf16 {
        input: BufReader::new(input),
        code_unit,
        undecoded: start.split_off(2),
        decoded: Cursor::default(),
    }))
}

/// A UTF-16 decoder that, unlike the usual ones, does not hide errors behind U+FFFD.
struct Utf16<R> {
    input: BufReader<R>,
    code_unit: fn([u8; 2]) -> u16,
    /// The bytes of a character whose remainder has not been read yet.
    undecoded: Vec<u8>,
    decoded: Cursor<Vec<u8>>,
}

impl<R> Utf16<R> {
    /// Decodes all complete characters in `undecoded`.
    fn decode(&mut self) -> Vec<u8> {
        let (pairs, _) = self.undecoded.as_chunks();
        let mut units: Vec<u16> = pairs.iter().copied().map(self.code_unit).collect();
        if matches!(units.last(), Some(0xd800..=0xdbff)) {
            // The last unit is the first half of a surrogate pair, so it stays undecoded until the second half is read.
            units.pop();
        }
        self.undecoded.drain(..2 * units.len());

        let mut text = Vec::with_capacity(units.len());
        for character in char::decode_utf16(units) {
            match character {
                Ok(character) => text.extend(character.encode_utf8(&mut [0; 4]).bytes()),
                Err(_) => text.push(INVALID),
            }
        }
        text
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        while self.decoded.fill_buf()?.is_empty() {
            let bytes = self.input.fill_buf()?;
            let count = bytes.len();
            self.undecoded.extend_from_slice(bytes);
            self.input.consume(count);

            if count > 0 {
                self.decoded = Cursor::new(self.decode());
            } else if self.undecoded.is_empty() {
                break;
            } else {
                self.undecoded.clear();
                self.decoded = Cursor::new(vec![INVALID]);
            }
        }
        self.decoded.read(output)
    }
}
