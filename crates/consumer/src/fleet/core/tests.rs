use super::*;
use std::time::Duration;
use wq_base::{Kind, Reply as BrokerReply};
use wq_observer::requests::TerminatedTask;
use wq_queue::control::stream::{Change, Pause, StreamRecord};
use wq_queue::queues::Cancelled;

const NOTHING: [&str; 0] = [];

/// Drives a fleet core, standing in for its threads, the worker and the clock.
struct Script {
    fleet: Fleet,
    now: Instant,
    /// The generation of the latest duties.
    generation: u64,
}

fn settings() -> Settings {
    Settings {
        alias: String::new(),
        declare: Declare::Yes,
        host: "here".to_owned(),
        pid: 7,
        obeys_cancellations: true,
    }
}

impl Script {
    fn new(settings: Settings) -> Self {
        let now = Instant::now();
        Self {
            fleet: Fleet::new(settings, now),
            now,
            generation: 0,
        }
    }

    /// A fleet that has connected, and has started to read the stream.
    fn reading(settings: Settings) -> Self {
        let mut script = Self::new(settings);
        script.on(Notice::Connected);
        script.stream(StreamEvent::Exists);
        script
    }

    fn up_to_date() -> Self {
        let mut script = Self::reading(settings());
        script.stream(StreamEvent::UpToDate(None));
        script
    }

    /// Feeds `notice` to the fleet and summarizes the resulting actions.
    fn on(&mut self, notice: Notice) -> Vec<String> {
        self.fleet.handle(self.now, notice);
        let mut actions = Vec::new();
        while let Some(action) = self.fleet.poll() {
            actions.push(match action {
                FleetAction::QueryStatus(pending) => {
                    self.fleet
                        .handle(self.now, Notice::Status(pending, Box::default()));
                    continue;
                }
                FleetAction::Input(Input::Hold(cause, _)) => format!("Hold({cause:?})"),
                FleetAction::Input(Input::Cancelled(_)) => "Cancelled".to_owned(),
                FleetAction::Input(input) => format!("{input:?}"),
                FleetAction::Warn(_) => "Warn".to_owned(),
                FleetAction::Command(Command::Assign { duties, generation }) => {
                    self.generation = generation;
                    format!("{duties:?}")
                }
                FleetAction::Command(Command::Follow { access, .. }) => {
                    format!("Follow({access:?})")
                }
                FleetAction::Command(Command::Send(message)) => describe(&message),
                FleetAction::Command(command) => format!("{command:?}"),
            });
        }
        actions
    }

    fn stream(&mut self, event: StreamEvent) -> Vec<String> {
        let generation = self.generation;
        self.on(Notice::Stream { generation, event })
    }

    fn record(&mut self, change: Change) -> Vec<String> {
        let id = "record".to_owned();
        self.stream(StreamEvent::StreamRecord(StreamRecord {
            id,
            at: 5,
            change,
        }))
    }

    fn request(&mut self, request: WorkerRequest) -> Vec<String> {
        let reply_to = Some(ReplyAddress {
            routing_key: String::new(),
            correlation_id: String::new(),
        });
        self.on(Notice::Request { request, reply_to })
    }

    fn refresh(&mut self) -> Vec<String> {
        let record = "record".to_owned();
        self.request(WorkerRequest::Refresh { record })
    }

    /// Waits for the fleet's timer, which must be due after `seconds`.
    fn wait(&mut self, seconds: u64) -> Vec<String> {
        self.now += Duration::from_secs(seconds);
        assert_eq!(self.fleet.wakes_at(), Some(self.now));
        self.on(Notice::Time)
    }
}

fn describe(message: &Outbound) -> String {
    match message {
        Outbound::Reply { reply, .. } => {
            let tasks = reply.terminated.iter().map(|task| task.id.as_str());
            let verb = if reply.applied { "Applied" } else { "Ignored" };
            let error = reply.status.stream_error.split_whitespace();
            let words: Vec<&str> = [verb].into_iter().chain(tasks).chain(error).collect();
            words.join(" ")
        }
        Outbound::Broadcast(_) => "Broadcast".to_owned(),
        Outbound::Connect => "Connect".to_owned(),
        other => format!("{other:?}"),
    }
}

fn paused() -> StreamEvent {
    let host = String::new();
    StreamEvent::UpToDate(Some(Pause { at: 0, host }))
}

fn pause() -> Change {
    let host = String::new();
    Change::Pause { host }
}

fn cancel() -> Change {
    Change::Cancel(Cancelled::Batch("b".to_owned()))
}

fn unreadable(kind: Kind) -> StreamEvent {
    StreamEvent::Unreadable(Fault::new(kind, "no"))
}

#[test]
fn a_new_connection_is_held_until_the_stream_is_known_to_be_absent() {
    let mut script = Script::new(settings());
    assert_eq!(
        script.on(Notice::Connected),
        ["Listen", "Hold(Stream)", "{Probe, Requests, Roster}"]
    );
    assert_eq!(script.stream(StreamEvent::Absent), ["EndHold(Stream)"]);
    assert_eq!(script.fleet.wakes_at(), None);
}

#[test]
fn a_stored_pause_begins_before_the_hold_for_the_stream_ends() {
    let mut script = Script::reading(settings());
    assert_eq!(script.record(pause()), NOTHING);
    assert_eq!(script.stream(paused()), ["Hold(Paused)", "EndHold(Stream)"]);
    assert_eq!(
        script.on(Notice::Paused),
        ["{Requests, Roster, PausedMark}"]
    );
    assert_eq!(script.stream(paused()), NOTHING);
    assert_eq!(
        script.stream(StreamEvent::UpToDate(None)),
        ["EndHold(Paused)"]
    );
}

#[test]
fn a_pause_outlasts_a_reconnect_and_the_events_of_the_old_follower() {
    let mut script = Script::up_to_date();
    script.stream(paused());
    let generation = script.generation;
    assert_eq!(script.on(Notice::Disconnected), ["StopFollowing", "{}"]);
    script.on(Notice::Connected);
    let event = StreamEvent::UpToDate(None);
    assert_eq!(script.on(Notice::Stream { generation, event }), NOTHING);
    script.stream(StreamEvent::Exists);
    assert_eq!(script.stream(paused()), ["EndHold(Stream)"]);
}

#[test]
fn the_first_pause_is_confirmed_after_the_new_stream_has_been_read() {
    let mut script = Script::new(settings());
    script.on(Notice::Connected);
    script.stream(StreamEvent::Absent);
    assert_eq!(
        script.refresh(),
        ["Hold(Stream)", "Follow(Dedicated)", "{Requests, Roster}"]
    );
    script.record(pause());
    assert_eq!(
        script.stream(paused()),
        ["Hold(Paused)", "EndHold(Stream)", "Applied"]
    );
}

#[test]
fn a_pause_is_not_confirmed_between_its_record_and_its_hold() {
    let mut script = Script::up_to_date();
    script.record(pause());
    assert_eq!(script.refresh(), NOTHING);
    assert_eq!(script.stream(paused()), ["Hold(Paused)", "Applied"]);
}

#[test]
fn a_confirmation_lists_the_tasks_that_its_cancellation_has_terminated() {
    let mut script = Script::up_to_date();
    assert_eq!(script.record(cancel()), ["Cancelled"]);
    for (at, id) in [(4, "earlier"), (5, "hit")] {
        let id = id.to_owned();
        let body = String::new();
        script.on(Notice::Terminated(at, TerminatedTask { id, body }));
    }
    script.stream(StreamEvent::UpToDate(None));
    assert_eq!(script.refresh(), ["Applied hit"]);
}

#[test]
fn a_worker_that_ignores_cancellations_says_so() {
    let mut script = Script::reading(Settings {
        obeys_cancellations: false,
        ..settings()
    });
    assert_eq!(script.record(cancel()), NOTHING);
    script.stream(StreamEvent::UpToDate(None));
    assert_eq!(script.refresh(), ["Ignored"]);
}

#[test]
fn an_unanswered_probe_and_an_unreadable_stream_hold_for_a_limited_time() {
    let mut script = Script::new(settings());
    script.on(Notice::Connected);
    assert_eq!(script.wait(10), ["Warn", "EndHold(Stream)"]);

    let mut script = Script::up_to_date();
    assert_eq!(
        script.stream(unreadable(Kind::Lost)),
        ["Hold(Stream)", "Warn"]
    );
    assert_eq!(script.stream(unreadable(Kind::Lost)), NOTHING);
    assert_eq!(script.wait(60), ["Warn", "EndHold(Stream)"]);
}

#[test]
fn a_missing_permission_or_thread_ends_the_hold_at_once() {
    let mut script = Script::reading(settings());
    script.refresh();
    assert_eq!(
        script.stream(unreadable(Kind::Refused)),
        ["EndHold(Stream)", "Warn", "Ignored no"]
    );

    let mut script = Script::reading(settings());
    let actions = script.on(Notice::NoThread(Fault::new(Kind::Other, "no")));
    assert_eq!(
        actions[1..],
        ["EndHold(Stream)", "{Probe, Requests, Roster}", "Warn"]
    );
}

#[test]
fn a_lasting_failure_is_reported_in_replies_until_the_stream_is_read() {
    let mut script = Script::reading(settings());
    script.refresh();
    assert_eq!(script.stream(unreadable(Kind::Queue)), ["Warn"]);
    assert_eq!(script.request(WorkerRequest::STATUS), ["Applied no"]);
    assert_eq!(
        script.refresh()[..2],
        ["StopFollowing", "Follow(Dedicated)"]
    );
    assert_eq!(script.stream(unreadable(Kind::Queue)), ["Ignored no"; 2]);

    assert_eq!(script.wait(60), ["Warn", "EndHold(Stream)"]);
    assert_eq!(script.request(WorkerRequest::STATUS), ["Applied no"]);
    script.refresh();
    script.record(pause());
    assert_eq!(
        script.stream(paused()),
        ["Hold(Paused)", "EndHold(Stream)", "Applied"]
    );
}

#[test]
fn deleting_the_stream_ends_the_pause() {
    let mut script = Script::up_to_date();
    script.stream(paused());
    let text = "NOT_FOUND - no queue".to_owned();
    let fault = Fault::new(Kind::Queue, "no").with_reply(BrokerReply { code: 404, text });
    assert_eq!(
        script.stream(StreamEvent::Unreadable(fault)),
        ["EndHold(Paused)", "Warn"]
    );
}

#[test]
fn only_an_addressed_worker_stops_and_only_after_its_reply() {
    let stop = |target: &str| WorkerRequest::Stop {
        targets: vec![target.parse().unwrap()],
    };
    let mut script = Script::up_to_date();
    assert_eq!(script.request(stop("here:8")), ["Ignored"]);
    assert_eq!(
        script.request(stop("here:7")),
        ["Hold(Stopping)", "Applied", "AcknowledgeStop"]
    );
    assert_eq!(script.on(Notice::StopAcknowledged), ["Drain"]);
}

#[test]
fn a_dismissed_worker_takes_no_more_tasks() {
    let dismiss = |target: &str| WorkerRequest::Dismiss {
        target: target.parse().unwrap(),
    };
    let mut script = Script::up_to_date();
    assert_eq!(script.request(dismiss("here:8")), ["Ignored"]);
    assert_eq!(script.request(dismiss("here:7")), ["Drain"]);
}

#[test]
fn scarce_channels_are_released_for_five_minutes() {
    let mut script = Script::up_to_date();
    let free = WorkerRequest::FreeResources {
        resource: Limit::Channels,
    };
    assert_eq!(
        script.request(free.clone())[1..],
        [
            "LimitReached",
            "Disconnect",
            "StopFollowing",
            "Follow(Polling)",
            "{}",
            "DeleteQueues"
        ]
    );
    assert_eq!(script.request(free), NOTHING);
    assert_eq!(
        script.wait(300),
        ["StopFollowing", "Follow(Dedicated)", "{Requests, Roster}"]
    );
}

#[test]
fn a_failed_poll_is_no_proof_that_the_stream_is_absent() {
    let mut script = Script::new(settings());
    script.request(WorkerRequest::FreeResources {
        resource: Limit::Channels,
    });
    script.on(Notice::Connected);
    assert_eq!(script.stream(unreadable(Kind::Lost)), ["Warn"]);
    assert_eq!(script.stream(unreadable(Kind::Lost)), NOTHING);
    assert_eq!(script.wait(10), ["Warn", "EndHold(Stream)"]);
}

#[test]
fn a_failure_after_a_successful_poll_gets_a_new_warning() {
    let mut script = Script::new(settings());
    script.on(Notice::Connected);
    assert_eq!(script.stream(unreadable(Kind::Lost)), ["Warn"]);
    assert_eq!(script.stream(StreamEvent::Absent), ["EndHold(Stream)"]);
    assert_eq!(script.stream(unreadable(Kind::Lost)), ["Warn"]);
}

#[test]
fn a_worker_with_no_declare_stays_out_of_the_fleet() {
    let mut script = Script::new(Settings {
        declare: Declare::No,
        ..settings()
    });
    assert_eq!(script.on(Notice::Connected), NOTHING);
}

#[test]
fn a_recovery_is_announced_unless_a_peer_has_just_done_that() {
    let mut script = Script::up_to_date();
    assert_eq!(script.request(WorkerRequest::Recovered), ["PeerRecovered"]);
    assert_eq!(script.on(Notice::Recovered), [""; 0]);
    script.now += RECOVERY_INTERVAL;
    assert_eq!(script.on(Notice::Recovered), ["Broadcast"]);
}
