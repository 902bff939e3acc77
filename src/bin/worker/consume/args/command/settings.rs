//! Turns the command's options into the plain settings of the slots.

use super::CommandArgs;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use work_queue::cli::Common;
use wq_base::{Fault, Kind};
use wq_files::output_file::OutputSettings;
use wq_files::transfer::{Client, OutputUse, TransferSettings};
use wq_slots::{CommandConfig, EnvironmentConfig, Mode, Shell, TimeLimits, find_program};
use wq_template::{Arguments, CommandDisplay, OutputTemplate};

impl CommandArgs {
    /// Builds the settings of the command. Returns `None` if the user gave no command.
    pub fn config(&self, common: &Common) -> Result<Option<CommandConfig>, Fault> {
        let Some(program) = self.command.first() else {
            return Ok(None);
        };

        let line = self.line().map_err(usage_fault)?;
        let url = if self.pass_url {
            Some(common.url_with_password()?)
        } else {
            None
        };

        Ok(Some(CommandConfig {
            program: program.clone(),
            arguments: self.arguments(),
            line,
            is_for_run: false,
            has_summary: false,
            output: self.output_settings(),
            transfer: self.transfer_settings().map(Client::open).transpose()?,
            mode: match self.protocol() {
                Some(protocol) => Mode::Persistent(protocol),
                None => Mode::OneShot {
                    syntax: self.syntax(),
                    force_stdin: self.stdin,
                    takes_groups: self.takes_groups(),
                },
            },
            allows_body_as_code: self.body_as_code,
            ok_exit: self.ok_exit.clone(),
            limits: TimeLimits {
                timeout: self.timeout,
                kill_after: self.kill_after,
            },
            environment: EnvironmentConfig {
                queue: common.work_queue().name.as_str().to_owned(),
                url,
                slot_variable: self.process_slot_var.clone(),
                secret_files: secret_files(common),
            },
        }))
    }

    /// Returns the settings of `--output`, if that option is given.
    pub fn output_settings(&self) -> Option<OutputSettings> {
        let mut settings = OutputSettings::new(self.output()?, &self.command);
        settings.is_forced = self.force;
        settings.on_change = self.changed;
        settings.extra_files = self.extra_files;
        settings.works_on_copies = self.transfer;
        settings.companions = self.companions();
        Some(settings)
    }

    /// Returns the settings of `--transfer`, if that option is given.
    pub fn transfer_settings(&self) -> Option<TransferSettings> {
        if !self.transfer {
            return None;
        }

        let program = if self.shell {
            TransferSettings::program_of_line(&self.command.join(" ".as_ref()))
        } else {
            TransferSettings::program_of_command(&self.command)
        };
        Some(TransferSettings {
            syntax: self.input_syntax(),
            output: self.output_settings(),
            extra_files: self.extra_files,
            program,
            base_files: self.basefile.clone(),
            companions: self.companions(),
            command: self.command.clone(),
            output_use: match self.output() {
                Some(template) => OutputUse::of(&self.command, &template),
                None => OutputUse::Placeholder,
            },
        })
    }

    fn companions(&self) -> Vec<OutputTemplate> {
        let parse =
            |text: &OsString| OutputTemplate::new(text.as_encoded_bytes(), self.input_syntax());
        self.transferfile.iter().map(parse).collect()
    }

    /// Returns how long a persistent command (`--lines`, `--json-lines`) may take to exit after its last task. Returns
    /// zero for any other command.
    pub fn closing_time(&self) -> Duration {
        self.protocol().map_or(Duration::ZERO, |_| self.kill_after)
    }

    /// Fails if the command cannot run on this machine.
    pub(in crate::consume::args) fn check_program(&self) -> Result<(), Fault> {
        match (self.line().map_err(usage_fault)?, self.command.first()) {
            (Some(line), _) => Shell::for_line(&line, None).map(drop),
            (None, Some(program)) => find_program(program).map(drop),
            (None, None) => Ok(()),
        }
    }

    /// Whether the command gets its task in an argument.
    pub fn has_input_as_argument(&self) -> bool {
        self.display().is_ok_and(|line| line.contains_body())
    }

    /// Builds the formatter that prints a task's command.
    pub fn display(&self) -> Result<CommandDisplay, Fault> {
        let line = self.line().map_err(usage_fault)?;
        let syntax = self.syntax();

        Ok(CommandDisplay {
            program: self.command.first().filter(|_| line.is_none()).cloned(),
            arguments: match line {
                Some(line) => Arguments::of_line(line, &syntax),
                None => Arguments::parse(&self.arguments(), &syntax),
            },
            takes_groups: self.takes_groups(),
        })
    }
}

fn usage_fault(text: String) -> Fault {
    Fault::new(Kind::Config, text)
}

/// Returns the files that may hold the broker's password or the client's private key. The file of `--cacert` is
/// left out, because a CA certificate is public.
fn secret_files(common: &Common) -> Vec<PathBuf> {
    common
        .files()
        .into_iter()
        .filter(|(option, _)| *option != "--cacert")
        .filter_map(|(_, path)| path.clone())
        .collect()
}
