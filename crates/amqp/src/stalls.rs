//! Remembers the requests that a cluster has left unanswered.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use wq_base::lock;

/// The requests to the broker that have timed out and are still unanswered, keyed by what they are about, such as a
/// queue's name. Clones share the map, so that all connections to the broker know of these requests.
#[derive(Clone, Debug, Default)]
pub struct Stalls(Arc<Mutex<BTreeMap<String, Weak<()>>>>);

impl Stalls {
    pub(super) fn pending(&self) -> MutexGuard<'_, BTreeMap<String, Weak<()>>> {
        let mut stalls = lock(&self.0);
        stalls.retain(|_, thread| thread.strong_count() > 0);
        stalls
    }
}
