//! Deliberate bugs, each injected at one point between a core and the broker. The simulation must
//! detect every one.

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// Messages in flight are forgotten when a connection breaks.
    ForgetsInFlight,
    /// A nack is treated as an ack.
    TreatsNackAsAck,
    /// The `multiple` flag of a confirm is ignored.
    IgnoresMultiple,
    /// Messages returned as unroutable are ignored.
    IgnoresReturns,
    /// `connection.unblocked` is ignored.
    IgnoresUnblocked,
    /// A worker treats a message as confirmed as soon as it is submitted.
    AcksBeforeConfirm,
    /// A retry counts as two attempts.
    CountsRetryTwice,
    /// A nack from one destination blocks all publishing.
    BlocksAllOnNack,
    /// Ack tokens of a lost connection are used on the next connection.
    ReusesTokens,
    /// An acknowledgement also settles all earlier deliveries.
    AcksTooMuch,
    /// Some publish outcomes are lost.
    LosesPublishOutcomes,
    /// Some deliveries are lost.
    LosesDeliveries,
    /// The broker's cancellation of a consumer is ignored.
    IgnoresConsumerCancel,
    /// A retry loses its attempt count.
    LosesAttemptCount,
    /// A dead letter lacks its reason.
    DropsReason,
    /// Identical tasks without IDs are treated as duplicates.
    MergesIdenticalTasks,
    /// A failed task is acknowledged as if it were done.
    TreatsFailureAsSuccess,
    /// Some results for a result queue are treated as confirmed but never sent.
    LosesResults,
    /// A task counts as done as soon as it is written to a persistent command.
    AcksBeforeReply,
    /// A worker takes its turn under `--rate` while the persistent command is still loading.
    TakesTurnWhileLoading,
    /// Workers cancel tasks that no user named.
    CancelsOthers,
    /// A worker backs off although no peer is healthy, so that all wait for each other.
    TrustsFailingPeers,
    /// A worker makes the last attempt of a task although a peer is more promising.
    RunsLastAttemptAnywhere,
    /// A worker starts its consumer before it knows whether the queue is paused.
    ConsumesBeforeReadingPause,
    /// `worker wait` takes one observation without tasks for the end of the job.
    FinishesWithoutSettling,
    /// An observer believes the zeros of a quorum queue whose leader is slow.
    TrustsSlowZeros,
    /// The watcher of `--until-done` ignores the running tasks of other workers.
    WatcherOverlooksPeers,
    /// An observer does not see that a sender is still sending.
    IgnoresSenders,
    /// Workers claim that their connection has survived every outage.
    DeniesOutage,
}

impl Sabotage {
    pub const ALL: [Self; 29] = [
        Self::ForgetsInFlight,
        Self::TreatsNackAsAck,
        Self::IgnoresMultiple,
        Self::IgnoresReturns,
        Self::IgnoresUnblocked,
        Self::AcksBeforeConfirm,
        Self::CountsRetryTwice,
        Self::BlocksAllOnNack,
        Self::ReusesTokens,
        Self::AcksTooMuch,
        Self::LosesPublishOutcomes,
        Self::LosesDeliveries,
        Self::IgnoresConsumerCancel,
        Self::LosesAttemptCount,
        Self::DropsReason,
        Self::MergesIdenticalTasks,
        Self::TreatsFailureAsSuccess,
        Self::LosesResults,
        Self::AcksBeforeReply,
        Self::TakesTurnWhileLoading,
        Self::CancelsOthers,
        Self::TrustsFailingPeers,
        Self::RunsLastAttemptAnywhere,
        Self::ConsumesBeforeReadingPause,
        Self::FinishesWithoutSettling,
        Self::TrustsSlowZeros,
        Self::WatcherOverlooksPeers,
        Self::IgnoresSenders,
        Self::DeniesOutage,
    ];

    /// The name on the command line.
    pub fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('-');
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|sabotage| sabotage.name() == name)
    }
}
