use super::*;

const FIRST: Duration = Backoff::FIRST;

#[test]
fn a_broker_that_drops_connections_is_not_hammered() {
    let now = Instant::now();
    let mut connection = ConnectionState::new(now);
    assert_eq!(connection.pause(), Duration::ZERO);
    connection.opened(now);
    assert_eq!(connection.lost(now), Duration::ZERO);
    assert_eq!(connection.pause(), FIRST);
    connection.opened(now);
    assert_eq!(connection.lost(now + FIRST), FIRST);
    assert_eq!(connection.pause(), 2 * FIRST);
    connection.opened(now);
    connection.confirmed();
    assert_eq!(connection.lost(now + 9 * FIRST), Duration::ZERO);
    assert_eq!(connection.pause(), FIRST);
}
