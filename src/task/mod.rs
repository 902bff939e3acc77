//! The unit of work: a body and its message properties.

mod body;
mod display;
mod header;
mod message;
mod template;
mod trace;

pub use body::{TaskBody, without_body};
pub use display::line;
pub use header::{Header, SHORT_STRING_MAX, ShortString};
pub use message::Task;
pub use template::{TaskOptions, Template};
pub use trace::{TRACE_CONTEXT, is_valid_trace_value, trace_headers};

#[cfg(test)]
mod tests;
