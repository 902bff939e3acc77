//! Forwards a command's output to the worker's streams, to the task's result and to its dead letter.

mod buffer;
mod capture;
mod plan;

pub(super) use capture::Capture;
pub use capture::RunOutput;
pub(super) use plan::OutputPlan;
pub use plan::OutputStream;
