//! The files of `--output`, which are either complete or absent.

mod mark;
pub mod staging;
mod target;
mod tree;

pub use target::Target;
