//! Adds up the workers' last lines, such as `stopped: 3 done, 1 failed attempt`.

use crate::base::counted;

const PREFIX: &str = "stopped: ";

/// The only label with a plural.
const FAILED: &str = "failed attempt";

#[derive(Default)]
pub(super) struct Totals {
    /// Each label with its sum, in order of appearance.
    counts: Vec<(String, u64)>,
    /// A worker was lost before it printed its line.
    pub is_partial: bool,
}

impl Totals {
    pub fn add(&mut self, line: &str) {
        let mut rest = line.trim_end().strip_prefix(PREFIX);
        while let Some((count, after)) = rest.and_then(|rest| rest.split_once(' ')) {
            // The hint after `dead-lettered` quotes queue names, which may contain commas.
            let hint_end = after
                .rfind("`)")
                .filter(|_| after.starts_with("dead-lettered"));
            let end = hint_end.map(|end| end + 2).or_else(|| after.find(", "));
            let (label, next) = after.split_at(end.unwrap_or(after.len()));
            let label = if label.starts_with(FAILED) {
                FAILED
            } else {
                label
            };
            let count = count.parse().unwrap_or(0);
            match self.counts.iter_mut().find(|(known, _)| known == label) {
                Some((_, sum)) => *sum = sum.saturating_add(count),
                None => self.counts.push((label.to_owned(), count)),
            }
            rest = next.strip_prefix(", ");
        }
    }

    /// The line for all workers, unless none has printed one.
    pub fn line(&self) -> Option<String> {
        let parts = self.counts.iter().map(|(label, sum)| match label.as_str() {
            FAILED => counted(*sum, FAILED),
            _ => format!("{sum} {label}"),
        });
        let parts = parts.reduce(|line, part| format!("{line}, {part}"))?;
        let caveat = self.is_partial.then_some("; lost workers are not counted");
        Some(format!("{PREFIX}{parts}{}", caveat.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_added_up() {
        let dead = "dead-lettered (see `worker dead --queue 'a, 2 b'`)";
        let mut totals = Totals::default();
        assert_eq!(totals.line(), None);
        totals.add("stopped: 3 done\n");
        totals.add(&format!("stopped: 4 done, 1 failed attempt, 1 {dead}\n"));
        totals.add(&format!(
            "stopped: 0 done, 2 failed attempts, 2 {dead}, 5 returned\n"
        ));
        let expected = format!("stopped: 7 done, 3 failed attempts, 3 {dead}, 5 returned");
        assert_eq!(totals.line(), Some(expected));
    }
}
