//! What has happened to the remote hosts of `-S`, for the summary at the end of a job.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wq_base::escape;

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
        let kinds = [
            (HostFate::Lost, "lost"),
            (HostFate::Returned, "lost for a while"),
            (HostFate::LeftOut, "left out"),
        ];

        let mut lines = Vec::new();
        for (fate, label) in kinds {
            let names = self.names_with(fate);
            if !names.is_empty() {
                lines.push(format!("hosts {label}: {}", names.join(", ")));
            }
        }
        lines
    }

    fn names_with(&self, wanted: HostFate) -> Vec<String> {
        let hosts = self.0.iter().filter(|(_, fate)| **fate == wanted);
        hosts.map(|(name, _)| escape(name.as_bytes())).collect()
    }
}
