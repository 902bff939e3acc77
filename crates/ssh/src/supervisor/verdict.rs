//! The exit code of a job that is over.

use super::{Exit, GivenUp, Supervisor};
use wq_base::ExitCode;

const UNAVAILABLE: ExitCode = ExitCode(69);

impl Supervisor {
    pub(super) fn verdict(&self) -> Exit {
        let exit = self.verdict_on_hosts();
        if exit.code != ExitCode::DONE {
            return exit;
        }

        let was_stopped = self.was_signalled() || self.was_asked_to_stop;
        let has_ended_by_itself = self.finished_at.is_some() || !was_stopped;
        if self.settings.counts_dead_letters && self.has_dead_letter && has_ended_by_itself {
            return error(ExitCode::FAILURE, "some tasks failed permanently");
        }
        if !self.settings.counts_failures {
            return exit;
        }

        match self.given_up {
            GivenUp::No => exit,
            GivenUp::Unknown => error(
                ExitCode::NOT_ACCEPTED,
                "tasks may have failed on a lost host, which could not report them (--fail)",
            ),
            GivenUp::Yes => error(ExitCode::FAILURE, "some tasks failed permanently (--fail)"),
        }
    }

    /// Whether the job is over without any worker having run, although nobody has stopped it.
    pub(crate) fn has_found_no_host(&self) -> bool {
        let has_trouble = self.hosts.iter().any(|host| host.trouble.is_some());
        !has_trouble && self.result.is_none() && !self.was_signalled()
    }

    fn verdict_on_hosts(&self) -> Exit {
        let troubles = self.hosts.iter().filter_map(|host| host.trouble);
        let latest = troubles.max_by_key(|trouble| trouble.requeued_at);
        let trouble = latest.filter(|_| self.finished_at.is_none());
        let is_stopped = self.result.is_some() || self.was_signalled();

        match (trouble.map(|trouble| trouble.code), &self.result) {
            (Some(Some(code)), _) => error(code, "no worker is left"),
            (Some(None), _) if is_stopped => error(
                ExitCode::NOT_ACCEPTED,
                "the tasks of a lost host may still be in the queue",
            ),
            (Some(None), _) => error(UNAVAILABLE, "no host came back within --retry-for"),
            (None, Some(result)) => result.clone(),
            (None, None) if !is_stopped => error(UNAVAILABLE, "no host could be started"),
            (None, None) if self.settings.until_done || self.settings.exit_when_empty => {
                error(ExitCode::NOT_ACCEPTED, "stopped before a host was started")
            }
            (None, None) => Exit {
                code: ExitCode::DONE,
                error: None,
            },
        }
    }
}

fn error(code: ExitCode, text: &str) -> Exit {
    let error = Some(text.to_owned());
    Exit { code, error }
}
