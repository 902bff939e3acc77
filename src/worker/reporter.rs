//! What a worker prints: lines for people or JSON events for programs, the output of commands in between, and the progress
//! on a terminal.

use super::core::{Ack, Disposition, Event, ExitStatus, Job, Outcome, Step, Worker, messages};
use super::setup::Setup;
use super::slots::{RunOutput, To};
use crate::base::{Fault, counted, milliseconds, rounded};
use crate::output::progress::{TICK, TaskBars};
use crate::output::{Fields, Report, insert_body};
use anstyle::Style;
use humantime::format_duration;
use serde_json::json;
use std::time::{Duration, Instant};
use strum::VariantNames as _;

pub struct Reporter<'a> {
    setup: &'a Setup<'a>,
    report: &'a mut Report,
    pub bars: TaskBars,
    /// How often each [`Step`] was told.
    totals: Vec<(&'static str, u64)>,
    /// When the worker began, until it has its first consumer.
    pub starting: Option<Instant>,
    /// When the last consumer was lost with its connection, if there has been none since, and what was
    /// warned of last in that time.
    pub lost: Option<(Instant, String)>,
    /// How many tasks the queue holds, and when that was said.
    pub ready: Option<(u32, Instant)>,
    has_noted_ignored_task: bool,
}

impl<'a> Reporter<'a> {
    pub fn new(setup: &'a Setup, report: &'a mut Report) -> Self {
        Self {
            setup,
            bars: TaskBars::new(setup.core.slots, report.is_quiet() || streams(setup)),
            report,
            totals: Step::VARIANTS.iter().map(|name| (*name, 0)).collect(),
            starting: Some(Instant::now()),
            lost: None,
            ready: None,
            has_noted_ignored_task: false,
        }
    }

    /// How often this event was told.
    pub fn total(&self, event: &str) -> u64 {
        let total = self.totals.iter().find(|(name, _)| *name == event);
        total.map_or(0, |(_, count)| *count)
    }

    /// Tells of an event. `broker` is where the connection leads.
    pub fn tell(&mut self, event: Event, broker: &str) {
        match event {
            Event::Task(job, step) => self.task(&job, &step),
            Event::Consuming => self.consuming(broker),
            Event::Disconnected(reason) => {
                self.lost.get_or_insert((Instant::now(), String::new()));
                self.json("disconnected", json!({ "reason": reason }));
            }
            Event::Draining(running) => self.json("draining", json!({ "running": running })),
            Event::Paused(why) => {
                self.json("paused", json!({ "reason": why }));
                self.note(&format!("{why}; taking no tasks until that is over"));
            }
            Event::Resumed => {
                self.json("resumed", json!({}));
                self.note("taking tasks again");
            }
            Event::Note(text) => self.note(&text),
            Event::Warning(text) => {
                // Each connection may fail in the same way, as on a queue whose node is down.
                let last = self.lost.as_mut();
                if last.is_none_or(|(_, last)| std::mem::replace(last, text.clone()) != text) {
                    self.warn(&text);
                }
            }
            Event::Detail(text) => self.bars.suspend(|| self.report.detail(&text)),
        }
    }

    fn task(&mut self, job: &Job, step: &Step) {
        for (name, total) in &mut self.totals {
            *total += u64::from(*name == step.as_ref());
        }
        let red = self.report.stands_out();
        let line = || line(self.setup, job, step, red);
        self.report.event(step.as_ref(), line, || fields(job, step));
        match (step, job.slot) {
            (Step::Received, Some(slot)) => {
                let takes = self.setup.args.pretends(&job.task.body);
                self.bars.started(slot, &job.task.body, takes);
            }
            (Step::Failed(..), _) => self.flush(),
            _ => {}
        }
    }

    fn consuming(&mut self, broker: &str) {
        let (lost, queue) = (self.lost.take(), self.setup.queue.name.as_str());
        if self.starting.take().is_none() {
            self.json("reconnected", json!({ "broker": broker }));
            if let Some(passed) = lost.map(|(since, _)| rounded(since.elapsed())) {
                self.note(&format!("connected again after {passed}"));
            }
            return;
        }
        self.report.detail(&format!("connected to {broker}"));
        if let Some(dot) = self.setup.args.pretends(b".").map(format_duration) {
            // A user who forgot the command should not find the queue empty and nothing done.
            let text = format!("no COMMAND: pretending to work {dot} per dot");
            self.note(&format!("{text}; tasks leave queue `{queue}`"));
        }
        let line = || Some(" [*] Waiting for messages. To exit press CTRL+C".to_owned());
        let fields = || json!({ "queue": queue });
        self.report.event("waiting", line, fields);
        self.flush();
    }

    /// Passes on what the command in this slot wrote, of whose end is told next.
    pub fn pass_on(&mut self, slot: usize, ran: RunOutput) -> Outcome {
        self.bars.ended(slot);
        if ran.outcome.status != ExitStatus::Exit(0) {
            // One that writes there itself may have failed for that.
            self.report.look_at_stdout();
        }
        if ran.has_ignored_task && !std::mem::replace(&mut self.has_noted_ignored_task, true) {
            self.note("the command did not read the task from its stdin; to have the task in its arguments, write {}");
        }
        let (to, is_line_open) = (To::of(self.report), ran.output.is_line_open);
        if !ran.output.is_empty() {
            self.flush();
            if let Err(error) = self.bars.suspend(|| ran.output.write(to)) {
                self.report.output_failed(&error);
            }
        }
        // A line that an earlier command has left open stays so.
        if to == To::Stdout && (is_line_open || self.report.is_terminal()) {
            self.report.others_wrote(is_line_open);
        }
        ran.outcome
    }

    /// Draws what runs, and the numbers as they are now.
    pub fn draw(&mut self, core: &Worker) {
        let (running, held) = (core.running(), core.waiting());
        let away = self.away_since().map_or(0, |at| at.elapsed().as_secs());
        // Where output streams, the bar is there only while there is none: a worker shows that it still tries.
        let is_wanted = !streams(self.setup) || (away > 0 && running == 0);
        if !is_wanted {
            self.bars.clear();
        } else if streams(self.setup) && !self.bars.is_visible() {
            self.bars = TaskBars::new(1, self.report.is_quiet());
        }
        let [done, failed] = ["done", "failed"].map(|event| self.total(event));
        self.bars.tick(|| {
            let text = format!("done {done} · failed {failed} · running {running} · held {held}");
            let time = format_duration(Duration::from_secs(away));
            match self.ready {
                _ if away > 0 => format!("{text} · trying to reach the broker for {time}"),
                Some((ready, _)) => format!("{text} · in queue {ready}"),
                None => text,
            }
        });
    }

    /// When to draw again. Without a broker the bar becomes visible.
    pub fn wakes_at(&self) -> Option<Instant> {
        (self.bars.is_visible() || self.away_since().is_some()).then(|| Instant::now() + TICK)
    }

    fn away_since(&self) -> Option<Instant> {
        self.lost.as_ref().map(|(at, _)| *at).or(self.starting)
    }

    /// Why and how the worker has stopped.
    pub fn stopped(&mut self, reason: &str) {
        let mut fields = json!({ "reason": reason });
        for (name, count) in &self.totals {
            fields[*name] = json!(count);
        }
        self.json("stopped", fields);
        if self.starting.is_none() && !self.report.is_json() {
            self.report.line_on_stderr(&self.summary());
        }
    }

    /// Whether a task was given up: of tasks that the broker has forgotten, each one that fails. To those who want
    /// to hear of errors alone it is one.
    pub(super) fn has_given_up(&self) -> bool {
        let total = |event| self.total(event);
        let has_given_up = total("dead_lettered") + total("dropped") > 0
            || (self.setup.core.ack == Ack::Auto && total("failed") > 0);
        if has_given_up && self.report.is_quiet() {
            let why = anyhow::anyhow!("tasks were given up (--fail); {}", self.summary());
            self.report.error(&why);
        }
        has_given_up
    }

    /// What there was, and what was done in any case.
    fn summary(&self) -> String {
        let parts = self.totals.iter().filter_map(|total| match *total {
            ("done", count) => Some(format!("stopped: {count} done")),
            ("received" | "retried", _) | (_, 0) => None,
            ("failed", count) => Some(counted(count, "failed attempt")),
            ("dead_lettered", count) => Some(format!("{count} dead-lettered (see --list-dead)")),
            (name, count) => Some(format!("{count} {name}")),
        });
        parts.collect::<Vec<_>>().join(", ")
    }

    /// Tells programs alone, at once.
    fn json(&mut self, name: &str, fields: Fields) {
        self.report.silent(name, || fields);
        self.flush();
    }

    pub fn warn(&self, text: &str) {
        self.bars.suspend(|| self.report.warn(text));
    }

    fn note(&self, text: &str) {
        self.bars.suspend(|| self.report.note(text));
    }

    /// Writes out what was told so far.
    pub fn flush(&mut self) {
        if self.report.has_pending() {
            self.bars.suspend(|| self.report.flush());
        }
    }

    /// Why nobody reads what is told, if that is so. A terminal that goes is no such reason: people watched
    /// it, and SIGHUP says what is to be done.
    pub(super) fn failure(&self) -> Option<Fault> {
        let is_terminal = self.report.is_terminal();
        self.report.failure().filter(|_| !is_terminal).cloned()
    }
}

/// Whether a command's own output streams to the terminal.
fn streams(setup: &Setup) -> bool {
    setup.args.command.is_given() && setup.core.slots == 1
}

/// What people read of a step.
fn line(setup: &Setup, job: &Job, step: &Step, red: Style) -> Option<String> {
    let head = match step {
        Step::Received => " [x] Received",
        // With one slot it is clear which task a line is about.
        Step::Done(_) if setup.core.slots == 1 => return Some(" [x] Done".to_owned()),
        Step::Done(_) => " [x] Done",
        Step::Cancelled => " [x] Cancelled",
        Step::Failed(_, status, next) => {
            let next = match (setup.core.ack, next) {
                (Ack::Auto, _) => "lost, by --ack auto",
                (Ack::Never, _) => "returns when this worker ends",
                (_, Disposition::Retry(pause)) => &format!("retry in {}", format_duration(*pause)),
                (_, Disposition::Requeue) => "back to the queue",
                (_, Disposition::DeadLetter) => "dead letter",
                _ => "dropped",
            };
            let (attempt, why) = (messages::attempt(&job.task), status.describe());
            &format!("{red} [!] Failed{red:#} (attempt {attempt}: {why}; {next})")
        }
        // Of a task that has failed here that was told.
        Step::DeadLettered(why) if job.slot.is_none() => {
            &format!("{red} [!] Dead letter{red:#} ({why})")
        }
        _ => return None,
    };
    Some(format!("{head} {}", job.task.line()))
}

/// What programs read of it.
fn fields(job: &Job, step: &Step) -> Fields {
    let slot = job.slot.map(|slot| json!({ "slot": slot + 1 }));
    let mut fields = slot.unwrap_or_default();
    fields["id"] = json!(job.task.id());
    fields["attempt"] = json!(messages::attempt(&job.task));
    fields["redelivered"] = json!(job.redelivered);
    insert_body(&mut fields, &job.task.body);
    match step {
        Step::Done(took) => fields["duration_ms"] = json!(milliseconds(*took)),
        Step::Failed(took, status, _) => {
            fields["duration_ms"] = json!(milliseconds(*took));
            match status {
                ExitStatus::Exit(code) => fields["exit_code"] = json!(code),
                ExitStatus::Signal(signal) => fields["signal"] = json!(signal),
                _ => {}
            }
            fields["error"] = json!(status.describe());
        }
        Step::Retried(pause) => fields["delay_ms"] = json!(milliseconds(*pause)),
        Step::DeadLettered(reason) => fields["error"] = json!(reason),
        _ => {}
    }
    fields
}
