//! Decides, without I/O, on which host an input that has not started should run.
//!
//! The broker has already chosen a host, knowing nothing of sizes. This module corrects that choice by having the input
//! requeued: `capacity` if the input does not fit there, and `pace` if another host would start it clearly sooner.

mod capacity;
mod pace;

#[cfg(test)]
mod tests;

pub(super) use capacity::Admission;

use crate::transfer::link::Speed;
use crate::transfer::messages::HostStatus;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// For how long a host that is still connecting, or has been lost, counts as a place for a large input.
const ABSENCE: Duration = Duration::from_secs(60);

/// Identifies one ssh session.
pub(super) type SessionId = u64;

/// Identifies one request for an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ticket {
    session: SessionId,
    number: u64,
}

/// Which hosts may take the job's inputs, apart from the connected ones.
#[derive(Clone, Copy)]
pub enum OtherHosts {
    /// This call has this many hosts in all.
    Listed(usize),
    /// This call only adds hosts to a job.
    Unknown,
}

pub(super) struct Dispatch {
    hosts: BTreeMap<SessionId, Host>,
    other_hosts: OtherHosts,
    /// The names of the hosts that have reported their room, or have refused.
    answered: HashSet<String>,
    started_at: Instant,
    last_number: u64,
    base_size: u64,
    /// The most room that each lost host has had, and when it was lost.
    lost: Vec<(u64, Instant)>,
    /// The number of returned outputs, and their bytes.
    outputs: (u64, u64),
    /// For some positions, the room that a command has shown to need.
    needs: HashMap<u64, u64>,
    /// When each position was last requeued for lack of room.
    turned_away: HashMap<u64, Instant>,
}

struct Host {
    /// The latest status, and when it arrived. `None` until the host's worker has been heard of.
    status: Option<(HostStatus, Instant)>,
    speed: Speed,
    /// The most room that the host has had, unless it has had less for long.
    best_room: u64,
    /// Since when the host has had less room than that, without any input's files.
    short_since: Option<Instant>,
    /// Since when the host has wanted inputs without getting any.
    wanting_since: Option<Instant>,
    /// How many bytes of the base files have left for this host.
    base_sent: Arc<AtomicU64>,
    /// The inputs that the host has asked for, in that order.
    inputs: Vec<Input>,
    expected: Vec<Handover>,
}

/// An input that another host has been asked to give up for this one.
struct Handover {
    giver: SessionId,
    position: u64,
    size: u64,
    /// When the input is no longer expected.
    until: Instant,
}

struct Input {
    number: u64,
    position: u64,
    size: u64,
    sent: Arc<AtomicU64>,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    New,
    AwaitsRoom,
    /// The input's files may take room on the host.
    Admitted,
    /// Like `Admitted`, but the host has been asked to requeue the input.
    GivenUp,
}

impl Dispatch {
    pub(super) fn new(other_hosts: OtherHosts, base_size: u64, now: Instant) -> Self {
        Self {
            hosts: BTreeMap::new(),
            other_hosts,
            answered: HashSet::new(),
            started_at: now,
            last_number: 0,
            base_size,
            lost: Vec::new(),
            outputs: (0, 0),
            needs: HashMap::new(),
            turned_away: HashMap::new(),
        }
    }

    /// Adds a session, and returns it with the counter for the base files that are sent to it.
    pub(super) fn connect(&mut self) -> (SessionId, Arc<AtomicU64>) {
        self.last_number += 1;
        let base_sent = Arc::<AtomicU64>::default();

        let host = Host {
            status: None,
            speed: Speed::default(),
            best_room: 0,
            short_since: None,
            wanting_since: None,
            base_sent: Arc::clone(&base_sent),
            inputs: Vec::new(),
            expected: Vec::new(),
        };
        self.hosts.insert(self.last_number, host);
        (self.last_number, base_sent)
    }

    pub(super) fn disconnect(&mut self, session: SessionId, now: Instant) {
        self.lost.retain(|(_, at)| now < *at + ABSENCE);
        if let Some(host) = self
            .hosts
            .remove(&session)
            .filter(|host| host.status.is_some())
        {
            self.lost.push((host.best_room, now));
        }
    }

    pub(super) fn on_answer(&mut self, host: &str) {
        self.answered.insert(host.to_owned());
    }

    pub(super) fn on_status(&mut self, session: SessionId, status: HostStatus, now: Instant) {
        let Some(host) = self.hosts.get_mut(&session) else {
            return;
        };

        host.wanting_since = host
            .wanting_since
            .or(Some(now))
            .filter(|_| status.wanted > 0);
        let room = status.room;
        host.status = Some((status, now));
        host.on_room(room, self.base_size, now);
    }

    /// Whether the host of `session` was running any command when it was last heard of.
    pub(super) fn has_commands(&self, session: SessionId) -> bool {
        let status = self
            .hosts
            .get(&session)
            .and_then(|host| host.status.as_ref());
        status.is_some_and(|(status, _)| !status.ages.is_empty())
    }

    /// Notes that a host with this much `room` has asked for any input, even one that needs no files.
    pub(super) fn on_request(
        &mut self,
        session: SessionId,
        position: u64,
        room: u64,
        now: Instant,
    ) {
        for host in self.hosts.values_mut() {
            host.expected
                .retain(|handover| handover.position != position);
        }

        if let Some(host) = self.hosts.get_mut(&session) {
            host.wanting_since = host.wanting_since.map(|_| now);
            host.status.get_or_insert((HostStatus::default(), now));
            host.on_room(room, self.base_size, now);
        }
    }

    /// Adds the input at `position`, whose files have `size` bytes, of which `sent` counts those that have left.
    pub(super) fn add(
        &mut self,
        session: SessionId,
        position: u64,
        size: u64,
        sent: Arc<AtomicU64>,
    ) -> Ticket {
        self.last_number += 1;
        let number = self.last_number;

        if let Some(host) = self.hosts.get_mut(&session) {
            host.inputs.push(Input {
                number,
                position,
                size,
                sent,
                state: State::New,
            });
        }
        Ticket { session, number }
    }

    pub(super) fn remove(&mut self, ticket: Ticket) {
        if let Some(host) = self.hosts.get_mut(&ticket.session) {
            host.inputs.retain(|input| input.number != ticket.number);
        }
    }

    /// Notes that a command has succeeded, with an output of this `size`.
    pub(super) fn on_output(&mut self, size: u64) {
        let (count, bytes) = self.outputs;
        self.outputs = (count + 1, bytes.saturating_add(size));
    }

    fn find(&self, ticket: Ticket) -> Option<(&Host, &Input)> {
        let host = self.hosts.get(&ticket.session)?;
        let input = host
            .inputs
            .iter()
            .find(|input| input.number == ticket.number)?;
        Some((host, input))
    }

    fn set_state(&mut self, ticket: Ticket, state: State) {
        let inputs = self
            .hosts
            .get_mut(&ticket.session)
            .into_iter()
            .flat_map(|host| &mut host.inputs);
        for input in inputs.filter(|input| input.number == ticket.number) {
            input.state = state;
        }
    }
}

impl Host {
    fn base_left(&self, base_size: u64) -> u64 {
        base_size.saturating_sub(self.base_sent.load(Ordering::Relaxed))
    }
}
