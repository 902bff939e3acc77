//! Applies the cancellations and pauses that are stored in a RabbitMQ stream. Keeps tasks from starting until the
//! stream has been read.

use super::interface::Outcome;
use super::stream_state::StreamState;
use super::{Access, Command, Fleet, StreamEvent};
use crate::core::{HoldCause, Input};
use wq_base::{Fault, Kind, Limit, escape};
use wq_queue::control::stream::{Change, Pause, StreamRecord};
use wq_queue::queues::Cancellation;

const UNREADABLE: &str = "cannot read which tasks are cancelled or whether the queue is paused";

/// The progress in reading the stream of cancellations and pauses.
#[derive(Default)]
pub(super) struct Stream {
    pub state: StreamState,
    /// Whether a thread is reading the stream.
    pub has_follower: bool,
    /// A number that increases whenever the worker stops or restarts reading the stream. The threads attach it to their
    /// events, so that events from an earlier reading can be ignored.
    pub generation: u64,
    /// Whether the worker has received stream records since the last [`StreamEvent::UpToDate`]. If so, a pause among
    /// those records is not in force yet, because pauses are applied only at that event.
    pub is_mid_read: bool,
    is_paused: bool,
    /// Whether the user has been warned about the current failure to read the stream.
    has_warned: bool,
    /// Why the stream of cancellations and pauses cannot be read; `None` if there is no error. A deleted stream does
    /// not count as an error, since it only means that nothing is cancelled or paused.
    pub error: Option<String>,
    /// Whether one more failure to read the stream makes the worker refuse the requests that wait for it, such as that
    /// of `worker cancel`. Set when such a request arrives after a read has already failed.
    pub is_last_attempt: bool,
}

impl Stream {
    /// Forgets the failure to read the stream, so that the next failure causes a new warning.
    fn forget_error(&mut self) {
        self.has_warned = false;
        self.error = None;
    }
}

/// Whether `fault` makes it pointless to try reading the stream again soon: the stream was deleted, or the account may
/// not read it.
pub(crate) fn is_permanent(fault: &Fault) -> bool {
    is_deleted(fault) || matches!(fault.kind, Kind::Refused | Kind::Config)
}

/// Whether `fault` means that the stream was deleted: a 404 reply that is not transient. A transient 404 comes from a
/// stream that is still recovering.
fn is_deleted(fault: &Fault) -> bool {
    !fault.is_transient() && fault.reply().is_some_and(|reply| reply.code == 404)
}

impl Fleet {
    pub(super) fn probe_stream(&mut self) {
        self.restart_stream(StreamState::probing(self.now));
    }

    /// Stops reading the stream of cancellations and pauses, and no longer makes tasks wait for it. What has been read
    /// stays in force.
    pub(super) fn leave_stream(&mut self) {
        self.stop_follower();
        self.stream.error = None;
        self.set_stream(StreamState::Absent);
        self.assign_duties();
    }

    /// Lets tasks start, with a warning, if they have waited too long for the stream of cancellations and pauses.
    pub(super) fn expire_stream(&mut self) {
        if let Some(state) = self.stream.state.expired(self.now) {
            let cause = match &self.stream.error {
                Some(error) => format!(": {error}"),
                None => " in time".to_owned(),
            };

            self.warn(format!(
                "{UNREADABLE}{cause}; continuing, so cancelled tasks may run, even during a pause"
            ));
            if state == StreamState::Unavailable {
                let late = || "the broker did not deliver the stream in time".to_owned();
                self.stream.error.get_or_insert_with(late);
            }

            self.set_stream(state);
        }
    }

    /// Applies news about the stream of cancellations and pauses, either from a check whether the stream exists or from
    /// the thread that reads it.
    pub(super) fn on_stream(&mut self, event: StreamEvent) {
        match event {
            StreamEvent::Absent => {
                self.stream.forget_error();
                self.set_pause(None);
                self.set_stream(StreamState::Absent);
            }
            StreamEvent::Exists => self.on_stream_found(),
            StreamEvent::Unknown => {
                if !self.stream.state.is_known_to_exist() {
                    self.set_stream(StreamState::Absent);
                }
            }
            StreamEvent::StreamRecord(record) => self.on_record(record),
            StreamEvent::UpToDate(pause) => {
                self.stream.forget_error();
                self.stream.is_last_attempt = false;
                self.stream.is_mid_read = false;
                // The pause is applied before the wait for the stream ends, so that no task can start in between.
                self.set_pause(pause);
                self.set_stream(StreamState::UpToDate);
                self.answer_refreshes();
            }
            StreamEvent::Unreadable(fault) => self.on_unreadable(&fault),
        }
    }

    /// Starts to read the stream, unless it was already known to exist.
    fn on_stream_found(&mut self) {
        if self.stream.state.is_known_to_exist() {
            return;
        }

        // Start a reading thread only if none is running yet.
        let reading = StreamState::reading(self.now);
        if self.stream.has_follower {
            self.set_stream(reading);
        } else {
            self.restart_stream(reading);
        }
    }

    /// Handles one record of the stream. A cancellation is applied at once. A pause is applied only when the whole
    /// stream has been read, since a resume may follow.
    fn on_record(&mut self, StreamRecord { id, at, change }: StreamRecord) {
        let outcome = match change {
            Change::Cancel(_) if !self.settings.obeys_cancellations => Outcome::Ignored,
            Change::Cancel(tasks) => {
                self.input(Input::Cancelled(Cancellation { at, tasks }));
                Outcome::Read { at }
            }
            Change::Pause { .. } | Change::Resume => Outcome::Applied,
        };

        self.stream.is_mid_read = true;
        self.receipts.add_record(id, outcome);
    }

    fn on_unreadable(&mut self, fault: &Fault) {
        if is_deleted(fault) {
            self.set_pause(None);
        }

        let lacks_channel = fault.is_limit() && self.scarcity.contains(Limit::Channels);
        if is_permanent(fault) {
            self.set_stream(StreamState::Unavailable);
        } else if lacks_channel && self.stream.state == StreamState::UpToDate {
            // The stream of cancellations cannot be read because of the broker's channel limit, so tasks run without
            // it. Waiting would not help, since the worker needs the last allowed channel to consume tasks.
            self.set_stream(StreamState::Unavailable);
        } else {
            self.set_stream(self.stream.state.after_failure(self.now));
        }

        self.warn_unreadable(fault);
        if std::mem::take(&mut self.stream.is_last_attempt) || is_permanent(fault) {
            self.refuse_refreshes();
        }

        self.free_resources_if_limited(fault);
    }

    pub(super) fn warn_unreadable(&mut self, fault: &Fault) {
        self.stream.error = if is_deleted(fault) {
            None
        } else {
            Some(fault.to_string())
        };

        let consequence = match self.stream.state {
            StreamState::Probing { .. } => "waiting up to ten seconds before starting tasks",
            StreamState::Reading { .. } => "waiting up to a minute before starting tasks",
            StreamState::Absent | StreamState::UpToDate | StreamState::Unavailable => {
                "cancelled tasks may run"
            }
        };
        if !std::mem::replace(&mut self.stream.has_warned, true) {
            self.warn(format!("{UNREADABLE}: {fault}; {consequence}"));
        }
    }

    /// Sets the stream's state to `state`, and starts over with the stream of cancellations and pauses: reads it if it
    /// is known to exist, and otherwise checks whether it exists.
    pub(super) fn restart_stream(&mut self, state: StreamState) {
        if !self.is_connected {
            return;
        }

        self.stop_follower();
        self.set_stream(state);

        let access = if self.scarcity.contains(Limit::Channels) {
            Access::Polling
        } else if self.scarcity.contains(Limit::Connections) {
            Access::Shared
        } else {
            Access::Dedicated
        };
        if state.is_known_to_exist() || access == Access::Polling {
            self.stream.has_follower = true;
            let generation = self.stream.generation;
            self.command(Command::Follow { access, generation });
        }

        self.assign_duties();
    }

    fn stop_follower(&mut self) {
        self.stream.generation += 1;
        if std::mem::take(&mut self.stream.has_follower) {
            self.command(Command::StopFollowing);
        }
    }

    fn set_stream(&mut self, state: StreamState) {
        let before = std::mem::replace(&mut self.stream.state, state);
        match (before.deadline(), state.deadline()) {
            (None, Some(_)) => {
                let reason = "reading cancellations and pauses".to_owned();
                self.input(Input::Hold(HoldCause::Stream, reason));
            }
            (Some(_), None) => self.input(Input::EndHold(HoldCause::Stream)),
            _ => {}
        }
    }

    fn set_pause(&mut self, pause: Option<Pause>) {
        let was_paused = std::mem::replace(&mut self.stream.is_paused, pause.is_some());
        match pause {
            Some(Pause { host, .. }) if !was_paused => {
                let reason = format!("queue paused from {}", escape(host.as_bytes()));
                self.input(Input::Hold(HoldCause::Paused, reason));
            }
            None if was_paused => self.input(Input::EndHold(HoldCause::Paused)),
            _ => {}
        }
    }
}
