//! Groups failed tasks by the cause of their failure.

use super::cause::Cause;
use super::letter::exit_code;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use wq_base::output::Fields;
use wq_base::{counted, escape};
use wq_queue::task::{Task, headers, line};

/// The maximum number of causes of failure that the text output shows. JSON output has all of them.
pub(super) const MAX_CAUSES: usize = 20;

/// The maximum number of hosts that the text output shows for one cause of failure. JSON output has all of them.
const MAX_HOSTS: usize = 4;

const MAX_EXAMPLES: usize = 3;

/// A summary of the tasks that failed for the same cause. The texts are escaped for display.
pub struct CauseSummary {
    pub count: u64,
    /// The number of inputs in those tasks, if they are groups that could be counted.
    pub inputs: Option<u64>,
    pub title: String,
    pub hosts: String,
    /// The bodies of the first few tasks with this cause.
    pub examples: Vec<String>,
}

/// Groups failures by the pattern of their error: its text with placeholders for the words that may vary between tasks.
#[derive(Default)]
pub(super) struct Grouping {
    groups: Vec<Group>,
    index_by_pattern: HashMap<Rc<str>, usize>,
}

impl Grouping {
    pub(super) fn add(&mut self, mut failure: Group) {
        if let Some(&index) = self.index_by_pattern.get(&failure.pattern) {
            let existing = &mut self.groups[index];
            existing.keep_common_words(&failure);
            existing.absorb(&mut failure);
        } else {
            self.index_by_pattern
                .insert(Rc::clone(&failure.pattern), self.groups.len());
            self.groups.push(failure);
        }
    }

    /// Returns the groups, largest first.
    pub(super) fn finish(mut self) -> Vec<Group> {
        // If a placeholder stands for the same word in all tasks of a group, the word is put back into the pattern.
        for group in self.groups.iter_mut().filter(|group| group.count > 1) {
            group.pattern = group.cause.pattern_with(&group.words).into();
        }
        merged(self.groups)
    }
}

/// Sorts `groups`, largest first. A group is merged into a larger one if its first task's error
/// matches the larger group's error pattern.
fn merged(mut groups: Vec<Group>) -> Vec<Group> {
    groups.sort_unstable_by(|one, other| one.rank().cmp(&other.rank()));

    let mut frequent: Vec<Group> = Vec::new();
    // The groups are merged in place to save memory, since every dead letter may have a group of its own.
    groups.retain_mut(|group| {
        let patterns = frequent.iter().map(|larger| &*larger.pattern);
        match group.cause.first_fit(patterns) {
            Some(position) => frequent[position].absorb(group),
            None if frequent.len() < MAX_CAUSES => frequent.push(group.clone()),
            None => return true,
        }
        false
    });

    frequent.sort_by_key(|group| Reverse(group.count));
    groups.splice(..0, frequent);
    groups
}

/// The tasks that failed for the same cause. The first of them serves as the example.
#[derive(Clone)]
pub(super) struct Group {
    pattern: Rc<str>,
    cause: Cause,
    /// For each `{}` in `pattern`, the word that it stands for, if that is the same in all tasks. See [`Cause::words`].
    words: Vec<Option<Box<str>>>,
    exit_code: Option<u8>,
    pub(super) count: u64,
    inputs: Option<u64>,
    /// The number of tasks per host, sorted by host name. This is a vector because a map would take hundreds of bytes
    /// per group.
    hosts: Vec<(String, u64)>,
    /// The bodies of the first few tasks, escaped and shortened.
    examples: Vec<String>,
}

impl Group {
    pub(super) fn new(cause: Cause, host: Option<String>, example: String) -> Self {
        Self {
            pattern: cause.pattern().into(),
            words: cause.words(),
            cause,
            exit_code: None,
            count: 1,
            inputs: None,
            hosts: host.map_or_else(Vec::new, |host| vec![(host, 1)]),
            examples: vec![example],
        }
    }

    pub(super) fn of(task: &Task) -> Self {
        let host = task.properties.header(headers::HOST);
        Self {
            exit_code: exit_code(task),
            ..Self::new(Cause::of(task), host, task.line())
        }
    }

    /// Like [`Self::of`], but names the host and the inputs as the user of `worker run` has written them.
    pub(super) fn of_run(task: &Task) -> Self {
        let mut group = Self {
            inputs: task.is_group().then(|| task.items().len() as u64),
            examples: vec![task.items_line()],
            ..Self::of(task)
        };
        if let Some(alias) = task.properties.header(headers::HOST_ALIAS) {
            group.hosts = vec![(alias, 1)];
        }
        group
    }

    pub(super) fn into_summary(self) -> CauseSummary {
        // If all tasks have failed on one host, that host's count would only repeat the total.
        let hosts = match &self.hosts[..] {
            [(host, count)] if *count == self.count => line(host.as_bytes()),
            _ => self.hosts_text(),
        };

        CauseSummary {
            count: self.count,
            inputs: self.inputs,
            title: line(self.title().as_bytes()),
            hosts,
            examples: self.examples,
        }
    }

    /// Returns the sort key, which puts larger groups first.
    fn rank(&self) -> (Reverse<u64>, &str) {
        (Reverse(self.count), &self.pattern)
    }

    fn keep_common_words(&mut self, other: &Self) {
        for (position, word) in self.words.iter_mut().enumerate() {
            if other.words.get(position) != Some(word) {
                *word = None;
            }
        }
    }

    fn absorb(&mut self, other: &mut Self) {
        self.count += other.count;
        self.inputs = self.inputs.zip(other.inputs).map(|(own, more)| own + more);

        let room = MAX_EXAMPLES - self.examples.len();
        self.examples.extend(other.examples.drain(..).take(room));

        for (host, count) in other.hosts.drain(..) {
            match self.hosts.binary_search_by(|(known, _)| known.cmp(&host)) {
                Ok(position) => self.hosts[position].1 += count,
                Err(position) => self.hosts.insert(position, (host, count)),
            }
        }
    }

    fn title(&self) -> String {
        match self.count {
            1 => self.cause.text(),
            _ => self.pattern.to_string(),
        }
    }

    pub(super) fn text(&self) -> String {
        let id = match self.cause.task_id() {
            "" => String::new(),
            id => format!(" (ID {})", escape(id.as_bytes())),
        };
        format!(
            "{}: {}\n    hosts:   {}\n    example: {}{id}",
            counted(self.count, "task"),
            line(self.title().as_bytes()),
            self.hosts_text(),
            self.examples[0],
        )
    }

    fn hosts_text(&self) -> String {
        let mut hosts: Vec<_> = self.hosts.iter().collect();
        hosts.sort_by_key(|(_, count)| Reverse(*count));
        let shown: Vec<String> = hosts
            .iter()
            .take(MAX_HOSTS)
            .map(|(host, count)| format!("{} ({count})", line(host.as_bytes())))
            .collect();

        match hosts.len() {
            0 => "unknown".to_owned(),
            1..=MAX_HOSTS => shown.join(", "),
            all => format!("{} and {} more", shown.join(", "), all - MAX_HOSTS),
        }
    }

    pub(super) fn fields(&self) -> Fields {
        json!({
            "cause": self.title(),
            "exit_code": self.exit_code,
            "count": self.count,
            "hosts": self.hosts.iter().cloned().collect::<BTreeMap<_, _>>(),
            "example": self.examples[0],
            "example_id": self.cause.task_id(),
        })
    }
}
