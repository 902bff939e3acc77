//! Time: durations as users write them, and how long to wait before trying again.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How to write one.
const FORMS: &str = "write it as `90` (seconds), `1.5s`, `10m`, `1h 30m` or `500ms`";

/// Bounded by far more than anyone waits, and far less than clocks can tell.
pub fn duration(text: &str) -> Result<Duration, String> {
    const MAX: Duration = Duration::from_secs(366 * 24 * 60 * 60);
    duration_in(text, Duration::ZERO..=MAX, "it must be at most a year")
}

/// A duration in this range; `else_say` is told of others.
pub fn duration_in(
    text: &str,
    range: RangeInclusive<Duration>,
    else_say: &str,
) -> Result<Duration, String> {
    let duration = parse(text).ok_or(FORMS)?;
    if range.contains(&duration) {
        Ok(duration)
    } else {
        Err(else_say.to_owned())
    }
}

/// As `sleep` and `timeout` take it, one number with or without a unit; or several with theirs.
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

/// In whole milliseconds.
pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// In whole seconds, from the first on.
pub fn rounded(passed: Duration) -> humantime::FormattedDuration {
    let unit = if passed < Duration::from_secs(1) {
        Duration::from_millis(1)
    } else {
        Duration::from_secs(1)
    };
    let units = passed.as_millis() / unit.as_millis();
    humantime::format_duration(unit * u32::try_from(units).unwrap_or(u32::MAX))
}

/// Waits that double, without jitter: who sends over a network adds it ([`jittered`]).
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    next: Duration,
    max: Duration,
}

impl Backoff {
    /// The first wait after a lost connection. A broker that was only restarted answers again
    /// within seconds (measured: 1.3 s for `stop_app` and `start_app`), and work should go on
    /// less than a second after that.
    pub const FIRST: Duration = Duration::from_millis(100);

    /// The longest wait between two tries. Each costs the broker one connection attempt.
    pub const MAX: Duration = Duration::from_millis(800);

    /// Waits that double from `first` to `max`.
    pub fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            next: first,
            max,
        }
    }

    /// The next wait.
    pub fn step(&mut self) -> Duration {
        let step = self.next;
        self.next = step.saturating_mul(2).min(self.max);
        step
    }

    /// All went well: the next wait is the first.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self::new(Self::FIRST, Self::MAX)
    }
}

/// Between a half and the whole of it, so that many clients do not return at once.
pub fn jittered(wait: Duration) -> Duration {
    wait.mul_f64(0.5 + random_fraction() / 2.0)
}

/// A number in 0..1 that differs between processes and calls. The standard library seeds each
/// `RandomState` from the system's randomness, which is all that jitter needs.
fn random_fraction() -> f64 {
    let bits = RandomState::new().hash_one(0_u8);
    (bits >> 11) as f64 / (1_u64 << 53) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_taken_as_people_type_them() {
        for (text, milliseconds) in [
            ("5", 5000),
            ("0.5", 500),
            ("1.5s", 1500),
            ("90 s", 90_000),
            ("2h 30m", 9_000_000),
            ("2h30m", 9_000_000),
            ("500ms", 500),
            ("0s", 0),
            // A month, as ever.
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
            assert_eq!(duration(text), Err(FORMS.to_owned()), "{text}");
        }
        assert!(duration("9999999999999999999999").is_err());
        assert!(duration("400d").unwrap_err().contains("a year"));
    }

    #[test]
    fn waits_double_and_begin_anew() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(350));
        let mut four = || {
            (0..4)
                .map(|_| backoff.step().as_millis())
                .collect::<Vec<_>>()
        };
        assert_eq!(four(), [100, 200, 350, 350]);
        backoff.reset();
        assert_eq!(backoff.step().as_millis(), 100);
    }

    #[test]
    fn jitter_takes_at_most_half_away() {
        for _ in 0..1000 {
            let wait = jittered(Backoff::FIRST);
            let range = Backoff::FIRST / 2..=Backoff::FIRST;
            assert!(range.contains(&wait), "{wait:?}");
        }
    }

    #[test]
    fn jitter_differs() {
        let first = random_fraction();
        assert!((0..100).any(|_| (random_fraction() - first).abs() > 0.01));
    }
}
