//! The flags, such as `--status`, that do the same as administrative subcommands and are kept because
//! scripts use them. The help lists only `--cancel-batch`, because `new_task` suggests that flag.

use super::batch::batch_id;
use super::subcommands::{consent, refresh, task_id};
use clap::{ArgGroup, Args};
use wq_admin::{AdminAction, CancelSyntax, CancelTarget, Selection};

#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("administers").conflicts_with_all(["command", "sshlogin", "sshloginfile", "metrics"]))]
pub struct AdminFlags {
    /// Print the counts of the queue on one line
    #[arg(long, hide = true, group = "administers")]
    status: bool,

    /// With --status: print a line every second
    #[arg(long, hide = true, requires = "status")]
    watch: bool,

    /// With --status: also query the management API at URL
    #[arg(long, hide = true, value_name = "URL", requires = "status")]
    pub management: Option<String>,

    /// Alias of `worker cancel`
    #[arg(long, hide = true, value_name = "ID", num_args = 1.., value_parser = task_id, group = "administers")]
    cancel: Vec<String>,

    /// Cancel a batch (the tasks of one `new_task` call), using the ID that `new_task` printed; the same as `worker
    /// cancel --batch`
    #[arg(long, help_heading = "Queue", value_name = "BATCH", value_parser = batch_id, group = "administers")]
    cancel_batch: Option<String>,

    /// Alias of `worker purge`
    #[arg(long, hide = true, groups = ["administers", "discards"])]
    empty: bool,

    /// Alias of `worker dead list`
    #[arg(long, hide = true, groups = ["administers", "dead_letters"])]
    list_dead: bool,

    /// Alias of `worker dead replay`
    #[arg(long, hide = true, groups = ["administers", "dead_letters"])]
    replay_dead: bool,

    /// Alias of `worker dead drop`
    #[arg(long, hide = true, groups = ["administers", "discards", "dead_letters"])]
    drop_dead: bool,

    /// Confirm --empty or --drop-dead
    #[arg(long, hide = true, requires = "discards")]
    yes: bool,

    /// Only the dead letters of the task with this ID
    #[arg(long, hide = true, value_name = "ID", requires = "dead_letters")]
    id: Option<String>,
}

impl AdminFlags {
    pub fn action(&self) -> Option<AdminAction> {
        let selection = Selection {
            batches: Vec::new(),
            ids: self.id.iter().cloned().collect(),
            ..Selection::default()
        };

        Some(if self.status {
            AdminAction::StatusLine(refresh(self.watch))
        } else if self.empty {
            AdminAction::Purge(consent(self.yes))
        } else if self.list_dead {
            AdminAction::ListDead(selection)
        } else if self.replay_dead {
            AdminAction::ReplayDead(selection)
        } else if self.drop_dead {
            AdminAction::DropDead(selection, consent(self.yes))
        } else if self.cancel.is_empty() {
            // `--cancel-batch` is the last of the flags. Without it, no action was asked for.
            let batch = self.cancel_batch.clone()?;
            AdminAction::Cancel(CancelTarget::Batch(batch), CancelSyntax::Flag)
        } else {
            AdminAction::Cancel(CancelTarget::Ids(self.cancel.clone()), CancelSyntax::Flag)
        })
    }
}
