//! Property tests of the code that parses a peer's bytes.

use super::frames::{self, CONTENT_HEADER_MAX, FRAME_MAX, FrameScanner, Violation};
use super::outbound::{Outbound, Outgoing};
use amq_protocol::frame::parsing::parse_frame;
use amq_protocol::types::AMQPValue;
use amq_protocol::types::parsing::parse_field_table;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use wq_base::Reply;

/// The nesting limit of `patches/nom`.
const MAX_DEPTH: usize = 32;

/// Overwrites up to four random bytes.
fn mutated(bytes: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let changes = vec((any::<Index>(), any::<u8>()), 0..5);
    (bytes, changes).prop_map(|(mut bytes, changes)| {
        for (index, byte) in changes {
            if !bytes.is_empty() {
                let index = index.index(bytes.len());
                bytes[index] = byte;
            }
        }
        bytes
    })
}

/// Generates valid and slightly corrupt field tables.
fn table_bytes() -> impl Strategy<Value = Vec<u8>> {
    let length = prop_oneof![0..64_u32, Just(u32::MAX), any::<u32>()];
    let container = (select(&b"AF"[..]), length)
        .prop_map(|(container, length)| [&[container][..], &length.to_be_bytes()].concat());
    let piece = prop_oneof![
        4 => container,
        2 => vec(0..3_u8, 1),
        2 => select(&b"tbBsUuIifDLldTVSxAF"[..]).prop_map(|kind| vec![kind]),
        1 => vec(any::<u8>(), 0..9),
    ];
    let fragments = vec(piece, 0..80).prop_map(|pieces| pieces.concat());
    let deep = (0..600_usize, select(&b"AF"[..]))
        .prop_map(|(levels, container)| nested(levels, container));
    prop_oneof![fragments, mutated(deep)]
}

fn depth(value: &AMQPValue) -> usize {
    match value {
        AMQPValue::FieldTable(table) => 1 + table.values().map(depth).max().unwrap_or(0),
        AMQPValue::FieldArray(list) => 1 + list.iter().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Encodes one header with `levels` nested arrays or tables.
fn nested(levels: usize, container: u8) -> Vec<u8> {
    let mut value = b"V".to_vec();
    for _ in 0..levels {
        let name: &[u8] = if container == b'F' { b"\x01n" } else { b"" };
        let inner = [name, &value].concat();
        let length = u32::try_from(inner.len()).unwrap().to_be_bytes();
        value = [&[container][..], &length, &inner].concat();
    }
    [b"\x01h", &value[..]].concat()
}

/// Parses `table` with amiquip's parser.
fn parse_table(table: &[u8]) -> AMQPValue {
    let length = u32::try_from(table.len()).unwrap().to_be_bytes();
    let bytes = [&length[..], table].concat();
    AMQPValue::FieldTable(parse_field_table(&bytes).unwrap().1)
}

#[test]
fn fuzz_tables() {
    wq_fuzz::check(&table_bytes(), |table| {
        let deepest = depth(&parse_table(&table));
        prop_assert!(deepest <= MAX_DEPTH + 1, "{} deep", deepest);
        Ok(())
    });
}

#[test]
fn tables_beyond_the_depth_limit_are_empty() {
    for container in *b"AF" {
        assert_eq!(
            depth(&parse_table(&nested(20_000, container))),
            MAX_DEPTH + 1
        );
        let allowed = parse_table(&nested(MAX_DEPTH - 1, container));
        assert!(format!("{allowed:?}").contains("Void"));
    }
}

fn frame((kind, channel, payload): (u8, u16, Vec<u8>)) -> Vec<u8> {
    frames::frame(kind, channel, &payload)
}

/// Generates the payload of a broker method or content header, or random bytes.
fn payload() -> impl Strategy<Value = Vec<u8>> {
    const METHODS: [[u8; 4]; 8] = [
        [0, 10, 0, 10],
        [0, 10, 0, 30],
        [0, 10, 0, 50],
        [0, 10, 0, 60],
        [0, 20, 0, 40],
        [0, 60, 0, 50],
        [0, 60, 0, 60],
        [0, 60, 0, 0],
    ];
    let start = select(&METHODS[..]).prop_map(Vec::from);
    let rest = prop_oneof![vec(any::<u8>(), 0..300), table_bytes()];
    prop_oneof![
        4 => (start, rest).prop_map(|(start, rest)| [start, rest].concat()),
        1 => vec(any::<u8>(), 0..40),
    ]
}

/// Generates valid and corrupt frame sequences from a broker.
fn frame_stream() -> impl Strategy<Value = Vec<u8>> {
    let start = Just(frame((1, 0, vec![0, 10, 0, 10, 0, 9, 0, 0, 0, 0])));
    let kind = prop_oneof![8 => select(&[1, 2, 3, 8][..]), 1 => any::<u8>()];
    let frames = vec((kind, 0..3_u16, payload()).prop_map(frame), 0..8);
    let stream = (start, frames).prop_map(|(start, frames)| [start, frames.concat()].concat());
    prop_oneof![mutated(stream), vec(any::<u8>(), 0..200)]
}

type ScanResult = Result<Option<Reply>, Violation>;

/// Scans `bytes` in reads of the given `sizes`. Returns the result and the bytes passed on.
fn scan(bytes: &[u8], sizes: &[usize]) -> (ScanResult, Vec<u8>) {
    let mut scanner = FrameScanner::default();
    let mut bytes = bytes.to_vec();
    let mut close = None;
    let mut start = 0;
    for size in sizes.iter().cycle() {
        if start == bytes.len() {
            break;
        }
        let end = bytes.len().min(start + size);
        match scanner.scan(&mut bytes[start..end]) {
            Ok(found) => close = close.or(found),
            Err(violation) => return (Err(violation), Vec::new()),
        }
        let held = scanner.head.capacity();
        assert!(held <= 1024, "{held} bytes are kept");
        start = end;
    }
    (Ok(close), bytes)
}

#[test]
fn fuzz_frames() {
    wq_fuzz::check(
        &(frame_stream(), vec(1..70_usize, 1..6)),
        |(bytes, sizes)| {
            let complete = scan(&bytes, &[usize::MAX]);
            prop_assert_eq!(&scan(&bytes, &sizes), &complete);
            // Accepted bytes reach amiquip's parser, which must neither panic nor overflow the
            // stack.
            let mut rest = &complete.1[..];
            while rest.len() >= 7 {
                let size = u32::from_be_bytes([rest[3], rest[4], rest[5], rest[6]]);
                let is_content_header = rest[0] == 2;
                prop_assert!(size <= FRAME_MAX || is_content_header && size <= CONTENT_HEADER_MAX);
                let Some(frame) = rest.get(..size as usize + 8) else {
                    break;
                };
                let _ = parse_frame(frame);
                rest = &rest[frame.len()..];
            }
            Ok(())
        },
    );
}

#[test]
fn fuzz_start_ok() {
    let start_ok = vec(any::<u8>(), 0..60)
        .prop_map(|rest| frame((1, 0, [&[0, 10, 0, 11, 0, 0, 0, 2][..], &rest].concat())));
    wq_fuzz::check(&(mutated(start_ok), ".{0,300}"), |(bytes, name)| {
        let next = Outbound::new(name, None).next(&bytes, FRAME_MAX);
        if let Outgoing::Replace { bytes, .. } = next {
            // A mutation can make a `connection.open`, which is replaced by two frames.
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                let size = u32::from_be_bytes([rest[3], rest[4], rest[5], rest[6]]) as usize;
                prop_assert!(rest.len() >= size + 8);
                rest = &rest[size + 8..];
            }
        }
        Ok(())
    });
}
