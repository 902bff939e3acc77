//! Makes sure that `worker wait`, `stop` and `delete` can tell that this worker exists, or warns that they cannot.
//!
//! These commands count the consumers of certain queues. A worker normally consumes from the roster, an empty queue
//! that counts the workers that reply to requests. A worker without the permission for that is counted as a consumer of
//! the work queue, or of the empty queue `Auxiliary::Unlisted` while it takes no tasks.

use super::Fleet;
use wq_base::Limit;
use wq_queue::queues::Declare;

#[derive(Default)]
pub(super) struct Visibility {
    /// Whether the worker counts as paused in `worker status`, because of `worker pause` or a busy host.
    pub is_paused: bool,
    is_uncounted: bool,
    /// Whether the broker has refused the queue through which this worker would receive control requests.
    is_unlisted: bool,
    has_warned: bool,
}

impl Visibility {
    pub(super) fn needs_mark(&self) -> bool {
        self.is_unlisted && (self.is_paused || self.is_uncounted)
    }
}

impl Fleet {
    /// Whether the worker holds tasks without appearing in the broker's consumer count, as last reported by
    /// [`super::Notice::Uncounted`].
    pub fn is_uncounted(&self) -> bool {
        self.visibility.is_uncounted
    }

    pub(super) fn set_paused(&mut self, is_paused: bool) {
        if std::mem::replace(&mut self.visibility.is_paused, is_paused) != is_paused {
            self.assign_duties();
        }
    }

    pub(super) fn set_uncounted(&mut self, is_uncounted: bool) {
        self.visibility.is_uncounted = is_uncounted;
        if self.visibility.is_unlisted {
            self.assign_duties();
        } else if is_uncounted && self.settings.declare == Declare::No {
            self.warn_invisible(
                "with --no-declare, `worker wait` and `worker delete` do not see this worker's running tasks while \
                 it takes no new tasks, as during a pause"
                    .to_owned(),
            );
        }

        let is_limited =
            [Limit::Queues, Limit::Channels].map(|limit| self.scarcity.contains(limit));
        if is_uncounted && is_limited.contains(&true) {
            self.warn_invisible(
                "the broker's queue or channel limit is reached, so `worker wait` and `worker delete` do not see \
                 this worker's running tasks while it takes no new tasks, as during a pause"
                    .to_owned(),
            );
        }
    }

    pub(super) fn warn_unreachable(&mut self, reason: &str) {
        self.visibility.is_unlisted = true;
        self.assign_duties();
        self.warn_invisible(format!(
            "`worker status`, `stop` and `wait` cannot reach this worker: {reason}"
        ));
    }

    fn warn_invisible(&mut self, text: String) {
        if !std::mem::replace(&mut self.visibility.has_warned, true) {
            self.warn(text);
        }
    }
}
