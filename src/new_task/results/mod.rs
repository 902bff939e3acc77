//! Components for receiving results, shared by `--wait` and `--collect`.

pub mod journal;
mod number_set;
mod ordered;
mod printer;
mod render;
mod state;
mod task_result;
mod watch;

pub use number_set::NumberSet;
pub use printer::{Printer, PrinterConfig};
pub use render::ResultFormat;
pub use state::{JournalState, Progress, ResultKey};
pub use task_result::TaskResult;
pub use watch::{Stall, StallWatch, wait_deadline};
