use super::*;

fn start() -> Vec<u8> {
    frame(METHOD, 0, &[0, 10, 0, 10, 0, 9])
}

fn close(code: u16, text: &str) -> Vec<u8> {
    let mut payload = vec![0, 10, 0, 50];
    payload.extend(code.to_be_bytes());
    payload.push(u8::try_from(text.len()).unwrap());
    payload.extend(text.as_bytes());
    payload.extend([0, 0, 0, 0]);
    frame(METHOD, 0, &payload)
}

/// Scans `bytes` with every read size and asserts that the results agree.
fn scan(bytes: &[u8]) -> Result<Option<Reply>, Violation> {
    let results: Vec<_> = (1..=bytes.len())
        .map(|size| {
            let mut scanner = FrameScanner::default();
            let mut close = None;
            for part in bytes.to_vec().chunks_mut(size) {
                close = close.or(scanner.scan(part)?);
            }
            Ok(close)
        })
        .collect();
    assert!(results.iter().all(|result| *result == results[0]));
    results[0].clone()
}

#[test]
fn accepts_valid_frames_in_reads_of_any_size() {
    let mut bytes = start();
    bytes.extend(frame(HEARTBEAT, 0, &[]));
    let deliver = [&[0, 60, 0, 60][..], &[7; 2000]].concat();
    bytes.extend(frame(METHOD, 1, &deliver));
    let content = [&[0, 60, 0, 0][..], &100_u64.to_be_bytes(), &[0, 0]].concat();
    bytes.extend(frame(CONTENT_HEADER, 1, &content));
    bytes.extend(frame(BODY, 1, &[1; 100]));
    assert_eq!(scan(&bytes), Ok(None));
}

#[test]
fn records_the_close_reason() {
    let text = "ACCESS_REFUSED - Login was refused";
    for (code, text) in [(403, text.to_owned()), (320, "x".repeat(255))] {
        let bytes = [start(), close(code, &text)].concat();
        assert_eq!(scan(&bytes), Ok(Some(Reply { code, text })));
    }
}

#[test]
fn detects_other_protocols() {
    assert_eq!(
        scan(b"HTTP/1.1 400 Bad Request\r\n\r\n"),
        Err(Violation::NotAmqp)
    );
    assert_eq!(scan(b"SSH-2.0-OpenSSH_9.2\r\n"), Err(Violation::NotAmqp));
    assert_eq!(scan(b"\x15\x03\x01\x00\x02\x02\x46"), Err(Violation::Tls));
    assert_eq!(scan(b"AMQP\x00\x01\x00\x00"), Err(Violation::OtherVersion));
    assert_eq!(scan(&frame(METHOD, 1, &[0; 4])), Err(Violation::NotAmqp));
}

#[test]
fn rejects_oversized_frames() {
    let huge = [METHOD, 0, 0, 0xff, 0xff, 0xff, 0xff];
    assert_eq!(scan(&huge), Err(Violation::NotAmqp));
    let later = [&start()[..], &huge].concat();
    assert_eq!(scan(&later), Err(Violation::BadFrame));
    let body = [&[0, 60, 0, 0][..], &u64::MAX.to_be_bytes(), &[0, 0]].concat();
    let bytes = [start(), frame(CONTENT_HEADER, 1, &body)].concat();
    assert_eq!(scan(&bytes), Err(Violation::BodyTooLarge));
    let short = [start(), frame(CONTENT_HEADER, 1, &[0, 60])].concat();
    assert_eq!(scan(&short), Err(Violation::BadFrame));
}

/// The broker may add headers to a message that only just fitted into a frame.
#[test]
fn content_header_may_exceed_frame_max() {
    let headers = vec![0; FRAME_MAX as usize];
    let content = [&[0, 60, 0, 0][..], &[0; 8], &[0, 0], &headers].concat();
    let large = [start(), frame(CONTENT_HEADER, 1, &content)].concat();
    let deliver = [&[0, 60, 0, 60][..], &headers].concat();
    let refused = [start(), frame(METHOD, 1, &deliver)].concat();
    let oversized = (CONTENT_HEADER_MAX + 1).to_be_bytes();
    let oversized = [&start()[..], &[CONTENT_HEADER, 0, 1], &oversized].concat();
    for size in [1000, usize::MAX] {
        let scan = |bytes: &[u8]| -> Result<(), Violation> {
            let mut scanner = FrameScanner::default();
            let mut bytes = bytes.to_vec();
            bytes
                .chunks_mut(size)
                .try_for_each(|part| scanner.scan(part).map(drop))
        };
        assert_eq!(scan(&large), Ok(()));
        assert_eq!(scan(&refused), Err(Violation::BadFrame));
        assert_eq!(scan(&oversized), Err(Violation::BadFrame));
    }
}

#[test]
fn rejects_a_missing_frame_end() {
    let mut bytes = start();
    *bytes.last_mut().unwrap() = 0;
    assert_eq!(scan(&bytes), Err(Violation::BadFrame));
}

#[test]
fn counts_frames_that_amiquip_buffers() {
    let method = |id: [u8; 4]| frame(METHOD, 1, &[&id[..], &[1; 30]].concat());
    let [returned, ack, nack] = [50, 80, 120].map(|id| method([0, 60, 0, id]));
    let [blocked, unblocked] = [60, 61].map(|id| method([0, 10, 0, id]));
    let blocks = [blocked.clone(), unblocked, blocked.clone(), blocked].concat();
    let bytes = [start(), returned.clone(), ack, nack, returned, blocks].concat();
    for size in 1..=bytes.len() {
        let mut scanner = FrameScanner::default();
        for part in bytes.clone().chunks_mut(size) {
            scanner.scan(part).unwrap();
        }
        let counted = (scanner.replies, scanner.consecutive_blocks);
        assert_eq!(counted, (4, 2), "in pieces of {size}");
    }
}
