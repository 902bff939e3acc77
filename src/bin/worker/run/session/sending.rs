//! The thread that sends a job's list while the worker runs.

use super::carry_over;
use super::review::Review;
use super::sink::{LedgerSink, SIGNAL_DELAY};
use crate::run::client::BrokerClient;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded, unbounded};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use wq_amqp::connector::{Connector, RetryFor};
use wq_base::output::{Report, Verbosity};
use wq_base::{
    Fault, Kind, SignalEscalation, WhenInterrupted, interrupt_handle, on_signal, sleep_until, spawn,
};
use wq_job::broker::work_queue;
use wq_job::record::transition::Transition;
use wq_job::store::Job;
use wq_private_broker::Watch;
use wq_sender::{Filter, List};

/// How long to wait for the thread that sends the input list, after the worker has ended. If the thread is still
/// sending by then, it is stopped if the list comes from a pipe. If the list comes from a file, a note is printed and
/// the wait continues.
const GRACE: Duration = Duration::from_secs(1);

/// How long an interrupted `worker run` keeps trying to send the rest of its inputs while the broker blocks publishing
/// because of a memory alarm. A broker needs a few seconds to free memory by moving tasks to disk.
const MEMORY_ALARM_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Sent {
    /// The number of published tasks.
    pub published: u64,
    /// The number of the job's inputs, or the error that cut the list short.
    pub inputs: Result<u64, Fault>,
}

pub struct Sending {
    result: Receiver<Sent>,
    /// Asks the sending thread to stop. One message stops an input list from a pipe, and two messages stop any list.
    stop: Sender<()>,
    is_pipe: bool,
}

impl Sending {
    /// Starts the thread that sends `list`. The thread updates the job's record when the whole list has been sent.
    ///
    /// The thread stops sending a list from a pipe at the first signal, or soon after the worker has ended. It sends a
    /// list from a file to its end, because `--resume NAME` can only run inputs that have reached the broker. It
    /// abandons a file at a second signal, or if the user's private local broker keeps refusing tasks.
    pub fn start(
        (list, filter, input_count): (List, Filter, Arc<AtomicU64>),
        review: Review,
        job: &Job,
        sink: LedgerSink,
        client: &BrokerClient,
        report: &Report,
    ) -> Result<Self, Fault> {
        review.begin(job);
        sink.report_successes_to(review.clone());

        // Each signal is a request to stop, and `finish` may add further requests.
        let is_pipe = list.may_stall();
        let (stop, stop_requests) = unbounded();
        let first_signal = request_stop_at_signal(stop.clone())?;
        let interrupt = interrupt_on_request(stop_requests, is_pipe, client.watch.clone())?;
        let connector = client.connector(RetryFor::Forever, &interrupt, None)?;

        report.detail("sending the list; the job cannot end before the list does");
        let mut sender = ListSender {
            job: job.clone(),
            review,
            sink,
            input_count,
            connector,
            first_signal,
            progress: report.for_thread(Verbosity::Verbose),
            report: report.for_thread(Verbosity::Normal),
        };

        let (on_sent, result) = bounded(1);
        spawn("list", move || {
            let sent = sender.send(list, filter);
            let _ = on_sent.send(sent);
        })?;
        Ok(Self {
            result,
            stop,
            is_pipe,
        })
    }

    pub fn is_finished(&self) -> bool {
        !self.result.is_empty()
    }

    /// Waits for the sending thread, after the worker has ended. `has_halted_on_success` says that `--halt` has ended
    /// the job successfully, in which case the rest of the input list is not sent.
    pub fn finish(self, has_halted_on_success: bool, report: &Report) -> Sent {
        if let Ok(sent) = self.result.recv_timeout(GRACE) {
            return sent;
        }

        if self.is_pipe || has_halted_on_success {
            let _ = self.stop.send(()).and_then(|()| self.stop.send(()));
        } else {
            report.note(&format!(
                "sending the rest of the list, so that the job can be resumed; a second {} stops the sending",
                wq_base::stop_signal_name()
            ));
        }

        self.result.recv().unwrap_or_else(|_| Sent {
            published: 0,
            inputs: Err(Fault::new(
                Kind::Other,
                "sending the list has failed unexpectedly",
            )),
        })
    }
}

/// The state of the thread that sends the input list.
struct ListSender {
    job: Job,
    review: Review,
    sink: LedgerSink,
    /// The number of the job's inputs so far. The list's filter keeps it up to date.
    input_count: Arc<AtomicU64>,
    connector: Connector,
    first_signal: WhenInterrupted,
    progress: Report,
    report: Report,
}

impl ListSender {
    /// Sends `list` through `filter`, and records its end. If that succeeds, cancels the running tasks of the previous
    /// list that `list` omits.
    fn send(&mut self, list: List, filter: Filter) -> Sent {
        let queue = work_queue(&self.job.name);
        let batch_number = self.job.record.batches().latest_number();

        // Ctrl+C may have ended the pipe's writer, so that signal gets time to arrive before the list counts as complete.
        // If the writer was gone when the list was opened, the signal has had that time, and had no handler yet.
        let is_pipe = list.may_stall();
        let signal_delay = if list.had_writer() {
            SIGNAL_DELAY
        } else {
            Duration::ZERO
        };

        let note_report = self.report.for_thread(Verbosity::Normal);
        let at_end_of_list = || {
            self.review.note_gone_output(&note_report);
            self.job
                .record
                .apply(Transition::ChangesFound(self.review.outdated().count()));
            let count = self.input_count.load(Ordering::SeqCst);
            if is_pipe {
                sleep_until(Instant::now() + signal_delay, &self.first_signal)?;
            }
            record_end(&mut self.job, count, &self.sink, &self.progress)
        };

        let (published, result) = list.send(
            (queue, batch_number),
            filter,
            &self.connector,
            &mut self.report,
            at_end_of_list,
        );
        if result.is_ok() {
            // Only now is it known which running tasks of the previous list are not in this list.
            carry_over::cancel(
                self.sink.unlisted_tasks(),
                &self.job,
                &self.connector,
                &self.report,
            );
        }

        Sent {
            published,
            inputs: result.map(|()| self.input_count.load(Ordering::SeqCst)),
        }
    }
}

/// Sends a request on `stop` at each signal. Returns a channel that disconnects at the first signal.
fn request_stop_at_signal(stop: Sender<()>) -> Result<WhenInterrupted, Fault> {
    on_signal(SignalEscalation::BESIDE_WORKER, move || {
        let _ = stop.send(());
    })
}

/// Records that the whole list has been sent, and that `job` now has `count` inputs.
fn record_end(job: &mut Job, count: u64, sink: &LedgerSink, report: &Report) -> Result<(), Fault> {
    if job.record.queues.later_lists > 0 {
        sink.sync_list()?;
    }

    // An outdated group has no task, so after a kill only the record can tell `--resume` of it.
    if let Some(outdated) = sink.changed_inputs() {
        job.record.apply(Transition::ChangesFound(outdated));
    }
    // The error is ignored, because the end of the run saves the record again and reports any error then.
    let _ = job.advance(Transition::ListSent(count));

    report.detail("the list has ended; waiting for its outcomes");
    sink.set_length(count);
    Ok(())
}

/// Returns a channel that disconnects when the sender must stop: at the first of the `requests` if the list is a pipe,
/// and otherwise at the second.
fn interrupt_on_request(
    requests: Receiver<()>,
    is_pipe: bool,
    watch: Option<Watch>,
) -> Result<WhenInterrupted, Fault> {
    let (handle, interrupt) = interrupt_handle();
    spawn("list stop", move || {
        let _ = requests.recv();
        if !is_pipe {
            await_second_request(&requests, watch.as_ref());
        }
        drop(handle);
    })?;
    Ok(interrupt)
}

/// Waits for the next message on `requests`. Returns early if the private local broker that `watch` monitors has a
/// problem that only the user can fix, or if its memory alarm lasts too long.
fn await_second_request(requests: &Receiver<()>, watch: Option<&Watch>) {
    let mut had_memory_at = Instant::now();
    while !watch.is_some_and(Watch::needs_user) && had_memory_at.elapsed() < MEMORY_ALARM_TIMEOUT {
        if requests.recv_timeout(SIGNAL_DELAY) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        if !watch.is_some_and(Watch::lacks_memory) {
            had_memory_at = Instant::now();
        }
    }
}
