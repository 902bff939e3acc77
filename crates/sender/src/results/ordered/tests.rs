use super::*;

fn key(number: u64) -> ResultKey {
    ResultKey {
        number,
        ..ResultKey::default()
    }
}

fn result(number: u64, size: usize) -> TaskResult {
    TaskResult {
        key: key(number),
        stdout: [number.to_string().into_bytes(), vec![b'x'; size]].concat(),
        ..TaskResult::default()
    }
}

#[test]
fn what_does_not_fit_into_memory_waits_in_a_file() {
    const SIZE: usize = MEMORY_LIMIT / 3;
    let mut ordered = ReorderBuffer::default();
    for _ in 0..2 {
        for number in (1..=6).rev() {
            ordered.hold(result(number, SIZE)).unwrap();
        }
        assert!(ordered.end > 0 && ordered.file.upgrade().is_some());
        for number in 1..=6 {
            assert_eq!(ordered.next_until(key(number - 1)).unwrap(), None);
            let next = ordered.next_until(key(number)).unwrap();
            assert_eq!(next, Some(result(number, SIZE)));
        }
        assert_eq!(ordered.in_memory, 0);
        assert!(ordered.file.upgrade().is_none());
    }
}

#[test]
fn what_another_collector_has_printed_is_dropped() {
    let mut ordered = ReorderBuffer::default();
    for number in 1..=3 {
        ordered.hold(result(number, 1)).unwrap();
    }
    let dropped = ordered.drop_collected(|key, _| key.number == 2);
    assert_eq!(dropped, [(key(2), None)]);
    let left: Vec<u64> = ordered.held.keys().map(|key| key.number).collect();
    assert_eq!(left, [1, 3]);
}

/// One result stays held throughout.
#[test]
fn the_temporary_files_do_not_grow_with_the_run() {
    let mut ordered = ReorderBuffer::default();
    ordered.hold(result(1000, MEMORY_LIMIT)).unwrap();
    ordered.hold(result(0, MEMORY_LIMIT)).unwrap();
    for number in 1..12 {
        ordered.hold(result(number, MEMORY_LIMIT)).unwrap();
        assert!(ordered.next_until(key(number)).unwrap().is_some());
        assert!(ordered.end < FILE_SIZE + 2 * MEMORY_LIMIT as u64);
    }
}
