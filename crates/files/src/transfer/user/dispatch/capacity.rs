//! Lets an input's files travel only to a host that has room for them.

use super::{ABSENCE, Dispatch, Host, Input, OtherHosts, State, Ticket};
use std::time::{Duration, Instant};

/// How long a host keeps an input that it has just turned away, so that the input does not circle without pause.
const MIN_STAY: Duration = Duration::from_secs(1);

/// How long an input waits for a host whose disk has had room before.
const MAX_SHORTAGE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Send,
    /// Ask again soon.
    Wait,
    /// Like `Wait`, but the host lacks the room even without other inputs.
    WaitForDisk,
    Elsewhere,
    /// The input fits on no host. This is the most room that any has.
    TooLarge(u64),
    /// The base files, which have this size, do not fit in the host's room.
    NoBase {
        size: u64,
        room: u64,
    },
}

impl Dispatch {
    /// Decides whether the files of the input with this `ticket` may travel now.
    pub(crate) fn admit(&mut self, ticket: Ticket, now: Instant) -> Admission {
        self.reduce_grant(ticket, now);
        let Some((host, input)) = self.find(ticket) else {
            return Admission::Elsewhere;
        };
        let position = input.position;

        let mut admission = self.judge(host, input, now);
        let turned_away = self.turned_away.get(&position);
        let must_stay =
            admission == Admission::Elsewhere && turned_away.is_some_and(|at| now < *at + MIN_STAY);

        match admission {
            _ if must_stay => admission = Admission::Wait,
            Admission::Wait | Admission::WaitForDisk => self.set_state(ticket, State::AwaitsRoom),
            Admission::Elsewhere => drop(self.turned_away.insert(position, now)),
            Admission::Send | Admission::TooLarge(_) | Admission::NoBase { .. } => {
                self.turned_away.remove(&position);
                self.set_state(ticket, State::Admitted);
            }
        }
        admission
    }

    /// Lets the room that was granted to the input of `ticket` lapse with the hosts that could have given it.
    fn reduce_grant(&mut self, ticket: Ticket, now: Instant) {
        let most_room = self.most_room(now);
        let position = self.find(ticket).map(|(_, input)| input.position);
        if let Some(granted) = position.and_then(|position| self.needs.get_mut(&position)) {
            *granted = most_room.min(*granted);
        }
    }

    fn judge(&self, host: &Host, input: &Input, now: Instant) -> Admission {
        // A host that has just come back may lack its room only for a moment.
        let may_have_had_room = host.best_room > 0 || self.rooms_of_lost(now).any(|room| room > 0);
        let room = host.reported_room();
        if !may_have_had_room && room < host.base_left(self.base_size) {
            return Admission::NoBase {
                size: self.base_size,
                room,
            };
        }

        let need = self.need(input);
        if need > host.best_room {
            return self.judge_misfit(need, now);
        }

        let mut others = host.admitted().peekable();
        if others.peek().is_none() {
            // A grant may be for all the room that the host has ever had, which varies a little.
            let need = input.size.max(need - need / 16);
            return match need {
                _ if need <= host.room(self.base_size) => Admission::Send,
                _ if self
                    .hosts
                    .values()
                    .any(|other| need <= other.room(self.base_size)) =>
                {
                    Admission::Elsewhere
                }
                _ => Admission::WaitForDisk,
            };
        }

        // Small inputs must not keep a large one waiting for ever.
        let mut earlier = host
            .inputs
            .iter()
            .take_while(|other| other.number != input.number);
        if earlier.any(|other| other.state == State::AwaitsRoom) {
            return Admission::Wait;
        }

        // The room of the moment already lacks what the running commands have written.
        let mut now_needed = self.need_with_output(input);
        let mut finally_needed = now_needed;
        for other in others {
            now_needed = now_needed.saturating_add(other.size);
            finally_needed = finally_needed.saturating_add(self.need_with_output(other));
        }

        if now_needed <= host.room(self.base_size) && finally_needed <= host.best_room {
            Admission::Send
        } else {
            Admission::Wait
        }
    }

    /// Judges an input that needs more room than its host ever has.
    fn judge_misfit(&self, need: u64, now: Instant) -> Admission {
        let most_room = self.most_room(now);
        if need <= most_room || matches!(self.other_hosts, OtherHosts::Unknown) {
            Admission::Elsewhere
        } else {
            Admission::TooLarge(most_room)
        }
    }

    /// Returns the room that the input of `ticket` needs and the most room of its host, if that host was added to the job
    /// and is too small. The call that has added the host cannot tell whether the input fits anywhere else.
    pub(crate) fn misfit_of_added_host(&self, ticket: Ticket) -> Option<(u64, u64)> {
        let (host, input) = self.find(ticket)?;
        let need = self.need(input);

        let is_added = matches!(self.other_hosts, OtherHosts::Unknown);
        (is_added && need > host.best_room).then_some((need, host.best_room))
    }

    /// Notes that the command of `ticket` has run out of room. Returns whether some host can give it more.
    pub(crate) fn grant_more_room(&mut self, ticket: Ticket, now: Instant) -> bool {
        let Some((host, input)) = self.find(ticket) else {
            return false;
        };
        let others = host.admitted().filter(|other| other.number != input.number);
        let taken = others.fold(0, |sum: u64, other| {
            sum.saturating_add(self.need_with_output(other))
        });

        // Each grant is larger than the last, so an input cannot get them for ever.
        let had = host.best_room.saturating_sub(taken).max(self.need(input));
        let more = had.saturating_add(had / 4 + 1).min(self.most_room(now));
        if more <= had {
            return false;
        }

        self.needs.insert(input.position, more);
        true
    }

    /// Whether `host` could take `input` besides the inputs that it has.
    pub(super) fn has_room_for(&self, host: &Host, input: &Input) -> bool {
        let sizes = host
            .inputs
            .iter()
            .chain([input])
            .map(|each| self.need_with_output(each));
        let needed = if host.inputs.is_empty() {
            self.need(input)
        } else {
            sizes.fold(0, u64::saturating_add)
        };
        needed <= host.room(self.base_size)
    }

    /// Returns the most room of any host, including those that may soon be back. While a listed host has yet to connect,
    /// there is no known limit.
    fn most_room(&self, now: Instant) -> u64 {
        if let OtherHosts::Listed(count) = self.other_hosts
            && self.answered.len() < count
            && now < self.started_at + ABSENCE
        {
            return u64::MAX;
        }

        let connected = self.hosts.values().map(|host| host.best_room);
        connected.chain(self.rooms_of_lost(now)).max().unwrap_or(0)
    }

    fn rooms_of_lost(&self, now: Instant) -> impl Iterator<Item = u64> {
        let recently_lost = self.lost.iter().filter(move |(_, at)| now < *at + ABSENCE);
        recently_lost.map(|(room, _)| *room)
    }

    /// Returns the room without which `input` cannot run.
    fn need(&self, input: &Input) -> u64 {
        let granted = self.needs.get(&input.position).copied();
        granted.unwrap_or(0).max(input.size)
    }

    /// Returns the room that `input` is likely to take. Until an output has returned, it counts as large as its input.
    fn need_with_output(&self, input: &Input) -> u64 {
        let (count, bytes) = self.outputs;
        let output = bytes.checked_div(count).unwrap_or(input.size);
        self.need(input).max(input.size.saturating_add(output))
    }
}

impl Host {
    /// Notes the `room` that the host has reported.
    pub(super) fn on_room(&mut self, room: u64, base_size: u64, now: Instant) {
        if let Some((status, _)) = &mut self.status {
            status.room = room;
        }

        let room = self.room(base_size);
        let is_short = room < self.best_room && self.admitted().next().is_none();
        self.short_since = self.short_since.or(Some(now)).filter(|_| is_short);

        if room > self.best_room
            || self
                .short_since
                .is_some_and(|since| now >= since + MAX_SHORTAGE)
        {
            self.best_room = room;
            self.short_since = None;
        }
    }

    /// Returns the room for inputs at the moment.
    fn room(&self, base_size: u64) -> u64 {
        self.reported_room()
            .saturating_sub(self.base_left(base_size))
    }

    fn reported_room(&self) -> u64 {
        self.status.as_ref().map_or(0, |(status, _)| status.room)
    }

    fn admitted(&self) -> impl Iterator<Item = &Input> {
        self.inputs
            .iter()
            .filter(|input| matches!(input.state, State::Admitted | State::GivenUp))
    }
}
