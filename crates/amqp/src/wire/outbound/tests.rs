use super::*;
use crate::wire::frames::METHOD;

fn publish(body: usize) -> Vec<Vec<u8>> {
    let mut header = EMPTY_HEADER;
    header[4..12].copy_from_slice(&(body as u64).to_be_bytes());
    let mut frames = vec![
        frame(METHOD, 1, &[&BASIC_PUBLISH[..], &[0; 5]].concat()),
        frame(CONTENT_HEADER, 1, &header),
    ];
    let body = vec![b'x'; body];
    frames.extend(body.chunks(50).map(|chunk| frame(BODY, 1, chunk)));
    frames
}

/// The two directions of a connection.
struct Stream {
    outbound: Outbound,
}

impl Stream {
    fn new(queue: Option<&str>) -> Self {
        Self {
            outbound: Outbound::new("name".to_owned(), queue),
        }
    }

    /// Writes as amiquip does, to a socket that accepts `write_size` bytes at a time.
    fn write(&mut self, mut bytes: &[u8], write_size: usize) -> Vec<u8> {
        let mut sent = Vec::new();
        while !bytes.is_empty() {
            let count = match self.outbound.next(bytes, 50 + 8) {
                Outgoing::Pass(count) => {
                    let count = count.min(write_size);
                    sent.extend(&bytes[..count]);
                    count
                }
                Outgoing::Replace {
                    bytes: replacement,
                    original_len: count,
                } => {
                    sent.extend(replacement);
                    count
                }
            };
            self.outbound.advance(bytes, count);
            bytes = &bytes[count..];
        }
        sent
    }

    /// Returns what amiquip reads when `bytes` arrive.
    fn read(&mut self, bytes: &[u8]) -> Vec<u8> {
        if self.outbound.early_replies.is_sorting() {
            self.outbound.early_replies.receive(bytes);
            return self.outbound.early_replies.ready.drain(..).collect();
        }
        let ready = self.outbound.early_replies.ready.drain(..);
        ready.chain(bytes.iter().copied()).collect()
    }
}

/// Returns the body size of each message in `bytes`, asserting that none is interrupted.
fn body_sizes(mut bytes: &[u8]) -> Vec<usize> {
    let mut found = Vec::new();
    let mut open = None;
    let mut size = 0;
    while let Some(frame) = Frame::first(bytes) {
        assert!(
            frame.kind != METHOD || open.is_none(),
            "a method in the middle of a message"
        );
        if frame.kind == BODY {
            size += frame.len - HEADER_LEN - 1;
        }
        open = incomplete_after(frame, open);
        if open.is_none() && frame.kind != METHOD {
            found.push(std::mem::take(&mut size));
        }
        bytes = &bytes[frame.len..];
    }
    assert!(bytes.is_empty() && open.is_none());
    found
}

#[test]
fn closing_another_channel_adds_no_padding() {
    let partial = publish(120)[..2].concat();
    let close_oks = [2, 1].map(|channel| frame(METHOD, channel, &CHANNEL_CLOSE_OK));
    let mut stream = Stream::new(None);
    assert_eq!(stream.write(&partial, 100), partial);
    assert_eq!(stream.write(&close_oks[0], 100), close_oks[0]);
    let sent = stream.write(&close_oks[1], 100);
    // The padding respects the broker's frame size.
    let sizes = [50, 50, 20].map(|size| frame(BODY, 1, &vec![0; size]));
    assert_eq!(sent, [&sizes.concat()[..], &close_oks[1]].concat());
}

#[test]
fn pads_an_interrupted_message() {
    let close_ok = frame(METHOD, 1, &CHANNEL_CLOSE_OK);
    let complete = publish(120);
    for missing in 1..complete.len() {
        let partial = [
            publish(0),
            complete[..missing].to_vec(),
            vec![close_ok.clone()],
        ]
        .concat();
        let expected = if missing == 1 { 0 } else { 120 };
        for write_size in [1, 7, 100, 10_000] {
            let mut stream = Stream::new(None);
            let sent = stream.write(&partial.concat(), write_size);
            assert!(sent.ends_with(&close_ok));
            assert_eq!(body_sizes(&sent), [0, expected], "{missing} {write_size}");
            let next = publish(9).concat();
            assert_eq!(stream.write(&next, write_size), next);
        }
    }
}

#[test]
fn complete_messages_are_unchanged() {
    let close_ok = frame(METHOD, 1, &CHANNEL_CLOSE_OK);
    let other = frame(METHOD, 2, &CHANNEL_CLOSE_OK);
    let frames = [publish(0), publish(120), vec![close_ok], publish(3)].concat();
    let mut bytes = frames.concat();
    // Another channel's `close-ok` does not affect this channel's message.
    let first = frames[0].len();
    bytes.splice(first..first, other);
    for write_size in [1, 13, 10_000] {
        assert_eq!(Stream::new(None).write(&bytes, write_size), bytes);
    }
}

#[test]
fn padding_is_bounded() {
    assert_eq!(padding(1, Missing::Body(MAX_PADDING + 1), 131_072), None);
    let frames = padding(1, Missing::Body(300_000), 131_072).unwrap();
    assert_eq!(frames.len(), 300_000 + 3 * (HEADER_LEN + 1));
}

const HEARTBEAT: [u8; 8] = [8, 0, 0, 0, 0, 0, 0, 0xce];

fn method(channel: u16, payload: &[u8]) -> Vec<u8> {
    frame(METHOD, channel, payload)
}

/// The `connection.tune-ok` and `connection.open` frames.
fn opening() -> Vec<u8> {
    let tune_ok = method(0, &[0, 10, 0, 31, 7, 255, 0, 2, 0, 0, 0, 60]);
    [tune_ok, method(0, &[0, 10, 0, 40, 1, b'/', 0, 0])].concat()
}

/// The `channel.open` and `channel.open-ok` frames.
fn channel_open() -> [Vec<u8>; 2] {
    [
        method(1, &[0, 20, 0, 10, 0]),
        method(1, &[0, 20, 0, 11, 0, 0, 0, 0]),
    ]
}

#[test]
fn early_replies_reply_is_held_until_amiquip_opens_the_channel() {
    let [open, channel_ok] = channel_open();
    let open_ok = method(0, &[0, 10, 0, 41, 0]);
    let blocked = method(0, &[0, 10, 0, 60, 0]);
    let others = [&open_ok[..], &HEARTBEAT, &blocked, &[METHOD, 0]].concat();
    let sent = [
        &open_ok[..],
        &channel_ok,
        &HEARTBEAT,
        &blocked,
        &[METHOD, 0],
    ]
    .concat();
    for size in 1..=sent.len() {
        // amiquip opens the channel after this many reads.
        for opens_at in 0..=sent.len() / size {
            let mut stream = Stream::new(None);
            let opened = stream.write(&opening(), size);
            assert_eq!(opened, [&opening()[..], &open].concat());
            let mut received = Vec::new();
            for (index, chunk) in sent.chunks(size).enumerate() {
                if index == opens_at {
                    let request = [&HEARTBEAT[..], &open].concat();
                    assert_eq!(stream.write(&request, size), HEARTBEAT);
                }
                received.extend(stream.read(chunk));
            }
            if opens_at >= sent.chunks(size).len() {
                assert!(stream.write(&open, size).is_empty());
                received.extend(stream.read(&[]));
            }
            let at = received
                .windows(channel_ok.len())
                .position(|part| part == channel_ok);
            received.drain(at.unwrap()..at.unwrap() + channel_ok.len());
            assert_eq!(received, others, "{opens_at} {size}");
            assert_eq!(stream.write(&open, size), open, "the next channel");
        }
    }
}

#[test]
fn missing_queue_is_reported_once_the_channel_is_open() {
    let mut stream = Stream::new(Some("q"));
    let [open, channel_ok] = channel_open();
    let declare = method(1, &[0, 50, 0, 10, 0, 0, 1, b'q', 0b1_0001, 0, 0, 0, 0]);
    let sent = stream.write(&opening(), 7);
    assert_eq!(sent, [&opening()[..], &open, &declare].concat());
    let close = method(1, &[0, 20, 0, 40, 1, 148, 0, 0, 0, 0, 0]);
    let replies = [channel_ok, close].concat();
    assert!(stream.read(&replies).is_empty());
    stream.write(&open, 7);
    assert_eq!(stream.read(&[]), replies);
}

#[test]
fn connection_close_is_not_held() {
    let mut stream = Stream::new(None);
    stream.write(&opening(), 100);
    let close = method(0, &[0, 10, 0, 50, 2, 18, 0, 0, 0, 0, 0]);
    assert_eq!(stream.read(&close), close);
    let close_ok = method(0, &[0, 10, 0, 51]);
    assert_eq!(stream.write(&close_ok, 5), close_ok);
}

#[test]
fn held_frames_are_bounded() {
    let mut stream = Stream::new(None);
    stream.write(&opening(), 100);
    let header = method(1, &[0, 60, 0, 60]);
    let count = (0..1000).take_while(|_| stream.read(&header).is_empty());
    assert!((50..200).contains(&count.count()));
}

#[test]
fn a_pipelined_request_is_answered_once_and_between_frames() {
    let open = frame(METHOD, 2, &[0, 20, 0, 10, 0]);
    let open_ok = frame(METHOD, 2, &[0, 20, 0, 11, 0, 0, 0, 0]);
    let other = frame(BODY, 1, b"other");
    let mut stream = Stream::new(None);
    stream.outbound.early_replies.is_pipelined = true;
    assert_eq!(stream.read(&other[..9]), b"");
    let requests = [&other[..], &open].concat();
    assert_eq!(stream.write(&requests, 5), requests);
    let replies = [&other[9..], &open_ok, &other].concat();
    assert_eq!(
        stream.read(&replies),
        [&open_ok[..], &other, &other].concat()
    );
    assert_eq!(stream.read(&open_ok), open_ok);
}

#[test]
fn the_channel_of_an_abandoned_consumer_is_muted_until_it_closes() {
    let cancel = frame(METHOD, 2, &[0, 60, 0, 30, 1, b't', 0]);
    let cancel_ok = frame(METHOD, 2, &[0, 60, 0, 31, 1, b't']);
    let close_ok = frame(METHOD, 2, &CHANNEL_CLOSE_OK);
    let late = frame(BODY, 2, b"late");
    let other = frame(BODY, 1, b"other");
    let mut stream = Stream::new(None);
    stream.outbound.early_replies.is_pipelined = true;
    stream.write(&cancel, 5);
    assert_eq!(stream.read(&late), late, "an ordinary cancel hides nothing");

    let abandoned = stream.outbound.early_replies.abandoned.clone();
    abandoned.during(b"t", || assert_eq!(stream.write(&cancel, 5), cancel));
    assert_eq!(stream.read(b""), cancel_ok);
    let replies = [&late[..], &other, &cancel_ok, &close_ok].concat();
    assert_eq!(stream.read(&replies), [other, close_ok].concat());

    stream.write(&frame(METHOD, 2, &[0, 20, 0, 10, 0]), 5);
    assert!(stream.read(&late).ends_with(&late));
}
