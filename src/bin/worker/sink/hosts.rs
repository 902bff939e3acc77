//! What has become of the hosts of `-S`, for the summary.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use work_queue::base::escape;

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum HostFate {
    /// The host has had no worker that could take a task.
    LeftOut,
    Worked,
    /// The host was lost, or its worker has failed, and it has had no worker since.
    Lost,
    Returned,
}

/// The fate of each host, by its name.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct HostFates(pub BTreeMap<String, HostFate>);

impl HostFates {
    /// Adds the fates from a `later` start of the same hosts.
    pub fn extend(&mut self, later: &Self) {
        for (name, later) in &later.0 {
            let fate = self.0.entry(name.clone()).or_insert(*later);
            *fate = match (*fate, *later) {
                (earlier, HostFate::LeftOut) => earlier,
                (HostFate::Lost | HostFate::Returned, HostFate::Worked) => HostFate::Returned,
                (_, later) => later,
            };
        }
    }

    /// Returns a line for each kind of problem, with the names of the affected hosts.
    pub fn remarks(&self) -> Vec<String> {
        let remark = |(fate, label)| {
            let hosts = self.0.iter().filter(|(_, it)| **it == fate);
            let names: Vec<_> = hosts.map(|(name, _)| escape(name.as_bytes())).collect();
            (!names.is_empty()).then(|| format!("hosts {label}: {}", names.join(", ")))
        };
        let kinds = [
            (HostFate::Lost, "lost"),
            (HostFate::Returned, "lost for a while"),
            (HostFate::LeftOut, "left out"),
        ];
        kinds.into_iter().filter_map(remark).collect()
    }
}
