//! Passes the task outcomes of all hosts to `worker run`, and tells the hosts which inputs are finished and when to
//! halt.

use crate::protocol::AgentRequest;
use crate::uplink::Message;
use crossbeam_channel::Receiver;
use rangemap::RangeSet;
use std::ops::Range;
use std::time::{Duration, Instant};
use wq_base::Fault;
use wq_slots::sink::{
    HostFates, MAX_RANGES, Notice, OutcomeSink, Output, Progress, Receipt, Waker,
};

/// The minimum time between two messages that tell the hosts which inputs are finished. Without it, each short task
/// would cost a message to every host.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Outcomes<'a> {
    sink: &'a dyn OutcomeSink,
    notices: Receiver<Notice>,
    /// The notices from `worker run` that were already sent to the hosts, kept for hosts that start later.
    standing: Vec<Notice>,
    unannounced: RangeSet<u64>,
    next_announcement: Instant,
}

impl<'a> Outcomes<'a> {
    pub(crate) fn new(sink: &'a dyn OutcomeSink, wake: Waker) -> Self {
        Self {
            notices: sink.subscribe(wake),
            sink,
            standing: Vec::new(),
            unannounced: RangeSet::new(),
            next_announcement: Instant::now(),
        }
    }

    /// Returns the first messages for a newly connected host: the list of finished inputs, `Notice::Recorded(0)` to
    /// mark the end of that list, and everything that `worker run` has told the other hosts so far, such as a halt.
    pub(crate) fn greeting(&self) -> impl Iterator<Item = AgentRequest> {
        let notices = finished(&self.sink.finished()).into_iter();
        let notices = notices.chain([Notice::Recorded(0)]);
        notices
            .chain(self.standing.clone())
            .map(AgentRequest::Notice)
    }

    /// Passes a remote worker's `message` and the task's `output` to `worker run`. Returns the receipt if the message
    /// was a task's final outcome.
    pub(crate) fn pass(&mut self, message: &Message, output: &Output) -> Option<Receipt> {
        let outcome = match message {
            Message::Outcome(outcome) => outcome,
            Message::Progress(progress) => {
                self.sink.report(progress, output);
                return None;
            }
        };

        let receipt = self.sink.record(outcome, output);
        if receipt == Receipt::Recorded
            && outcome.ending.is_final()
            && let Some(position) = outcome.position
        {
            self.unannounced
                .insert(position..position.saturating_add(1));
        }
        Some(receipt)
    }

    pub(crate) fn report_hosts(&self, fates: HostFates) {
        self.sink
            .report(&Progress::Hosts(fates), &Output::default());
    }

    pub(crate) fn report_full_disk(&self, fault: &Fault) {
        self.sink
            .report(&Progress::FullDisk(fault.to_string()), &Output::default());
    }

    /// Returns when the hosts should next be told about newly finished inputs, or `None` if there are no such inputs.
    pub(crate) fn wakes_at(&self) -> Option<Instant> {
        (!self.unannounced.is_empty()).then_some(self.next_announcement)
    }

    /// Removes and returns the notices that must be sent to all hosts now.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        let mut notices = Vec::new();
        let now = Instant::now();
        if self.wakes_at().is_some_and(|at| at <= now) {
            self.next_announcement = now + ANNOUNCEMENT_INTERVAL;
            notices = finished(&Vec::from_iter(std::mem::take(&mut self.unannounced)));
        }

        for notice in self.notices.try_iter() {
            if notice == Notice::FinishedElsewhere {
                notices.push(notice);
            } else if !self.standing.contains(&notice) {
                self.standing.push(notice.clone());
                notices.push(notice);
            }
        }

        notices
    }
}

fn finished(positions: &[Range<u64>]) -> Vec<Notice> {
    let chunks = positions.chunks(MAX_RANGES);
    chunks
        .map(|chunk| Notice::Finished(chunk.to_vec()))
        .collect()
}
