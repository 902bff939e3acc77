//! Sending lists: their formats, limits and hints, and faults in mid-run.

mod csv;
mod faults;
mod hints;
mod limits;
mod metrics_file;
mod records;
mod skip_sent;
