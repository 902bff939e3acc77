//! The subcommands of `worker`.

use super::batch::batch_id;
use super::history_options::{HistoryCommand, PeriodArgs};
use clap::{Args, Subcommand, ValueHint};
use std::ffi::OsString;
use std::num::NonZeroU16;
use wq_admin::{AdminAction, CancelTarget, Consent, Refresh, Selection, Steering, Terminator};
use wq_base::positive;
use wq_observer::completion::core::OnUnknown;
use wq_observer::requests::Target;
use wq_queue::task::ShortString;

#[derive(Clone, Debug, Subcommand)]
pub enum AdminCommand {
    /// Show progress, the latest errors, workers and running tasks
    ///
    /// A number that is unknown is shown as `?`, and a lower bound as `5+`.
    Status {
        /// Refresh every second, with a progress bar, until Ctrl+C
        #[arg(short, long)]
        watch: bool,

        #[command(flatten)]
        api: ManagementArgs,
    },

    /// Wait until no task is waiting, running or delayed
    ///
    /// Exits with 0, or with 1 if there are dead letters (tasks that have failed for good).
    ///
    /// `wait` asks each consumer of the queue, normally a worker, how many tasks it holds. A consumer that does not
    /// reply may still hold tasks, so `wait` continues until that consumer replies or disconnects.
    Wait {
        /// Ignore tasks that cannot be counted, because a consumer does not reply or a queue cannot be read
        #[arg(long)]
        ignore_unknown: bool,

        #[command(flatten)]
        api: ManagementArgs,
    },

    /// Let running tasks finish, and start no others
    ///
    /// Tasks can still be sent. The pause also holds for workers that start later, and across a
    /// restart of the broker, until `worker resume`.
    Pause,

    /// Start tasks again after a pause
    Resume,

    /// Change the number of slots of running workers
    ///
    /// A slot runs one task at a time. If you lower the number, running tasks still finish. Workers that start
    /// later use their own --concurrency.
    Concurrency {
        /// Number of tasks that each worker runs at once
        #[arg(value_name = "N", value_parser = positive::<NonZeroU16>)]
        slots: NonZeroU16,

        #[command(flatten)]
        target: TargetArgs,
    },

    /// Make workers finish their running tasks and exit
    Stop(TargetArgs),

    /// Cancel tasks by ID, batch or body
    ///
    /// A batch is the tasks that one `new_task` call has sent. A task's body is the data that was sent, such as a
    /// file name.
    ///
    /// Workers terminate matching tasks that are running, and skip matching tasks that are waiting or delayed.
    /// Tasks that are sent afterwards are not affected.
    Cancel(CancelArgs),

    /// Group failed tasks (dead letters) by cause; list, replay or drop them
    ///
    /// A dead letter is a task that has failed for good, and that the broker keeps together with the reason. If the
    /// workers use --dead-letter-queue, give the same option here.
    #[command(
        subcommand_value_name = "SUBCOMMAND",
        subcommand_help_heading = "Subcommands"
    )]
    Dead {
        #[command(subcommand)]
        command: Option<DeadCommand>,

        #[command(flatten)]
        selection: SelectionArgs,
    },

    /// Summarize the recorded tasks of a queue, or list their attempts
    ///
    /// Tasks are recorded with --history, and always by `worker run`.
    ///
    /// Shows how many tasks were sent and how they ended, how long they took, and how many ran on each host. A task
    /// is counted as `unaccounted for` if it has left the queue without a recorded outcome. This command does not
    /// change the history.
    #[command(
        subcommand_value_name = "SUBCOMMAND",
        subcommand_help_heading = "Subcommands"
    )]
    History {
        #[command(subcommand)]
        command: Option<HistoryCommand>,

        #[command(flatten)]
        period: PeriodArgs,
    },

    /// Print the log file of a task's last attempt
    ///
    /// The workers must have run with --history, as those of `worker run` always do. If they ran without --log-dir,
    /// there is no log file, and only the end of the attempt's stderr is printed. If several tasks match TEXT,
    /// those tasks are listed instead. If the file cannot be read on this machine, its host and path are printed.
    Logs {
        /// The task's ID, its body, or a part of its body
        #[arg(value_name = "TEXT")]
        text: OsString,
    },

    /// Discard the waiting tasks
    ///
    /// Running, prefetched and delayed tasks are not affected.
    Purge(ConsentArgs),

    /// Delete the queue and everything that belongs to it
    ///
    /// That includes delayed tasks, dead letters, the results of `new_task --results`, the history, and any
    /// cancellations or pause. Nothing is deleted while workers are connected. Stop the senders first: tasks that
    /// arrive at the moment of the deletion are deleted without being counted.
    Delete(ConsentArgs),
}

#[derive(Args, Clone, Debug)]
pub struct ManagementArgs {
    /// Also count unacknowledged and delayed tasks with RabbitMQ's management API
    ///
    /// URL has the form `http://HOST:15672`. If URL has no USER:PASSWORD@, the credentials of --url are used. The
    /// RabbitMQ user needs the tag `management`. The API's counts lag by a few seconds.
    #[arg(long, value_name = "URL", value_hint = ValueHint::Url)]
    management: Option<String>,
}

#[derive(Clone, Debug, Subcommand)]
pub enum DeadCommand {
    /// List each dead letter with its cause
    ///
    /// On a terminal, each dead letter is shown with the last lines of its stderr. If only one dead letter is
    /// listed, all of its stored stderr is shown.
    List {
        /// Print only the tasks' bodies (the data that was sent), one per line, as `new_task --file` reads them
        #[arg(long)]
        bodies: bool,

        /// With --bodies: end each body with NUL, so that a body may contain newlines
        #[arg(short = '0', long, requires = "bodies")]
        null: bool,
    },
    /// Send dead letters to the work queue again
    Replay,
    /// Discard dead letters
    Drop(ConsentArgs),
}

#[derive(Args, Clone, Debug)]
pub struct TargetArgs {
    /// Only the workers on HOST, or only the worker with this PID; may be repeated
    #[arg(long = "worker", value_name = "HOST[:PID]")]
    workers: Vec<Target>,
}

#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = false)]
pub struct CancelArgs {
    /// IDs of tasks; `-` reads IDs from stdin, one per line
    #[arg(value_name = "ID", value_parser = task_id)]
    ids: Vec<String>,

    /// Cancel a batch, using the ID that `new_task` printed
    #[arg(long, value_name = "BATCH", value_parser = batch_id)]
    batch: Option<String>,

    /// Cancel the tasks whose body is exactly TEXT; may be repeated
    #[arg(long = "body", value_name = "TEXT")]
    bodies: Vec<OsString>,
}

#[derive(Args, Clone, Debug)]
pub struct SelectionArgs {
    /// Only tasks that last failed on HOST; may be repeated
    #[arg(long = "host", value_name = "HOST", global = true)]
    hosts: Vec<String>,

    /// Only tasks that failed with these exit codes, separated by commas
    #[arg(
        long = "exit-code",
        value_name = "CODE",
        value_delimiter = ',',
        global = true
    )]
    exit_codes: Vec<u8>,

    /// Only the task with this ID; may be repeated
    #[arg(long = "id", value_name = "ID", global = true)]
    ids: Vec<String>,
}

#[derive(Args, Clone, Debug)]
pub struct ConsentArgs {
    /// Confirm; without this option, only show what would be removed
    #[arg(long)]
    yes: bool,
}

impl AdminCommand {
    /// Returns the value of `--management`, if this subcommand was given that option.
    pub fn management(&self) -> Option<String> {
        match self {
            Self::Status { api, .. } | Self::Wait { api, .. } => api.management.clone(),
            _ => None,
        }
    }

    /// Converts the parsed subcommand to the action that it asks for.
    pub fn into_action(self) -> AdminAction {
        match self {
            Self::Status { watch, .. } => AdminAction::Status(refresh(watch)),
            Self::Wait { ignore_unknown, .. } if ignore_unknown => {
                AdminAction::Wait(OnUnknown::Ignore)
            }
            Self::Wait { .. } => AdminAction::Wait(OnUnknown::KeepWaiting),
            Self::Pause => AdminAction::Steer(Steering::Pause),
            Self::Resume => AdminAction::Steer(Steering::Resume),
            Self::Concurrency { slots, target } => AdminAction::Steer(Steering::Concurrency {
                slots,
                workers: target.workers,
            }),
            Self::Stop(TargetArgs { workers }) => AdminAction::Steer(Steering::Stop { workers }),
            Self::Cancel(args) => AdminAction::Cancel(args.into_target()),
            Self::Dead { command, selection } => dead_action(command, selection),
            Self::History { command, period } => match command {
                None => AdminAction::SummarizeHistory(period.into()),
                Some(command) => command.into_action(period.into()),
            },
            Self::Logs { text } => AdminAction::PrintLog(text.into_encoded_bytes()),
            Self::Purge(args) => AdminAction::Purge(consent(args.yes)),
            Self::Delete(args) => AdminAction::Delete(consent(args.yes)),
        }
    }
}

/// Returns the action of `worker dead`, which is a summary if no `command` is given.
fn dead_action(command: Option<DeadCommand>, selection: SelectionArgs) -> AdminAction {
    let selection = Selection {
        batches: Vec::new(),
        ids: selection.ids,
        hosts: selection.hosts,
        exit_codes: selection.exit_codes,
    };

    match command {
        None => AdminAction::SummarizeDead(selection),
        Some(DeadCommand::List { bodies: false, .. }) => AdminAction::ListDead(selection),
        Some(DeadCommand::List { bodies: true, null }) => {
            let terminator = if null {
                Terminator::Nul
            } else {
                Terminator::Newline
            };
            AdminAction::ListDeadBodies(selection, terminator)
        }
        Some(DeadCommand::Replay) => AdminAction::ReplayDead(selection),
        Some(DeadCommand::Drop(args)) => AdminAction::DropDead(selection, consent(args.yes)),
    }
}

impl CancelArgs {
    fn into_target(self) -> CancelTarget {
        match self.batch {
            Some(batch) => CancelTarget::Batch(batch),
            None if self.bodies.is_empty() => CancelTarget::Ids(self.ids),
            None => CancelTarget::Bodies(
                self.bodies
                    .into_iter()
                    .map(OsString::into_encoded_bytes)
                    .collect(),
            ),
        }
    }
}

fn consent(yes: bool) -> Consent {
    if yes {
        Consent::Given
    } else {
        Consent::Missing
    }
}

fn refresh(watch: bool) -> Refresh {
    if watch { Refresh::Watch } else { Refresh::Once }
}

fn task_id(text: &str) -> Result<String, String> {
    text.parse().map(|ShortString(id)| id)
}
