//! The totals that a worker prints when it stops. `worker -S` adds up the totals of its hosts.

use crate::counted;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Totals {
    pub done: u64,
    /// The number of tasks that were skipped because their `--output` file was up to date. They are not counted in
    /// `done`.
    pub up_to_date: u64,
    pub failed: u64,
    pub dead_lettered: u64,
    pub dropped: u64,
    pub cancelled: u64,
    pub returned: u64,
    pub skipped: u64,
    /// The command line with which the user can list the dead-lettered tasks.
    pub hint: String,
}

impl Totals {
    pub fn add(&mut self, other: Self) {
        for (sum, count) in [
            (&mut self.done, other.done),
            (&mut self.up_to_date, other.up_to_date),
            (&mut self.failed, other.failed),
            (&mut self.dead_lettered, other.dead_lettered),
            (&mut self.dropped, other.dropped),
            (&mut self.cancelled, other.cancelled),
            (&mut self.returned, other.returned),
            (&mut self.skipped, other.skipped),
        ] {
            *sum = sum.saturating_add(count);
        }
        self.hint = other.hint;
    }
}

/// Formats the number of done tasks, followed by every other count that is not zero.
impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stopped: {} done", self.done)?;
        if self.up_to_date > 0 {
            write!(f, ", {} up to date", self.up_to_date)?;
        }
        if self.failed > 0 {
            write!(f, ", {}", counted(self.failed, "failed attempt"))?;
        }

        let dead_label = format!("dead-lettered (see `{}`)", self.hint);
        let others = [
            (self.dead_lettered, dead_label.as_str()),
            (self.dropped, "dropped"),
            (self.cancelled, "cancelled"),
            (self.returned, "returned"),
            (self.skipped, "skipped"),
        ];
        for (count, label) in others {
            if count > 0 {
                write!(f, ", {count} {label}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_are_added_up() {
        let host = |done, dead| Totals {
            done,
            failed: dead,
            dead_lettered: dead,
            hint: "worker dead".to_owned(),
            ..Totals::default()
        };
        let mut sum = host(3, 0);
        assert_eq!(sum.to_string(), "stopped: 3 done");
        sum.add(host(4, 1));
        sum.add(Totals {
            returned: 5,
            ..host(0, 2)
        });
        let line =
            "stopped: 7 done, 3 failed attempts, 3 dead-lettered (see `worker dead`), 5 returned";
        assert_eq!(sum.to_string(), line);
    }
}
