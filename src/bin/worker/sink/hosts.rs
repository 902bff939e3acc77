//! What has happened to the remote hosts of `-S`, for the summary at the end of a job.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use work_queue::base::escape;

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum HostFate {
    /// No worker on this host ever became ready to take a task.
    LeftOut,
    Worked,
    /// The connection to the host was lost or its worker has failed, and no worker has run there since.
    Lost,
    Returned,
}

/// What has happened to each remote host, by the host's name.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct HostFates(pub BTreeMap<String, HostFate>);

impl HostFates {
    /// Updates each host's state with `later`, which describes a later round of starting workers on the hosts. For
    /// example, a host that was lost before and has worked in `later` becomes `Returned`.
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
