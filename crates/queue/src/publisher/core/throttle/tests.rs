use super::*;

fn throttle(messages: usize, bytes: usize) -> Throttle {
    Throttle::new(Size { messages, bytes }, Duration::ZERO)
}

#[test]
fn backoff_doubles_per_attempt_not_per_message() {
    let mut throttle = throttle(100, 1000);
    let now = Instant::now();
    for _ in 0..5 {
        throttle.on_refusal(Refusal::Nack, now);
    }
    assert_eq!(throttle.paused_until, Some(now + MIN_BACKOFF));
    assert!(!throttle.is_open(now));
    let later = now + MIN_BACKOFF;
    assert!(throttle.is_open(later));
    throttle.on_refusal(Refusal::Nack, later);
    assert_eq!(throttle.paused_until, Some(later + 2 * MIN_BACKOFF));
    throttle.on_confirm();
    assert_eq!(throttle.refusal(), None);
    let last = later + 2 * MIN_BACKOFF;
    assert!(!throttle.is_open(later) && throttle.is_open(last));
    throttle.on_refusal(Refusal::Nack, last);
    assert_eq!(throttle.paused_until, Some(last + MIN_BACKOFF));
}

/// Counts the channel replacements during one minute of nacks.
fn channels(keep_channel: Duration) -> usize {
    let mut throttle = Throttle {
        keep_channel,
        ..throttle(100, 1000)
    };
    let mut now = Instant::now();
    let end = now + Duration::from_secs(60);
    let mut opened = 0;
    while now < end {
        throttle.on_refusal(Refusal::Nack, now);
        now = throttle.paused_until.unwrap();
        opened += usize::from(std::mem::take(&mut throttle.wants_channel));
    }
    opened
}

#[test]
fn channel_replacements_become_rare() {
    let opened = channels(Duration::ZERO);
    assert!((5..=14).contains(&opened), "{opened}");
    let opened = channels(Duration::from_secs(30));
    assert!((1..=2).contains(&opened), "{opened}");
    assert_eq!(channels(Duration::MAX), 0);
}

#[test]
fn notices_are_rate_limited() {
    let mut throttle = throttle(100, 1000);
    let now = Instant::now();
    assert_eq!(throttle.take_due_notice(now), None);
    throttle.on_refusal(Refusal::Nack, now);
    throttle.on_confirm();
    assert_eq!(throttle.take_due_notice(now), Some(Refusal::Nack));
    throttle.on_refusal(Refusal::Nack, now);
    assert_eq!(throttle.take_due_notice(now + NOTICE_INTERVAL / 2), None);
    assert_eq!(
        throttle.take_due_notice(now + NOTICE_INTERVAL),
        Some(Refusal::Nack)
    );
    assert_eq!(throttle.take_due_notice(now + 2 * NOTICE_INTERVAL), None);
}

#[test]
fn full_window_drains_to_half() {
    let mut window = throttle(4, 1000).window;
    for _ in 0..4 {
        assert!(window.has_room());
        window.add(1);
    }
    assert!(!window.has_room());
    window.remove(1);
    assert!(!window.has_room());
    window.remove(1);
    assert!(window.has_room());
}

#[test]
fn byte_limit_always_admits_one_message() {
    let mut window = throttle(4, 1000).window;
    assert!(window.has_room());
    window.add(5000);
    assert!(!window.has_room());
    window.remove(5000);
    assert!(window.has_room());
    assert_eq!(window.used, Size::default());
}

#[test]
fn window_shrinks_on_refusal_and_grows_with_confirms() {
    let mut throttle = throttle(100, 1000);
    let fill = |throttle: &mut Throttle| {
        let mut count = 0;
        while throttle.window.has_room() {
            throttle.window.add(1);
            count += 1;
        }
        count
    };
    throttle.on_refusal(Refusal::Nack, Instant::now());
    assert_eq!(fill(&mut throttle), WINDOW_AFTER_REFUSAL);
    for _ in 0..WINDOW_AFTER_REFUSAL {
        throttle.window.remove(1);
        throttle.on_confirm();
    }
    assert_eq!(fill(&mut throttle), 2 * WINDOW_AFTER_REFUSAL);
}
