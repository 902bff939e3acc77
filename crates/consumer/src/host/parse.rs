//! Parses option values that can be relative to the host's CPUs or memory.

use super::MinMemory;
use std::num::NonZeroU16;
use wq_base::positive;
use wq_base::system::cpus;

pub fn max_load(text: &str) -> Result<f64, String> {
    match text.strip_suffix('%') {
        Some(percent) => Ok(positive_number(percent)? * cpus() as f64 / 100.0),
        None => positive_number(text),
    }
}

pub fn min_memory(text: &str) -> Result<MinMemory, String> {
    if let Some(percent) = text.strip_suffix('%') {
        let percent = positive_number(percent)?;
        if percent >= 100.0 {
            return Err("it must be below 100%".to_owned());
        }
        return Ok(MinMemory::Percent(percent));
    }

    let number = text
        .strip_suffix(|unit| "KMGTkmgt".contains(unit))
        .unwrap_or(text);
    let unit = text[number.len()..].to_ascii_uppercase();
    let shift = 10 * " KMGT".find(&unit).unwrap_or(0);

    let number: Result<u64, _> = number.parse();
    let number = number.map_err(|_| "it should look like 500M, 2G or 10%".to_owned())?;
    match number.checked_mul(1 << shift) {
        None => Err("it is too large".to_owned()),
        Some(0) => Err("it must be above 0".to_owned()),
        Some(bytes) => Ok(MinMemory::Bytes(bytes)),
    }
}

fn positive_number(text: &str) -> Result<f64, String> {
    let is_plain = text.chars().all(|c| c.is_ascii_digit() || c == '.');
    match text.parse::<f64>() {
        Ok(number) if is_plain && number > 0.0 && number.is_finite() => Ok(number),
        _ => Err("it must be a number above 0, or a percentage".to_owned()),
    }
}

/// Parses `4`, or `100%`, `+1` or `-1` relative to the number of CPUs. The result is at least 1.
pub fn concurrency(text: &str) -> Result<NonZeroU16, String> {
    of_cpus(text, cpus())
}

pub(super) fn of_cpus(text: &str, cpus: usize) -> Result<NonZeroU16, String> {
    let cpus = u64::try_from(cpus).unwrap_or(u64::MAX);
    let number = |text: &str| {
        let number = text.parse::<u32>().map(u64::from);
        number.map_err(|_| "it should look like 4, 100%, +1 or -1".to_owned())
    };

    let count = if let Some(percent) = text.strip_suffix('%') {
        cpus.saturating_mul(number(percent)?) / 100
    } else if let Some(more) = text.strip_prefix('+') {
        cpus.saturating_add(number(more)?)
    } else if let Some(less) = text.strip_prefix('-') {
        cpus.saturating_sub(number(less)?)
    } else {
        return positive(text);
    };

    let count = u16::try_from(count.max(1)).map_err(|_| "it must be at most 65535".to_owned())?;
    NonZeroU16::new(count).ok_or_else(String::new)
}
