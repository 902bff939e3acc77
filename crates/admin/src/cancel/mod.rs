//! `worker cancel`: stores a cancellation, and shows the tasks that it has terminated.

mod id_list;

use super::config::Config;
use super::recording::{store_and_broadcast, unconfirmed, worker_name};
use id_list::IdList;
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};
use std::{io, thread};
use wq_base::output::{Fields, Report};
use wq_base::stdio::Blocking;
use wq_base::{Fault, Kind, counted, escape, interruptible, terms};
use wq_observer::requests::Survey;
use wq_queue::control::stream::Change;
use wq_queue::queues::Cancelled;
use wq_queue::task;

/// The tasks that the user wants to cancel.
#[derive(Clone, Debug)]
pub enum CancelTarget {
    /// Task IDs. The entry `-` stands for the lines of stdin.
    Ids(Vec<String>),
    Batch(String),
    Bodies(Vec<Vec<u8>>),
}

/// A cancellation that is ready to be stored, with the words and JSON fields that report it.
struct Cancellation {
    tasks: Cancelled,
    subject: String,
    fields: Fields,
}

impl Cancellation {
    /// Builds the cancellation of `target`. Reads the IDs on stdin if `target` asks for them, and warns of IDs that
    /// look mistaken.
    fn new(config: &Config, target: CancelTarget, report: &Report) -> Result<Self, Fault> {
        Ok(match target {
            CancelTarget::Ids(arguments) => {
                let ids = collect_ids(config, arguments)?;
                warn_of_batch_id(&ids, report);
                warn_of_embedded_id(&ids, report);

                Self {
                    subject: counted(ids.count as u64, "task ID"),
                    fields: json!({ "tasks": ids.count }),
                    tasks: Cancelled::Ids(ids.spellings),
                }
            }
            CancelTarget::Batch(batch) => Self {
                subject: format!("batch {batch}"),
                fields: json!({ "batch": batch }),
                tasks: Cancelled::Batch(batch),
            },
            CancelTarget::Bodies(bodies) => Self {
                subject: match bodies.as_slice() {
                    [body] => format!("body `{}`", task::line(body)),
                    _ => format!("{} bodies", bodies.len()),
                },
                fields: json!({ "bodies": bodies.len() }),
                tasks: Cancelled::Bodies(bodies),
            },
        })
    }
}

/// Whether `text` has the form of a batch ID.
pub fn is_batch_id(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Stores a cancellation of `target` in the broker, and reports the running tasks that workers terminated as a result.
pub(super) fn run(config: &Config, target: CancelTarget, report: &mut Report) -> Result<(), Fault> {
    let Cancellation {
        tasks,
        subject,
        fields,
    } = Cancellation::new(config, target, report)?;
    if tasks == Cancelled::Ids(Vec::new()) {
        // There is nothing to store, but a missing queue is still an error.
        config.connect(report, |connection| config.existing_queue(&connection))?;
        report.json_event("cancel", || fields);
        report.note("no IDs were given, so nothing was cancelled");
        return Ok(());
    }

    let possible_mistake = PossibleMistake::of(&tasks);
    let needs_timestamps = matches!(tasks, Cancelled::Bodies(_)) && !terms::is_job();
    let survey = store(config, tasks, report)?;

    report.json_event("cancel", || fields);
    report.flush();
    report.note(&format!(
        "recorded the cancellation of {subject} in queue `{}`; workers skip tasks that match",
        config.queue.name
    ));
    if needs_timestamps {
        report.note("--body cannot match a task that another program has sent without a timestamp");
    }

    let terminated_count = match &survey {
        Some(survey) => report_replies(survey, report),
        None => 0,
    };
    if terminated_count == 0 {
        possible_mistake.suggest_fix(config, survey.as_ref(), report);
    }
    Ok(())
}

/// Stores a cancellation of `tasks` in the broker, and waits until the workers have applied it.
pub fn cancel(config: &Config, tasks: Cancelled, report: &Report) -> Result<(), Fault> {
    let result = store(config, tasks, report).map(drop);
    result.map_err(|fault| config.blame_signal(fault))
}

/// Stores the cancellation of `tasks`. Returns the workers' replies, or `None` if they could not be asked to confirm.
fn store(config: &Config, tasks: Cancelled, report: &Report) -> Result<Option<Survey>, Fault> {
    let result = store_and_broadcast(config, &Change::Cancel(tasks), report);

    let was_interrupted = matches!(&result, Err(fault) if fault.kind == Kind::Interrupted);
    if was_interrupted {
        sleep_until_next_second();
    }
    result
}

/// What the user may have got wrong, if a cancellation terminates no task.
enum PossibleMistake {
    None,
    /// None of the IDs is a UUID, so they may be bodies.
    BodiesAsIds,
    /// These bodies may be only parts of the tasks' bodies.
    PartialBodies(Vec<Vec<u8>>),
}

impl PossibleMistake {
    fn of(tasks: &Cancelled) -> Self {
        let is_uuid = |id: &String| uuid::Uuid::try_parse(id).is_ok();
        match tasks {
            Cancelled::Ids(ids) if !ids.iter().any(is_uuid) => Self::BodiesAsIds,
            Cancelled::Bodies(bodies) => Self::PartialBodies(bodies.clone()),
            _ => Self::None,
        }
    }

    fn suggest_fix(&self, config: &Config, survey: Option<&Survey>, report: &Report) {
        match self {
            Self::None => {}
            Self::BodiesAsIds => {
                let hint = config.queue.name.hint("worker", "cancel --body TEXT");
                report.note(&format!(
                    "this cancellation matches task IDs only; to match a body, use `{hint}`"
                ));
            }
            Self::PartialBodies(bodies) => {
                if let Some(survey) = survey {
                    suggest_partial_matches(survey, bodies, report);
                }
            }
        }
    }
}

/// Sleeps until the clock's next full second. Call this after an interrupted cancellation, which may have been stored.
/// A cancellation applies to the tasks sent up to its timestamp, which is in whole seconds, so without the sleep it
/// could also cancel a task that the user sends right afterwards.
fn sleep_until_next_second() {
    let elapsed = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
    thread::sleep(Duration::from_secs(1).saturating_sub(Duration::from_nanos(elapsed.into())));
}

/// Warns about running tasks that `--body` did not cancel because one of `bodies` is only a part of
/// their body, such as a file name in a CSV row.
fn suggest_partial_matches(survey: &Survey, bodies: &[Vec<u8>], report: &Report) {
    const MAX_SUGGESTIONS: usize = 3;
    let running = survey.workers().flat_map(|worker| &worker.tasks);
    let similar = running.filter(|task| {
        let contains = |text: &Vec<u8>| memchr::memmem::find(task.body.as_bytes(), text).is_some();
        !task.cancelled && !task.id.is_empty() && bodies.iter().any(contains)
    });

    for task in similar.take(MAX_SUGGESTIONS) {
        report.warn(&format!(
            "--body matches only a whole body; `{}` is still running, and has the ID {}",
            task::line(task.body.as_bytes()),
            escape(task.id.as_bytes())
        ));
    }
}

/// Returns the IDs in `arguments`. If an argument is `-`, the IDs on stdin are included.
fn collect_ids(config: &Config, mut arguments: Vec<String>) -> Result<IdList, Fault> {
    let mut ids = IdList::default();
    if arguments.iter().any(|argument| argument == "-") {
        arguments.retain(|argument| argument != "-");
        ids = interruptible(config.interrupt(), || {
            id_list::read(io::BufReader::new(Blocking(io::stdin())))
        })?;
    }

    for id in &arguments {
        ids.add_argument(id);
    }
    Ok(ids)
}

fn warn_of_embedded_id(ids: &IdList, report: &Report) {
    if let Some(entry) = ids.embedded_id() {
        report.warn_always(&format!(
            "`{}` is taken as one ID; put each ID on a line of its own, or pass it as a separate argument",
            task::line(entry.as_bytes())
        ));
    }
}

fn warn_of_batch_id(ids: &IdList, report: &Report) {
    if let Some(batch) = ids.spellings.iter().find(|id| is_batch_id(id)) {
        report.warn(&format!(
            "`{batch}` looks like a batch ID; --batch cancels all tasks of a batch"
        ));
    }
}

/// Prints the tasks that the workers, in their replies, report as terminated. Returns the number of those tasks.
fn report_replies(survey: &Survey, report: &mut Report) -> usize {
    let mut count = 0;
    for reply in &survey.replies {
        let worker = &reply.status;
        for task in &reply.terminated {
            let line = format!(
                "terminated on {}: {} ({})",
                worker_name(worker),
                task::line(task.body.as_bytes()),
                escape(task.id.as_bytes())
            );
            let fields =
                json!({ "id": task.id, "body": task.body, "host": worker.host, "pid": worker.pid });
            report.event("terminated", || Some(line), || fields);
            count += 1;
        }
    }
    report.flush();

    let unconfirmed_consumers = unconfirmed(survey);
    if unconfirmed_consumers > 0 {
        report.warn(&format!(
            "{} did not confirm the cancellation and may still run these tasks",
            counted(unconfirmed_consumers, "consumer")
        ));
    } else if count == 0 {
        report.note("no running task was terminated");
    }
    count
}
