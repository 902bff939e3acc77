//! Forwards a command's output to the worker's streams, and to the task's log, result and dead letter.

mod capture;
mod live;
mod log;
mod log_writer;
mod plan;
mod reader_stops;

pub(super) use capture::Capture;
pub use log::LogDir;
pub use plan::OutputPlan;
