//! Builds the worker's components and runs its event loop.

use super::args::WorkerArgs;
use super::core::{self, Ack, Input, Moment};
use super::slots::{Slots, TaskCommand};
use super::{connection, host, monitoring, publishing, reporter, session};
use crate::base::ExitCode;
use crate::output::Report;

pub fn run(
    args: &WorkerArgs,
    command: Option<TaskCommand>,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let mut setup = super::setup::Setup::new(args, report)?;
    setup.core.reads_lines = command.as_ref().is_some_and(TaskCommand::is_persistent);
    setup.core.ending.kill_after = command.as_ref().map(TaskCommand::kill_after);
    let setup = &setup;
    match args.work.ack {
        Ack::After => {}
        Ack::Auto => report.warn(
            "--ack auto: the broker forgets a task as it sends it; when this worker is killed, \
             its tasks are lost",
        ),
        Ack::Never => report.warn(
            "--ack never: no task is acknowledged; all of them return when this worker ends, \
             and the broker's memory grows until then",
        ),
    }
    let (core, monitoring) = (&setup.core, monitoring::Monitoring::begin(setup, report)?);
    let slots = command.map(|command| {
        let for_clients = args
            .work
            .metrics
            .as_ref()
            .map_or(0, |_| crate::http::OPEN_FILES);
        Slots::open(
            core.slots,
            command,
            core.replies.clone(),
            for_clients,
            report,
            setup.outbox.clone(),
        )
    });
    let mut session = session::Session {
        setup,
        core: core::Worker::new(core.clone(), Moment::now()),
        slots: slots.transpose()?,
        pretended: std::collections::BTreeSet::new(),
        reporter: reporter::Reporter::new(setup, report),
        publishing: publishing::Publishing::new(
            setup.queue.clone(),
            &setup.connector,
            setup.outbox.clone(),
        ),
        broker_info: connection::BrokerInfo::default(),
        monitoring,
        paused: None,
    };
    if let Some(why) = host::watch(args.work.host.clone(), setup.outbox.clone())? {
        session.happened(Input::Pause(why));
    }
    Ok(session.run()?)
}
