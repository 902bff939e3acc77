use super::*;

const FIRST: Duration = Backoff::FIRST;

#[test]
fn reconnects_back_off_until_a_confirm() {
    let now = Instant::now();
    let mut connection = ConnectionState::new(now);
    assert_eq!(connection.next_delay(), Duration::ZERO);
    connection.on_opened(now);
    assert_eq!(connection.on_lost(now), Duration::ZERO);
    assert_eq!(connection.next_delay(), FIRST);
    connection.on_opened(now);
    assert_eq!(connection.on_lost(now + FIRST), FIRST);
    assert_eq!(connection.next_delay(), 2 * FIRST);
    connection.on_opened(now);
    connection.on_confirm();
    assert_eq!(connection.on_lost(now + 9 * FIRST), Duration::ZERO);
    assert_eq!(connection.next_delay(), FIRST);
}
