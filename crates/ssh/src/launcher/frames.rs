//! Turns the messages (frames) that arrive from a host into output and into events for the supervisor.

use super::{Connection, Launcher};
use crate::host_setup::HostSetup;
use crate::keeper::Keeper;
use crate::merged_output::{Stream, Transcript};
use crate::protocol::{Frame, Packet, Predecessor, Refusal};
use crate::supervisor::{Event, Exit, Failure, Reason};
use signal_hook::consts::SIGTERM;
use std::sync::Arc;
use wq_base::ExitCode;
use wq_slots::sink::HostFate;

impl Launcher<'_> {
    /// Handles a message from host `index`, and returns the event for the supervisor. Returns `None` if the host has no
    /// session.
    pub(super) fn on_frame(&mut self, index: usize, frame: Frame) -> Option<Event> {
        let event = self.dispatch_frame(index, frame)?;

        if let Event::Exited(exit, reason) = &event
            && !exit.is_normal(*reason)
        {
            self.fates[index] = HostFate::Lost;
        }

        // No output precedes the start, so a worker that has just started has no reports yet.
        if !matches!(event, Event::Started) {
            self.apply_worker_reports(index);
        }
        Some(event)
    }

    /// Passes the content of `frame` to the tunnel, the output or the host's records, and returns the event that the
    /// frame stands for. Returns `None` if host `index` has no session.
    fn dispatch_frame(&mut self, index: usize, frame: Frame) -> Option<Event> {
        let connection = self.connections[index].as_mut()?;
        let host = self.hosts[index].label();
        let transcript = &mut connection.transcript;

        // `Event::Ping` tells the supervisor only that the host is alive.
        let event = match frame {
            Frame::Ping | Frame::Files(_) => Event::Ping,
            Frame::Heartbeat { outage, .. } => outage.map_or(Event::Ping, Event::Suspended),
            Frame::PredecessorGone => {
                let pid = self.workers[index].as_ref().map(|worker| worker.pid);
                self.abandoned.release((index, pid));
                Event::PredecessorGone
            }
            Frame::Tunnel(Packet::Open(id, node)) => {
                open_broker_connection(connection, &self.job, self.keeper.clone(), id, node);
                Event::Ping
            }
            Frame::Tunnel(packet) => {
                connection.tunnel.receive(packet);
                Event::Ping
            }
            Frame::TunnelRefused(refusal) => {
                let warning = refusal_warning(host, refusal);
                self.output.report().warn_always(&warning);
                Event::Ping
            }
            Frame::Started { pid, machine } => {
                self.on_worker_started(index, pid, machine);
                Event::Started
            }
            Frame::Stdout(chunk) => {
                self.output
                    .receive(host, transcript, Stream::Stdout, &chunk);
                Event::Output
            }
            Frame::Stderr(chunk) => {
                self.output
                    .receive(host, transcript, Stream::Stderr, &chunk);
                Event::Output
            }
            Frame::Exited(code) => {
                let error = self.output.finish(transcript);
                exit_event(ExitCode(code), error, transcript)
            }
            Frame::Abandoned => {
                self.output.finish(transcript);
                let text = "it stopped its worker, as it heard nothing from this machine";
                Event::Terminated(Failure::transient(text.to_owned()))
            }
            Frame::Killed(signal) => killed_event(signal, transcript.error.take()),
            Frame::NoRoom(reason) => Event::Failed(Failure::transient(reason)),
            Frame::Refused(reason) => Event::Failed(Failure::permanent(reason)),
        };
        Some(event)
    }

    /// Records that the worker on host `index` runs as process `pid` on the machine that calls itself `machine`.
    fn on_worker_started(&mut self, index: usize, pid: u32, machine: String) {
        let host = self.hosts[index].label();
        self.output
            .detail(host, &format!("its worker runs as process {pid}"));
        self.warn_if_same_machine(index, machine.clone());

        self.fates[index] = match self.fates[index] {
            HostFate::LeftOut | HostFate::Worked => HostFate::Worked,
            HostFate::Lost | HostFate::Returned => HostFate::Returned,
        };
        self.workers[index] = Some(Predecessor { pid, machine });
    }

    /// Applies what the worker on host `index` has reported in its output: a new number of slots, failed tasks, and
    /// consumers that do not reply.
    fn apply_worker_reports(&mut self, index: usize) {
        let Some(connection) = &mut self.connections[index] else {
            return;
        };
        let transcript = &mut connection.transcript;

        if let Some(slots) = transcript.slots.take() {
            self.changed_slots[index] = Some(slots);
        }
        if transcript.has_given_up {
            self.supervisor.on_given_up();
        }
        if transcript.has_dead_letter {
            self.supervisor.on_dead_letter();
        }
        for _ in 0..std::mem::take(&mut transcript.failures) {
            self.supervisor.on_task_failed();
        }
        for text in std::mem::take(&mut transcript.silent_consumers) {
            self.supervisor.on_silent_consumer(index, text);
        }
    }

    /// Warns if two host names in `-S` lead to the same machine, whose tasks would then share slot numbers.
    fn warn_if_same_machine(&mut self, index: usize, machine: String) {
        let first = *self.machines.entry(machine).or_insert(index);
        if first != index && self.job.has_option("process-slot-var") {
            let [first, second] = [first, index].map(|index| self.hosts[index].label());
            self.output.report().warn_always(&format!(
                "{first} and {second} seem to be one machine, so their tasks share slot numbers; use one name for both"
            ));
        }
    }
}

/// Connects to the broker's `node` in the background, and relays the socket as `id` in the tunnel of `connection`.
fn open_broker_connection(
    connection: &mut Connection,
    job: &HostSetup,
    keeper: Option<Arc<Keeper>>,
    id: u32,
    node: usize,
) {
    let dial = job.dialer(node);
    let ssh_pid = connection.session.pid();

    connection.tunnel.open(id, move || {
        let socket = dial()?;
        // The keeper process gets a copy of the socket, so that the broker does not requeue the host's tasks early if
        // this process dies.
        if let (Some(keeper), Some(ssh_pid)) = (keeper, ssh_pid) {
            keeper.share(&socket, ssh_pid);
        }
        Ok(socket)
    });
}

fn refusal_warning(host: &str, refusal: Refusal) -> String {
    let user = match refusal {
        Refusal::OtherUser(id) => format!("user {id}"),
        Refusal::UnknownUser => "an unknown user".to_owned(),
    };
    format!(
        "{host}: refused a connection from {user}, because the tunnel to the broker admits only you and root; if that \
         was a command of yours, run it as yourself, or give the broker an address that the hosts can reach"
    )
}

/// Returns the `Event` for a remote worker that `signal` has killed. `error` is the worker's own error message, if any.
fn killed_event(signal: u8, error: Option<String>) -> Event {
    let text = error.unwrap_or_else(|| format!("signal {signal} ended its worker"));

    // A worker installs its TERM handler before it connects, so if TERM has killed it, it had not taken a task yet.
    match signal.into() {
        SIGTERM => Event::NotStarted(Failure::transient(text)),
        _ => Event::Terminated(Failure::transient(text)),
    }
}

/// Converts a remote worker's exit code and error message into an `Event`. A worker that did not find the program to
/// run counts as never started, and one with a full disk as lost.
fn exit_event(code: ExitCode, error: Option<String>, transcript: &Transcript) -> Event {
    match error {
        Some(error) if transcript.lacks_program => Event::NotStarted(Failure::permanent(error)),
        Some(error) if transcript.lacks_room => Event::Terminated(Failure::transient(error)),
        error => Event::Exited(
            Exit { code, error },
            transcript.reason.unwrap_or(Reason::Failed),
        ),
    }
}
