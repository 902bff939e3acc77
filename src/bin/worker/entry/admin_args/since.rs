//! Parses `--since`: a duration before now, or a time.

use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, ZonedDateTime};
use wq_base::duration;

const SYNTAX_HINT: &str = "write a duration of at most a year, such as `2h`, or a time such as \
    `2026-01-31`, `22:00`, `2026-01-31 22:00` or `2026-01-31T22:00:00+01:00`";

#[derive(Clone, Debug)]
pub struct Since {
    /// The time that `--since` names, in milliseconds since 1970.
    pub time_ms: u64,
    /// A note that tells the user that the time was read as UTC. It is set only if the time has no zone and the local
    /// zone is not UTC.
    pub note: Option<String>,
}

pub(super) fn since(text: &str) -> Result<Since, String> {
    parse(text.trim(), Timestamp::now(), &TimeZone::system()).ok_or_else(|| SYNTAX_HINT.to_owned())
}

/// Parses `text` as a duration before `now`, as a time with a zone, or else as a time in UTC. Returns `None` if it is
/// none of these. The `local` zone affects only the note for the user.
fn parse(text: &str, now: Timestamp, local: &TimeZone) -> Option<Since> {
    let since_time = |time: Timestamp| Since {
        time_ms: u64::try_from(time.as_millisecond()).unwrap_or(0),
        note: None,
    };

    if let Ok(ago) = duration(text) {
        let time = now.checked_sub(ago).ok()?;
        return Some(since_time(time));
    }
    if let Ok(time_with_zone) = text.parse::<Timestamp>() {
        return Some(since_time(time_with_zone));
    }

    // A time without a zone is UTC.
    let civil = without_zone(text, now)?;
    let time = TimeZone::UTC.to_timestamp(civil).ok()?;
    let mut since = since_time(time);

    // If local time differs, add a note, because the user may have meant local time.
    let differs_from_utc = local.to_offset(time).seconds() != 0;
    if differs_from_utc {
        let local_time = ZonedDateTime::new(time, local.clone());
        since.note = Some(format!(
            "--since {text} is UTC, which is {} here; for local time, write {civil}{}",
            local_time.strftime("%F %R"),
            local_time.strftime("%:z")
        ));
    }
    Some(since)
}

/// Parses a date with an optional time, or a time of day alone. A time of day means its latest occurrence in UTC that
/// is not after `now`.
fn without_zone(text: &str, now: Timestamp) -> Option<DateTime> {
    // Reject a time zone or an offset, which `jiff` would accept here and silently ignore.
    if text.contains(['[', '+']) {
        return None;
    }
    if text.contains('-') {
        return text.parse().ok();
    }

    if !text.contains(':') {
        return None;
    }

    let time: Time = text.parse().ok()?;
    let now = TimeZone::UTC.to_datetime(now);
    let today = now.date().to_datetime(time);

    let days_ago = i64::from(today > now);
    today
        .checked_sub(SignedDuration::from_hours(24 * days_ago))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, hours_east: i8) -> Option<(String, Option<String>)> {
        let now = "2026-02-01T12:00:00Z".parse().unwrap();
        let since = parse(text, now, &TimeZone::fixed(jiff::tz::offset(hours_east)))?;
        let time = Timestamp::from_millisecond(since.time_ms.try_into().unwrap());
        Some((time.unwrap().to_string(), since.note))
    }

    #[test]
    fn a_time_without_a_zone_is_utc_with_a_note_where_that_matters() {
        for (text, time, lacks_zone) in [
            ("90", "2026-02-01T11:58:30Z", false),
            ("2026-01-31T22:00:00Z", "2026-01-31T22:00:00Z", false),
            ("2026-01-31T22:00:00+01:00", "2026-01-31T21:00:00Z", false),
            ("2026-01-31T22:00-05:00", "2026-02-01T03:00:00Z", false),
            ("1969-01-01T00:00Z", "1970-01-01T00:00:00Z", false),
            ("2026-01-31 22:00:01.5", "2026-01-31T22:00:01.5Z", true),
            ("2026-01-31 22:00", "2026-01-31T22:00:00Z", true),
            ("2026-01-31", "2026-01-31T00:00:00Z", true),
            ("22:00", "2026-01-31T22:00:00Z", true),
            ("09:30", "2026-02-01T09:30:00Z", true),
        ] {
            assert_eq!(read(text, 0), Some((time.to_owned(), None)), "{text}");
            let (east, note) = read(text, 1).unwrap();
            assert_eq!((&*east, note.is_some()), (time, lacks_zone), "{text}");
        }
        for text in [
            "",
            "2026-02-30",
            "22:00+01:00",
            "22:00-05:00",
            "25:00",
            "400d",
            "today",
        ] {
            assert_eq!(read(text, 0), None, "{text}");
        }
    }
}
