//! Carries out control requests and replies to them.

use super::interface::Outcome;
use super::stream_state::StreamState;
use super::{Fleet, FleetAction, Outbound, PendingReply, ReplyAddress, Settings};
use crate::core::{HoldCause, Input};
use wq_base::Limit;
use wq_observer::completion::core::SMALL_FLEET;
use wq_observer::requests::{Reply, Target, WorkerRequest, WorkerStatus};

impl Fleet {
    /// Applies a control request. If the request has a reply, the reply goes to `reply_to`.
    pub(super) fn on_request(&mut self, request: WorkerRequest, reply_to: Option<ReplyAddress>) {
        match request {
            WorkerRequest::Status { is_optional: false } => {
                self.reply_if_asked(reply_to, Outcome::Applied);
            }
            WorkerRequest::Status { is_optional: true } => {
                self.reply_if_asked(reply_to, Outcome::IfRoom);
            }
            WorkerRequest::Refresh { record } => self.on_refresh_request(record, reply_to),
            WorkerRequest::Watch {
                watcher,
                workers,
                marker,
                ..
            } => {
                self.connect_in_advance(workers);
                self.input(Input::Watched {
                    by: watcher,
                    workers,
                    marker,
                });
                self.reply_if_asked(reply_to, Outcome::IfBusy);
            }
            WorkerRequest::Finished { watcher, dead } => {
                self.input(Input::JobFinished { watcher, dead });
            }
            WorkerRequest::Recovered => {
                self.recovered_at = Some(self.now);
                self.input(Input::PeerRecovered);
            }
            WorkerRequest::FreeResources { resource } => {
                self.free_resources(resource);
            }
            WorkerRequest::Concurrency { slots, targets } if self.is_among(&targets) => {
                self.input(Input::Concurrency(slots));
                self.reply_if_asked(reply_to, Outcome::Applied);
            }
            WorkerRequest::Stop { targets } if self.is_among(&targets) => {
                self.on_stop_request(reply_to);
            }
            WorkerRequest::Dismiss { target } if self.is_among(std::slice::from_ref(&target)) => {
                self.input(Input::Drain);
            }
            // The request is for other workers.
            WorkerRequest::Concurrency { .. }
            | WorkerRequest::Stop { .. }
            | WorkerRequest::Dismiss { .. } => self.reply_if_asked(reply_to, Outcome::Ignored),
        }
    }

    /// Opens the connection for replies if the queue has only a few `workers`. The worker that checks for the end of
    /// the job will soon ask all workers for their status.
    fn connect_in_advance(&mut self, workers: u16) {
        if (1..=SMALL_FLEET).contains(&workers) && !self.scarcity.contains(Limit::Connections) {
            self.send(Outbound::Connect);
        }
    }

    fn on_stop_request(&mut self, reply_to: Option<ReplyAddress>) {
        let Some(to) = reply_to else {
            return self.input(Input::Drain);
        };

        // Only hold back tasks until the reply is sent. An idle worker would otherwise exit without replying.
        self.input(Input::Hold(HoldCause::Stopping, "stopping".to_owned()));
        self.queue_reply(to, Outcome::Stopping);
    }

    fn reply_if_asked(&mut self, reply_to: Option<ReplyAddress>, outcome: Outcome) {
        if let Some(to) = reply_to {
            self.queue_reply(to, outcome);
        }
    }

    fn is_among(&self, targets: &[Target]) -> bool {
        let Settings {
            host, alias, pid, ..
        } = &self.settings;
        targets.is_empty()
            || targets
                .iter()
                .any(|target| target.matches(host, alias, *pid))
    }

    fn on_refresh_request(&mut self, record: String, reply_to: Option<ReplyAddress>) {
        if let Some(to) = reply_to {
            self.receipts.add_waiting(record, to);
        }

        // If the next attempt to read the stream of cancellations fails, this request is refused only if an earlier
        // attempt has failed too. One failure is often harmless: the replicas of a new stream take a moment to start.
        self.stream.is_last_attempt = self.stream.error.is_some();

        match self.stream.state {
            StreamState::UpToDate if !self.stream.is_mid_read => self.answer_refreshes(),
            // The stream is read again at once. The reading thread would retry by itself after its failure, but
            // possibly later than the sender of this request waits for a reply.
            state @ StreamState::Reading { .. } if self.stream.is_last_attempt => {
                self.restart_stream(state);
            }
            StreamState::UpToDate | StreamState::Reading { .. } => {}
            _ => self.restart_stream(StreamState::reading(self.now)),
        }
    }

    /// Replies to the waiting requests whose stream record the worker has read by now. A command such as
    /// `worker cancel` sends such a request to learn that the worker has applied its cancellation, pause or resume.
    pub(super) fn answer_refreshes(&mut self) {
        while let Some((to, outcome)) = self.receipts.pop_satisfied() {
            self.queue_reply(to, outcome);
        }
    }

    /// Gives a negative reply to all requests that wait for the worker to read a cancellation, pause or resume.
    pub(super) fn refuse_refreshes(&mut self) {
        while let Some(to) = self.receipts.pop_waiting() {
            self.queue_reply(to, Outcome::Ignored);
        }
    }

    /// Queues a reply to `to`. The worker's status is added by a later action, so that it includes the effects of the
    /// actions that are already queued.
    fn queue_reply(&mut self, to: ReplyAddress, outcome: Outcome) {
        self.actions
            .push_back(FleetAction::QueryStatus(PendingReply { to, outcome }));
    }

    pub(super) fn reply(&mut self, pending: PendingReply, mut status: WorkerStatus) {
        let PendingReply { to, outcome } = pending;
        if outcome == Outcome::IfBusy && !status.holds_tasks() {
            return;
        }

        status.stream_error = self.stream.error.clone().unwrap_or_default();
        let terminated = match outcome {
            Outcome::Read { at } => self.receipts.terminated_at(at),
            _ => Vec::new(),
        };
        let reply = Box::new(Reply {
            status,
            applied: outcome != Outcome::Ignored,
            terminated,
        });

        self.send(Outbound::Reply {
            to,
            reply,
            is_optional: outcome == Outcome::IfRoom,
        });
        if self.scarcity.contains(Limit::Connections) {
            self.send(Outbound::Disconnect);
        }
        if outcome == Outcome::Stopping {
            self.send(Outbound::AcknowledgeStop);
        }
    }
}
