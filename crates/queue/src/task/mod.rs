//! The unit of work: a body and its message properties.

mod batches;
mod body;
mod group;
pub mod headers;
mod message;
mod template;
mod trace;
mod user_header;

pub use batches::Batches;
pub use body::{TaskBody, without_body};
pub use message::Task;
pub use template::{MAX_BATCH, TaskOptions, Template, new_batch};
pub use trace::{TRACE_CONTEXT, is_valid_trace_value, trace_headers};
pub(crate) use user_header::SHORT_STRING_MAX;
pub use user_header::{Header, ShortString};
pub use wq_base::list::{MAX_POSITION_OF_ID, position_of_id};
pub use wq_base::{join_values, line, split_values};

#[cfg(test)]
mod tests;
