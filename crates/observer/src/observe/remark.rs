//! A sentence for the user about a snapshot, with the topic by which code tells such sentences apart.

pub struct Remark {
    pub(crate) topic: Topic,
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topic {
    /// The senders that are still sending, or the reason why they are unknown.
    Senders,
    /// The delayed tasks that a restarted broker may hold back.
    HeldDelays,
    Other,
}

impl Remark {
    pub(super) fn about(topic: Topic, text: String) -> Self {
        Self { topic, text }
    }

    pub(super) fn other(text: String) -> Self {
        Self::about(Topic::Other, text)
    }
}
