//! The subcommands of `worker` that show, steer and delete a queue.
//!
//! This crate runs no task, and knows a job of `worker run` only as a queue. Start reading at [`run`], which carries out
//! an [`AdminAction`] on the queue of a [`Config`] and prints its result. A job calls [`cancel()`], [`replay_letters`],
//! [`drop_letters`] and [`delete()`], which do the same work and print only diagnostics.
//!
//! - `status` and `wait` show how far the workers have got. `stats_poller` adds the counts of the
//!   [`management`] API.
//! - `steer` pauses, resumes, resizes and stops workers, and `cancel` cancels tasks. `recording` stores a pause or a
//!   cancellation, and `not_obeying` names the workers that cannot read it.
//! - `dead` shows, replays and drops dead letters.
//! - `history_view` shows the history.
//! - `purge` and `delete` remove tasks and queues.

mod cancel;
mod config;
mod dead;
mod delete;
mod history_view;
pub mod management;
mod not_obeying;
mod purge;
mod recording;
mod stats_poller;
mod status;
mod steer;
mod wait;

pub use cancel::{CancelTarget, cancel, is_batch_id};
pub use config::{Config, Consent, RETRY_FOR, Refresh};
pub use dead::{
    CauseSummary, Selection, Terminator, causes, drop_letters, note_awaiting_retry, note_causes,
    note_retry_causes, overview, replay_letters, retry_causes,
};
pub use delete::{delete, delete_if_empty};
pub use history_view::{Filter, Period, attempts, awaiting_retry};
pub use status::{ProgressDisplay, ProgressLog, columns, terminal_size};
pub use steer::Steering;
pub use wq_observer::completion::core::OnUnknown;

use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind};

/// A subcommand with its arguments.
#[derive(Clone, Debug)]
pub enum AdminAction {
    Status(Refresh),
    Wait(OnUnknown),
    Steer(Steering),
    Cancel(CancelTarget),
    SummarizeDead(Selection),
    ListDead(Selection),
    ListDeadBodies(Selection, Terminator),
    ReplayDead(Selection),
    DropDead(Selection, Consent),
    SummarizeHistory(Period),
    ListHistory(Filter),
    ListHistoryAsCsv(Filter),
    /// Print the log of the task with this ID, body or part of a body (`worker logs`).
    PrintLog(Vec<u8>),
    Purge(Consent),
    Delete(Consent),
}

impl AdminAction {
    /// Whether this action only displays information. `Wait` does not count, because scripts act when it ends.
    pub fn only_shows(&self) -> bool {
        matches!(
            self,
            Self::Status(_)
                | Self::SummarizeDead(_)
                | Self::ListDead(_)
                | Self::ListDeadBodies(..)
                | Self::SummarizeHistory(_)
                | Self::ListHistory(_)
                | Self::ListHistoryAsCsv(_)
                | Self::PrintLog(_)
        )
    }
}

/// Carries out `action`, and flushes its output. Fails if the action fails or its output cannot be written.
pub fn run(action: AdminAction, config: &Config, report: &mut Report) -> Result<ExitCode, Fault> {
    let has_own_format = matches!(
        action,
        AdminAction::ListDeadBodies(..) | AdminAction::ListHistoryAsCsv(_)
    );
    if has_own_format && report.is_json() {
        let text = "--bodies and --csv cannot be combined with --log-format json";
        return Err(Fault::new(Kind::Config, text));
    }

    let result = match action {
        AdminAction::Status(refresh) => status::run(config, refresh, report),
        AdminAction::Wait(on_unknown) => wait::run(config, on_unknown, report),
        AdminAction::Steer(steering) => steer::run(config, &steering, report),
        AdminAction::Cancel(target) => cancel::run(config, target, report),
        AdminAction::SummarizeDead(selection) => dead::summarize(config, &selection, report),
        AdminAction::ListDead(selection) => dead::list(config, &selection, report),
        AdminAction::ListDeadBodies(selection, end) => {
            dead::list_bodies(config, &selection, end, report)
        }
        AdminAction::ReplayDead(selection) => dead::replay(config, &selection, report),
        AdminAction::DropDead(selection, consent) => {
            dead::discard(config, &selection, consent, report)
        }
        AdminAction::SummarizeHistory(period) => history_view::summarize(config, &period, report),
        AdminAction::ListHistory(filter) => history_view::list(config, &filter, report),
        AdminAction::ListHistoryAsCsv(filter) => history_view::list_csv(config, &filter, report),
        AdminAction::PrintLog(text) => history_view::print_log(config, &text, report),
        AdminAction::Purge(consent) => purge::run(config, consent, report),
        AdminAction::Delete(consent) => delete::run(config, consent, report),
    };

    report.flush();
    result.map_err(|fault| config.blame_signal(fault))?;
    report.result().map(|()| ExitCode::DONE)
}
