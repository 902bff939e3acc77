//! Functions on a single dead letter: matching it against a selection, detecting duplicates, and printing it.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::{Duration, SystemTime};
use wq_amqp::origin::{Origin, deaths};
use wq_amqp::{AckToken, Delivery};
use wq_base::output::{Fields, Report, insert_body};
use wq_queue::queues::QueueName;
use wq_queue::task::{Task, headers};

/// How far a worker's clock may be ahead of ours for [`failed_since`] to still trust the failure times that it records.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

pub(super) struct Letter {
    pub task: Task,
    pub token: AckToken,
}

impl Letter {
    /// Converts a delivery from the dead-letter queue of `work`. A letter that the broker has made gets the headers
    /// with its exchange and routing key, which a worker's letter already has.
    pub(super) fn new(delivery: Delivery, work: &QueueName) -> Self {
        let token = delivery.token;
        let mut task = Task::from(delivery);

        if task.origin().is_none()
            && let Some(origin) = origin_before_death(&task, work)
        {
            task.properties = origin.record_in(task.properties);
        }
        Self { task, token }
    }
}

/// Returns how `task` had reached the queue that has dead-lettered it. Of several such queues, `work` comes first.
fn origin_before_death(task: &Task, work: &QueueName) -> Option<Origin> {
    let deaths = deaths(&task.properties);
    let in_work_queue = deaths.iter().find(|death| death.queue == work.as_str());
    in_work_queue.or(deaths.first())?.origin.clone()
}

/// Which dead letters a command applies to. A letter must match every list that is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    pub ids: Vec<String>,
    pub hosts: Vec<String>,
    pub exit_codes: Vec<u8>,
    /// The batch IDs to select. Only `worker run` sets this.
    pub batches: Vec<String>,
}

impl Selection {
    pub(super) fn matches(&self, task: &Task) -> bool {
        allows(&self.ids, Some(task.id().to_owned()))
            && allows(&self.hosts, task.properties.header(headers::HOST))
            && allows(&self.exit_codes, exit_code(task))
            && allows(&self.batches, task.batch().map(str::to_owned))
    }

    /// Describes the criteria in words. Returns `None` if no ID, host or exit code is given.
    pub(super) fn describe(&self) -> Option<String> {
        let exit_codes = self.exit_codes.iter().map(u8::to_string).collect();
        let lists = [
            ("ID", &self.ids),
            ("host", &self.hosts),
            ("exit code", &exit_codes),
        ];

        let criteria: Vec<String> = lists
            .into_iter()
            .filter(|(_, values)| !values.is_empty())
            .map(|(name, values)| format!("the {name} `{}`", values.join("` or `")))
            .collect();
        if criteria.is_empty() {
            return None;
        }
        Some(criteria.join(" and "))
    }
}

fn allows<T: PartialEq>(wanted: &[T], value: Option<T>) -> bool {
    wanted.is_empty() || value.is_some_and(|value| wanted.contains(&value))
}

/// Returns the exit code of the task's last attempt. It is parsed from the text of the error
/// header, where all releases record it.
pub(super) fn exit_code(task: &Task) -> Option<u8> {
    let error = task.properties.header(headers::ERROR)?;
    let (_, rest) = error.split_once("exit code ")?;
    rest.split(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// Returns the time of the task's last failure, by the clock of the worker that ran it.
pub(super) fn failed_at(task: &Task) -> Option<SystemTime> {
    humantime::parse_rfc3339(&task.properties.header(headers::FAILED_AT)?).ok()
}

/// Whether the failure time of `task` lies between `began` and now. Returns `false` for a time in the future, which
/// only shows that the worker's clock is wrong. Callers skip the letters for which this is true, so such a letter could
/// otherwise not be replayed or dropped.
pub(super) fn failed_since(task: &Task, began: SystemTime) -> bool {
    failed_at(task).is_some_and(|at| began < at && at <= SystemTime::now() + CLOCK_TOLERANCE)
}

/// Counts the duplicates of each dead letter. A duplicate arises when a worker resends a dead
/// letter that the broker had not confirmed.
///
/// Two letters are duplicates only if they are equal in body, properties and headers, including the headers with the
/// time and the ID of the failure. A letter without a failure time is never a duplicate, as it may be a separate task.
#[derive(Default)]
pub(super) struct Copies(HashMap<u64, u32>);

/// What [`Copies::record`] has found out about one dead letter: whether it duplicates an earlier one.
pub(super) struct Recorded {
    /// A hash that the dead letter shares with its duplicates, or `None` if it has no failure time.
    pub key: Option<u64>,
    pub is_repeat: bool,
}

impl Copies {
    pub(super) fn record(&mut self, task: &Task) -> Recorded {
        if task.properties.header(headers::FAILED_AT).is_none() {
            return Recorded {
                key: None,
                is_repeat: false,
            };
        }

        // The hash omits the broker's own headers, which count deliveries and so differ between copies.
        let key = self
            .0
            .hasher()
            .hash_one((&task.body, task.properties.for_republish()));

        let count = self.0.entry(key).or_default();
        *count += 1;
        Recorded {
            key: Some(key),
            is_repeat: *count > 1,
        }
    }

    /// Returns how many identical dead letters with the hash `key` were recorded, or 1 if there is no key.
    pub(super) fn count(&self, key: Option<u64>) -> u32 {
        key.and_then(|key| self.0.get(&key)).copied().unwrap_or(1)
    }
}

/// Adds the line ` [x] VERB BODY` for `task` to the buffered output or, with JSON output, an event named after `verb`.
pub(super) fn emit(report: &mut Report, verb: &str, task: &Task, mut fields: Fields) {
    insert_body(&mut fields, &task.body);
    let line = || Some(format!(" [x] {verb} {}", task.line()));
    report.event(&verb.to_lowercase(), line, || fields);
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_amqp::Properties;

    fn letter(headers: &[(&str, &str)]) -> Task {
        let mut properties = Properties::persistent().with_id("report".to_owned());
        for (name, value) in headers {
            properties = properties.with_header(name, (*value).to_owned());
        }
        Task {
            body: "monthly".into(),
            properties,
        }
    }

    #[test]
    fn only_equal_records_of_one_failure_are_copies() {
        let failed = (headers::FAILED_AT, "2026-01-31T10:21:40.123Z");
        let mut copies = Copies::default();
        let mut is_repeat = |headers: &[(&str, &str)]| copies.record(&letter(headers)).is_repeat;
        assert!(!is_repeat(&[failed]));
        assert!(is_repeat(&[failed, (headers::DELIVERY_COUNT, "3")]));
        assert!(!is_repeat(&[failed, ("customer", "2")]));
        assert!(!is_repeat(&[failed, (headers::REPLAYS, "1")]));
        assert!(!is_repeat(&[failed, (headers::FAILURE_ID, "other")]));
        assert!(!is_repeat(&[(
            headers::FAILED_AT,
            "2026-01-31T10:21:40.124Z"
        )]));
        assert!(!is_repeat(&[]) && !is_repeat(&[]));
    }

    #[test]
    fn a_failure_is_new_only_between_the_start_and_now() {
        let minute = Duration::from_secs(60);
        let began = SystemTime::now() - minute;
        let is_new = |at| {
            let at = humantime::format_rfc3339_millis(at).to_string();
            failed_since(&letter(&[(headers::FAILED_AT, &at)]), began)
        };
        assert!(!is_new(began - minute));
        assert!(is_new(began + minute / 2));
        assert!(!is_new(began + minute * 60));
        assert!(!failed_since(&letter(&[]), began));
    }
}
