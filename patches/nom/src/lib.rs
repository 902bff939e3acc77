//! The subset of nom 4's API that amq-protocol 1 uses.
//!
//! amiquip parses frames with amq-protocol 1.4, which depends on nom 4.2.3. That version's macros
//! have trailing semicolons in expression position, which Rust warns about and will reject
//! (rust-lang/rust#79813), and nom 5 is not a drop-in replacement. `[patch.crates-io]` in the main
//! `Cargo.toml` therefore substitutes this crate. Its results match nom 4.2.3 for all input within
//! [`MAX_DEPTH`]. Errors carry less detail, which no caller inspects.
//!
//! A parser takes bytes and returns the remaining input and a value.

mod macros;

use std::cell::Cell;

/// The maximum nesting of lists; deeper lists parse as empty. amq-protocol recurses for each nested
/// table, so 5 KB of headers from any publisher could overflow the stack and abort the process.
/// RabbitMQ's own headers need three levels.
pub const MAX_DEPTH: usize = 32;

thread_local! {
    /// The current nesting depth.
    static DEPTH: Cell<usize> = const { Cell::new(0) };
}

/// A parse error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Err<I> {
    /// The input ended too early.
    Incomplete,
    /// The input is invalid from this position.
    Error(I),
}

/// The remaining input and the parsed value, or an error.
pub type IResult<I, O> = Result<(I, O), Err<I>>;

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident: $number:ty;)*) => {$(
        $(#[$doc])*
        ///
        /// # Errors
        /// Fails if the input is too short.
        pub fn $name(input: &[u8]) -> IResult<&[u8], $number> {
            match input.split_first_chunk() {
                Some((bytes, rest)) => Ok((rest, <$number>::from_be_bytes(*bytes))),
                None => Err(Err::Incomplete),
            }
        }
    )*};
}

numbers! {
    /// Parses an `i8`.
    be_i8: i8;
    /// Parses a `u8`.
    be_u8: u8;
    /// Parses a big-endian `i16`.
    be_i16: i16;
    /// Parses a big-endian `u16`.
    be_u16: u16;
    /// Parses a big-endian `i32`.
    be_i32: i32;
    /// Parses a big-endian `u32`.
    be_u32: u32;
    /// Parses a big-endian `i64`.
    be_i64: i64;
    /// Parses a big-endian `u64`.
    be_u64: u64;
    /// Parses a big-endian `f32`.
    be_f32: f32;
    /// Parses a big-endian `f64`.
    be_f64: f64;
}

/// Consumes `count` bytes.
///
/// # Errors
/// Fails if the input is too short.
pub fn take_bytes(input: &[u8], count: usize) -> IResult<&[u8], &[u8]> {
    match input.split_at_checked(count) {
        Some((bytes, rest)) => Ok((rest, bytes)),
        None => Err(Err::Incomplete),
    }
}

/// Consumes the literal `tag`.
///
/// # Errors
/// Fails if the input differs from `tag` or is too short.
pub fn match_tag<'a>(input: &'a [u8], tag: &[u8]) -> IResult<&'a [u8], &'a [u8]> {
    let common = input.len().min(tag.len());
    if input[..common] != tag[..common] {
        return Err(Err::Error(input));
    }
    take_bytes(input, tag.len())
}

/// Consumes `count` bytes as a string.
///
/// # Errors
/// Fails if the input is too short or is not UTF-8.
pub fn take_utf8(input: &[u8], count: usize) -> IResult<&[u8], &str> {
    let (rest, bytes) = take_bytes(input, count)?;
    match std::str::from_utf8(bytes) {
        Ok(text) => Ok((rest, text)),
        Err(_) => Err(Err::Error(input)),
    }
}

/// Applies `parser` until it fails and folds the values. At [`MAX_DEPTH`], returns `init` without
/// parsing.
///
/// # Errors
/// Fails if `parser` succeeds without consuming input, or if the last value is incomplete.
pub fn fold_many<'a, T, A>(
    input: &'a [u8],
    parser: impl FnMut(&'a [u8]) -> IResult<&'a [u8], T>,
    init: A,
    combine: impl FnMut(A, T) -> A,
) -> IResult<&'a [u8], A> {
    let depth = DEPTH.get();
    if depth == MAX_DEPTH {
        return Ok((input, init));
    }
    DEPTH.set(depth + 1);
    let accumulated = fold_loop(input, parser, init, combine);
    DEPTH.set(depth);
    accumulated
}

fn fold_loop<'a, T, A>(
    mut input: &'a [u8],
    mut parser: impl FnMut(&'a [u8]) -> IResult<&'a [u8], T>,
    mut accumulated: A,
    mut combine: impl FnMut(A, T) -> A,
) -> IResult<&'a [u8], A> {
    loop {
        match parser(input) {
            Ok((rest, _)) if rest.len() == input.len() => return Err(Err::Error(input)),
            Ok((rest, value)) => {
                accumulated = combine(accumulated, value);
                input = rest;
            }
            Err(Err::Error(_)) => return Ok((input, accumulated)),
            Err(Err::Incomplete) => return Err(Err::Incomplete),
        }
    }
}

/// Converts [`Err::Incomplete`] to [`Err::Error`].
///
/// # Errors
/// Fails if `result` is an error.
pub fn require_complete<I, O>(input: I, result: IResult<I, O>) -> IResult<I, O> {
    match result {
        Err(Err::Incomplete) => Err(Err::Error(input)),
        result => result,
    }
}

/// Converts [`Err::Error`] to `None` without consuming input.
///
/// # Errors
/// Fails if the input is too short.
pub fn optional<I, O>(input: I, result: IResult<I, O>) -> IResult<I, Option<O>> {
    match result {
        Ok((rest, value)) => Ok((rest, Some(value))),
        Err(Err::Error(_)) => Ok((input, None)),
        Err(Err::Incomplete) => Err(Err::Incomplete),
    }
}

#[cfg(test)]
mod tests;
