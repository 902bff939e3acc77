//! Components for receiving results, shared by `--wait` and `--collect`.

pub(crate) mod journal;
mod number_set;
mod ordered;
mod printer;
mod render;
mod state;
mod task_result;
mod watch;

pub(crate) use number_set::NumberSet;
pub(crate) use printer::Printer;
pub use printer::PrinterConfig;
pub use render::ResultFormat;
pub(crate) use state::{JournalState, Progress, ResultKey};
pub(crate) use task_result::TaskResult;
pub(crate) use watch::{Stall, StallWatch, wait_deadline};
