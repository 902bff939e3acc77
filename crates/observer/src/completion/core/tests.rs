use super::*;
use crate::observe::Senders;
use crate::requests::WorkerStatus;
use wq_amqp::Declared;
use wq_base::Kind;

/// A driver whose questions take no time.
struct Script {
    core: Completion,
    now: Instant,
    /// What the job looks like.
    change: fn(&mut Snapshot),
    /// The workers that say that they are busy.
    busy: Vec<WorkerStatus>,
}

impl Script {
    fn new(role: Role, change: fn(&mut Snapshot)) -> Self {
        let now = Instant::now();
        let core = Completion::new(role, "q".parse().unwrap(), now);
        let busy = vec![WorkerStatus::default()];
        Self {
            core,
            now,
            change,
            busy,
        }
    }

    fn wait(change: fn(&mut Snapshot)) -> Self {
        Self::new(Role::Wait(OnUnknown::KeepWaiting), change)
    }

    fn watcher(change: fn(&mut Snapshot)) -> Self {
        let worker = "own".to_owned();
        Self::new(Role::Watcher { id: 1, worker }, change)
    }

    /// Runs until the next sleep or the end, and names the steps.
    fn round(&mut self) -> Vec<String> {
        let mut names = Vec::new();
        loop {
            match self.core.next_step(self.now) {
                Step::Ask(question) => names.push(self.answer(question).to_owned()),
                Step::Sleep { until } => {
                    self.now = until;
                    return names;
                }
                Step::Warn(text) | Step::WarnAlways(text) | Step::WarnOfSilentConsumer(text) => {
                    names.push(text);
                }
                Step::WarnOfActiveSenders(senders) => names.push(senders.warning()),
                Step::Mark => names.push("mark".to_owned()),
                Step::Notify(_) => names.push("verdict".to_owned()),
                Step::NoteHold(_) => names.push("notice".to_owned()),
                Step::End(end) => {
                    names.push(end.map_or_else(|fault| fault.to_string(), |_| "end".to_owned()));
                    return names;
                }
            }
        }
    }

    fn answer(&mut self, question: Question) -> &'static str {
        let (name, answer) = match question {
            Question::Announce { timeout: None, .. } => ("announce", Answer::Busy(Vec::new())),
            Question::Announce { .. } => ("ask busy", Answer::Busy(self.busy.clone())),
            Question::Observe(plan) => {
                let name = match (plan.workers, plan.scope) {
                    (Workers::Omitted, _) => "count",
                    (_, Scope::Known) => "survey",
                    _ => "search",
                };
                (name, Answer::Snapshot(Box::new(self.snapshot(plan))))
            }
        };
        let during = self.now..self.now;
        self.core.handle(during, Disruption::default(), Ok(answer));
        name
    }

    fn snapshot(&self, plan: Plan) -> Snapshot {
        let ready = 0;
        let consumers = 1;
        let mut snapshot = Snapshot {
            work: Declared { ready, consumers },
            roster: Some(1),
            workers: vec![WorkerStatus {
                id: "own".to_owned(),
                consumers: 1,
                ..WorkerStatus::default()
            }],
            ..Snapshot::default()
        };
        (self.change)(&mut snapshot);
        if plan.workers == Workers::Omitted {
            snapshot.workers.clear();
        }
        if !plan.reads_senders {
            snapshot.senders = Senders::default();
        }
        snapshot
    }
}

fn with_sender(snapshot: &mut Snapshot) {
    snapshot.senders = Senders::Active(vec!["host:7".to_owned()]);
}

#[test]
fn missing_queues_are_searched_again_only_when_nothing_else_is_left() {
    let mut script = Script::wait(|seen| seen.work.ready = 1);
    assert_eq!(script.round(), ["search"]);
    assert_eq!(script.round(), ["count"]);
    script.change = |seen| seen.workers[0].running = 1;
    assert_eq!(script.round(), ["count", "survey"]);
    script.change = |_| {};
    assert_eq!(script.round(), ["survey", "search"]);
    assert_eq!(script.round(), ["search", "end"]);
}

#[test]
fn a_sender_is_named_and_awaited_unless_that_is_to_be_ignored() {
    let mut script = Script::wait(with_sender);
    let warning = "new_task host:7 is still sending; if its input never ends, run that new_task without a \
                   history, or use `worker wait --ignore-unknown`";
    assert_eq!(script.round(), ["search", warning]);
    assert_eq!(script.round(), ["survey"]);
    script.change = |_| {};
    assert_eq!(script.round(), ["survey", "search"]);

    let mut ignoring = Script::new(Role::Wait(OnUnknown::Ignore), with_sender);
    ignoring.round();
    assert_eq!(ignoring.round(), ["search", "end"]);
}

#[test]
fn an_unreadable_history_delays_the_verdict_only_so_long() {
    let mut script =
        Script::wait(|seen| seen.senders = Senders::Unknown(Fault::new(Kind::Lost, "no")));
    let started = script.now;
    assert_eq!(script.round(), ["search"]);
    let warning = "cannot see whether new_task is still sending: no";
    assert_eq!(script.round(), ["survey", warning]);
    assert!((0..45).any(|_| script.round() == ["search", "end"]));
    assert_eq!(
        script.now - started,
        crate::observe::history_reader::SENDER_TIMEOUT
    );
}

#[test]
fn a_watcher_asks_no_worker_while_its_own_is_busy() {
    let mut script = Script::watcher(|_| {});
    script.core.set_worker_busy(true);
    assert_eq!(script.round(), ["announce", "count"]);
    script.core.set_worker_busy(false);
    assert_eq!(script.round(), ["search"]);
    assert_eq!(script.round(), ["search", "verdict", "end"]);
}

#[test]
fn a_large_fleet_is_not_surveyed_while_a_worker_says_that_it_is_busy() {
    let mut script = Script::watcher(|seen| seen.roster = Some(300));
    assert_eq!(script.round(), ["announce", "count", "ask busy"]);
}

#[test]
fn a_large_fleet_is_surveyed_only_twice_after_its_last_task() {
    let mut script = Script::watcher(|seen| seen.roster = Some(300));
    script.core.expects_end = false;
    script.round();
    script.busy.clear();
    assert_eq!(script.round(), ["announce", "count", "ask busy", "search"]);
    assert_eq!(script.round(), ["search", "verdict", "end"]);
}

#[test]
fn a_watcher_without_its_own_reply_gives_up_and_blames_no_limit() {
    let mut script = Script::watcher(|seen| (seen.workers, seen.silent) = (Vec::new(), 1));
    let last = |_| {
        script
            .round()
            .pop()
            .filter(|text| text.starts_with("--until-done"))
    };
    let error = (0..80).find_map(last).unwrap();
    assert!(error.contains("own reply does not arrive") && !error.contains("limit"));
}

#[test]
fn an_index_without_a_marker_gets_one() {
    let mut script = Script::wait(|seen| (seen.work.ready, seen.delays.has_index) = (1, true));
    assert_eq!(script.round(), ["search", "mark"]);
    assert_eq!(script.round(), ["count"]);
}

#[test]
fn a_watcher_announces_its_marker_without_a_pause() {
    let mut script = Script::watcher(|seen| (seen.work.ready, seen.delays.has_index) = (1, true));
    let started = script.now;
    assert_eq!(script.round(), ["announce", "count", "mark"]);
    script.change = |seen| (seen.work.ready, seen.delays.markers) = (1, [7].into());
    assert_eq!(script.round(), ["count"]);
    assert_eq!(script.now, started);
    assert_eq!(script.round(), ["announce", "count"]);
    assert!(script.now > started);
}
