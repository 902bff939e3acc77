use super::*;
use proptest::prelude::*;

/// Gives a limited number of bytes at once, as pipes do.
struct Trickle<'a>(&'a [u8], usize);

impl Read for Trickle<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let (piece, rest) = self.0.split_at(self.1.min(self.0.len()).min(into.len()));
        into[..piece.len()].copy_from_slice(piece);
        self.0 = rest;
        Ok(piece.len())
    }
}

fn read(input: &[u8], separator: u8, step: usize) -> (Vec<ListRecord>, u64) {
    let mut records = LineReader::new(
        Trickle(input, step),
        LineFormat::exact(separator),
        EmptyRecords::Skip,
    );
    let mut all = Vec::new();
    let mut bytes = 0;
    while let Some(chunk) = records.next_chunk().unwrap() {
        all.extend(chunk.records);
        bytes += chunk.bytes;
    }
    (all, bytes)
}

fn bodies(input: &[u8], separator: u8) -> Vec<Vec<u8>> {
    let records = read(input, separator, READ_SIZE).0;
    records.into_iter().map(|record| record.body).collect()
}

#[test]
fn lines_end_with_newlines_and_empty_ones_are_skipped() {
    let input = b"one\n\ntwo\r\n\r\nth\rree\xff\nlast";
    let expected: [&[u8]; 4] = [b"one", b"two", b"th\rree\xff", b"last"];
    assert_eq!(bodies(input, b'\n'), expected);
    assert!(bodies(b"", b'\n').is_empty());
    assert!(bodies(b"\n\r\n\n", b'\n').is_empty());
}

#[test]
fn carriage_returns_end_the_lines_of_a_list_without_newlines() {
    assert_eq!(bodies(b"a\r\rb\rc", b'\n'), [b"a", b"b", b"c"]);
    assert_eq!(bodies(b"a\rb\n", b'\n'), [b"a\rb"]);
    assert_eq!(bodies(b"\na\rb", b'\n'), [b"a\rb"]);
    assert_eq!(bodies(b"a\rb", b'\0'), [b"a\rb"]);
}

#[test]
fn a_newline_may_follow_the_last_carriage_return_of_such_a_list() {
    assert_eq!(bodies(b"a\rb\r\n", b'\n'), [b"a", b"b"]);
    assert_eq!(read(b"a\rb\r\n", b'\n', 1).1, 5);

    assert_eq!(bodies(b"a\rb\r\nc\rd\r\n", b'\n'), [b"a\rb", b"c\rd"]);
    assert_eq!(bodies(b"Icon\r\r\n", b'\n'), [b"Icon\r"]);
}

#[test]
fn a_short_first_line_does_not_wait_for_more_input() {
    let (pipe, mut writer) = io::pipe().unwrap();
    io::Write::write_all(&mut writer, b"a\n").unwrap();

    let mut reader = LineReader::open(pipe, LineFormat::exact(b'\n'), EmptyRecords::Skip).unwrap();
    assert_eq!(reader.next().unwrap().unwrap().records[0].body, b"a");
}

#[test]
fn records_with_nul_keep_every_other_byte() {
    let expected: [&[u8]; 3] = [b"a\nb", b"c\r\n", b"d"];
    assert_eq!(bodies(b"a\nb\0c\r\n\0\0d", b'\0'), expected);
}

#[test]
fn a_record_that_no_broker_takes_is_passed_over_without_being_kept() {
    let long = "x".repeat(1 << 20);
    let input = format!("ok\n{long}\nnext\nyyyyyyyyyyy\nlast");
    for step in [1000, 1 << 21] {
        let mut records = LineReader::new(
            Trickle(input.as_bytes(), step),
            LineFormat::exact(b'\n'),
            EmptyRecords::Skip,
        );
        records.max = 10;
        let mut all = Chunk::default();
        while let Some(chunk) = records.next_chunk().unwrap() {
            all.records.extend(chunk.records);
            all.too_large += chunk.too_large;
            all.warnings.extend(chunk.warnings);
        }
        let read = all.records.iter();
        let read: Vec<_> = read.map(|one| (one.number, &one.body[..])).collect();
        assert_eq!(read, [(1, &b"ok"[..]), (3, b"next"), (5, b"last")]);
        assert_eq!(all.too_large, 2);
        assert!(all.warnings[1].starts_with("task 4 of the list is larger"));
    }
}

#[test]
fn fuzz_records() {
    let byte = prop_oneof![Just(b'\n'), Just(b'\r'), Just(0), any::<u8>()];
    let input = proptest::collection::vec(byte, 0..300);
    wq_fuzz::check(
        &(input, 1_usize..40, any::<bool>()),
        |(input, step, nul)| {
            let separator = if nul { b'\0' } else { b'\n' };
            let (records, bytes) = read(&input, separator, step);
            prop_assert_eq!(bytes, input.len() as u64);
            prop_assert_eq!(&records, &read(&input, separator, READ_SIZE).0);
            // Records survive a round trip through the `--unsent` format.
            let mut written = Vec::new();
            for record in &records {
                prop_assert!(!record.body.is_empty());
                written.extend_from_slice(&record.body);
                written.extend_from_slice(record.end);
            }
            let reread = read(&written, separator, step).0;
            let bodies = |records: &[ListRecord]| -> Vec<Vec<u8>> {
                records.iter().map(|record| record.body.clone()).collect()
            };
            prop_assert_eq!(bodies(&reread), bodies(&records));
            // The written records keep every byte of the input except separators.
            let empties = |bytes: &[u8]| {
                bytes
                    .iter()
                    .filter(|byte| !b"\r\n\0".contains(byte))
                    .count()
            };
            prop_assert_eq!(empties(&written), empties(&input));
            Ok(())
        },
    );
}
