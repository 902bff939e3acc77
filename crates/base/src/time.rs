//! Duration parsing and formatting, and exponential backoff.

use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The error message for a malformed duration.
const SYNTAX_HINT: &str = "write it as `90` (seconds), `1.5s`, `10m`, `1h 30m` or `500ms`";

/// Parses a duration of at most a year. That limit is longer than any real wait, and small enough that adding it to the
/// current time cannot overflow.
pub fn duration(text: &str) -> Result<Duration, String> {
    const MAX: Duration = Duration::from_hours(366 * 24);
    duration_in(text, Duration::ZERO..=MAX, "it must be at most a year")
}

/// Parses a duration within `range`, failing with `range_error` outside it.
pub fn duration_in(
    text: &str,
    range: RangeInclusive<Duration>,
    range_error: &str,
) -> Result<Duration, String> {
    let duration = parse(text).ok_or(SYNTAX_HINT)?;
    if range.contains(&duration) {
        Ok(duration)
    } else {
        Err(range_error.to_owned())
    }
}

/// Parses one number with an optional unit, as `sleep` and `timeout` do, or several numbers with a
/// unit each.
fn parse(text: &str) -> Option<Duration> {
    let text = text.trim();
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.'));
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));

    let unit = match unit.trim() {
        "" => Duration::from_secs(1),
        unit if unit.contains(|c: char| c.is_ascii_digit()) => {
            return humantime::parse_duration(text).ok();
        }
        unit => humantime::parse_duration(&format!("1{unit}")).ok()?,
    };

    if let Ok(whole) = number.parse() {
        return unit.checked_mul(whole);
    }
    Duration::try_from_secs_f64(number.parse::<f64>().ok()? * unit.as_secs_f64()).ok()
}

/// Converts `duration` to whole milliseconds, saturating on overflow.
pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Formats `elapsed` in whole seconds, or in milliseconds if below one second.
pub fn rounded(elapsed: Duration) -> humantime::FormattedDuration {
    let unit = if elapsed < Duration::from_secs(1) {
        Duration::from_millis(1)
    } else {
        Duration::from_secs(1)
    };

    let units = elapsed.as_millis() / unit.as_millis();
    humantime::format_duration(unit * u32::try_from(units).unwrap_or(u32::MAX))
}

/// Exponential backoff without jitter. Network clients add jitter with [`jittered`].
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    next: Duration,
    max: Duration,
}

impl Backoff {
    /// The delay before the first attempt to reconnect. It is short because a restarted broker is back within seconds
    /// (measured: 1.3 s for `stop_app` and `start_app`), and work should resume less than a second later.
    pub const FIRST: Duration = Duration::from_millis(100);

    /// The maximum delay between retries, each of which costs the broker a connection attempt.
    pub const MAX: Duration = Duration::from_millis(800);

    /// Creates a backoff that doubles from `first` to `max`.
    pub fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            next: first,
            max,
        }
    }

    /// Returns the current delay and doubles the next one.
    pub fn step(&mut self) -> Duration {
        let step = self.next;
        self.next = step.saturating_mul(2).min(self.max);
        step
    }

    /// Restores the initial delay after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self::new(Self::FIRST, Self::MAX)
    }
}

/// Returns a random 50 to 100 % of `delay`, so that clients do not all reconnect at once.
pub fn jittered(delay: Duration) -> Duration {
    delay.mul_f64(0.5 + fastrand::f64() / 2.0)
}

/// Returns the milliseconds since 1970.
pub fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    milliseconds(now.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_common_duration_formats() {
        for (text, milliseconds) in [
            ("5", 5000),
            ("0.5", 500),
            ("1.5s", 1500),
            ("90 s", 90_000),
            ("2h 30m", 9_000_000),
            ("2h30m", 9_000_000),
            ("500ms", 500),
            ("0s", 0),
            // `M` means a month.
            ("1M", 2_630_016_000),
        ] {
            assert_eq!(
                duration(text).map(super::milliseconds),
                Ok(milliseconds),
                "{text}"
            );
        }
        for text in [
            "", "1,5s", "1:30", "1h30", "-1", ".", "s", "1.2.3", "1e3", "inf", "5 x",
        ] {
            assert_eq!(duration(text), Err(SYNTAX_HINT.to_owned()), "{text}");
        }
        assert!(duration("9999999999999999999999").is_err());
        assert!(duration("400d").unwrap_err().contains("a year"));
    }

    #[test]
    fn backoff_doubles_and_resets() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(350));
        let mut next_four = || {
            (0..4)
                .map(|_| backoff.step().as_millis())
                .collect::<Vec<_>>()
        };
        assert_eq!(next_four(), [100, 200, 350, 350]);
        backoff.reset();
        assert_eq!(backoff.step().as_millis(), 100);
    }

    #[test]
    fn jitter_subtracts_at_most_half() {
        for _ in 0..1000 {
            let delay = jittered(Backoff::FIRST);
            let range = Backoff::FIRST / 2..=Backoff::FIRST;
            assert!(range.contains(&delay), "{delay:?}");
        }
    }

    #[test]
    fn jitter_varies() {
        let delay = Duration::from_secs(1);
        let first = jittered(delay);
        assert!((0..100).any(|_| jittered(delay).abs_diff(first) > delay / 100));
    }
}
