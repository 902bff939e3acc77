//! Checks for likely mistakes, before the worker consumes its first task.

use super::EventLoop;
use crate::config::{Config, forgotten_command};
use crate::core::{Ack, DISTANT, Input, OnFailure};
use crate::publishing::missing;
use wq_amqp::Connection;
use wq_base::{Fault, Kind};
use wq_observer::completion::check_may_watch;
use wq_queue::queues::{
    Auxiliary, Bounds, DEFAULT_QUEUE, Declare, Destination, KnownQueue, inspect, inspect_briefly,
    version_warning,
};

/// A queue with more tasks than this probably holds a real job rather than the tutorial's examples.
const MAX_TUTORIAL_TASKS: u32 = 100;

impl EventLoop<'_> {
    pub(super) fn preflight(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        let Config {
            queue,
            core,
            may_lack_command,
            ..
        } = self.config;

        if let Some(warning) = version_warning(connection.version(), &queue.name) {
            self.reporter.warn_always(&warning);
        }
        if core.exit.until_done.is_some() {
            check_may_watch(connection, &queue.name)?;
            self.look_for_delay_queues(connection);
        }
        if *may_lack_command {
            self.refuse_forgotten_command(connection)?;
        }
        if queue.declare == Declare::No && !core.is_simulated {
            self.warn_about_missing_queues(connection)?;
        }
        Ok(())
    }

    /// Tells the user what may be unexpected about the declared queue.
    pub(super) fn describe_queue(&mut self, known: &KnownQueue) {
        let Config { queue, core, .. } = self.config;
        let name = &queue.name;

        if known.was_created && !core.is_simulated {
            self.reporter
                .note(&format!("created queue `{name}`, which did not exist"));
        }
        if let Some(text) = known.loss_warning(queue) {
            self.reporter.warn(&text);
        }
        // The tasks of the tutorial's queue are replaced by copies in time.
        let is_tutorial = queue.name.as_str() == DEFAULT_QUEUE;
        if core.ack == Ack::Never && known.may_limit_deliveries() && !is_tutorial {
            self.reporter.warn_always(
                "--ack never: a quorum queue discards a task that is requeued more often than its delivery limit \
                 allows, which is 20 times by default since RabbitMQ 4.0",
            );
        }

        let delays_retries = !core.is_simulated && !core.policy.retry_delays().is_empty();
        if delays_retries && known.refuses_when_full() {
            self.reporter.warn(&format!(
                "queue `{name}` refuses tasks while it is full; a retry that is due then arrives minutes later, and \
                 the job may seem finished meanwhile; {}", Bounds::of(known).advice()
            ));
        }
    }

    /// Tells the worker's state machine if the job has delay queues (which hold retries and delayed tasks). If so,
    /// `--until-done` must begin checking for the job's end right at startup. A worker with a long round trip to the
    /// broker always begins at startup, so this function does nothing there.
    fn look_for_delay_queues(&mut self, connection: &mut Connection) {
        if connection.round_trip() >= DISTANT {
            return;
        }

        let index = Auxiliary::DelayIndex.name(&self.config.queue.name);
        // The connection's cached idle channel is closed before another is opened, because the broker may allow only
        // one channel.
        connection.spare = None;
        if matches!(inspect_briefly(connection, &index), Ok(Some(_))) {
            self.input(Input::HasDelayQueues);
        }
    }

    /// Fails if a worker without a command is about to empty a long queue by simulating work.
    fn refuse_forgotten_command(&self, connection: &mut Connection) -> Result<(), Fault> {
        let queue = &self.config.queue.name;
        let channel = connection.channel()?;
        let waiting = match channel.count(queue.as_str()) {
            Ok(found) => found.ready,
            // The queue is missing, or the account may not inspect it.
            Err(fault) if matches!(fault.kind, Kind::Refused | Kind::Queue) => return Ok(()),
            Err(fault) => return Err(fault),
        };
        connection.spare = Some(channel);

        if waiting <= MAX_TUTORIAL_TASKS {
            return Ok(());
        }
        Err(forgotten_command(&format!(
            "the {waiting} tasks in queue `{queue}`"
        )))
    }

    /// With `--no-declare`, warns if a queue for failed tasks is missing. This is not an error,
    /// since no task may ever fail.
    fn warn_about_missing_queues(&self, connection: &mut Connection) -> Result<(), Fault> {
        let Config { queue, core, .. } = self.config;
        let policy = &core.policy;
        let may_dead_letter = matches!(policy.on_failure, OnFailure::Retry | OnFailure::DeadLetter)
            || core.max_redeliveries > 0
            || !policy.fatal_exit.is_empty();

        let delays = policy.retry_delays().into_iter();
        let mut destinations: Vec<_> = delays.map(Destination::Delay).collect();
        if may_dead_letter {
            destinations.push(Destination::Dead(core.dead_letters.clone()));
        }

        for destination in destinations {
            let name = destination.queue(&queue.name);
            if inspect(connection, &name)?.is_none() {
                self.reporter.warn(&missing(&name).to_string());
                break;
            }
        }
        Ok(())
    }
}
