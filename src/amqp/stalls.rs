//! Remembers the requests that a cluster has left unanswered.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The requests that have timed out and are still unanswered, keyed by their subject, such as a queue's
/// name. All connections of a connector share this map.
#[derive(Clone, Debug, Default)]
pub struct Stalls(Arc<Mutex<BTreeMap<String, Weak<()>>>>);

impl Stalls {
    pub(super) fn pending(&self) -> MutexGuard<'_, BTreeMap<String, Weak<()>>> {
        let mut stalls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        stalls.retain(|_, thread| thread.strong_count() > 0);
        stalls
    }
}
