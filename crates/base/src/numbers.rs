//! Parses the numbers that users type.

use std::num::{IntErrorKind, ParseIntError};
use std::str::FromStr;

/// Parses a non-zero unsigned integer type of up to 64 bits.
pub fn positive<T: FromStr<Err = ParseIntError>>(text: &str) -> Result<T, String> {
    text.parse::<T>().map_err(|error| match error.kind() {
        IntErrorKind::Zero => "it must be at least 1".to_owned(),
        IntErrorKind::PosOverflow => {
            let largest = u64::MAX >> (u64::BITS - 8 * u32::try_from(size_of::<T>()).unwrap_or(8));
            format!("it must be at most {largest}")
        }
        _ => "it must be a whole number".to_owned(),
    })
}
