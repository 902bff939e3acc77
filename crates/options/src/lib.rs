//! Options as the words that the user has typed. A job stores them in this form, and the hosts of `-S` receive them.
//!
//! This crate defines no option, and parses no value. It names clap only in [`GivenOption::all`], which reads a parsed
//! command line.
//!
//! - [`GivenOption`] is one occurrence of an option.
//! - [`name`] finds an option of `worker run` among such words.
//! - [`scope`] says whether a job stores an option, and whether its workers get the option.

mod given;
pub mod name;
pub mod scope;

pub use given::{GivenOption, is_given};
