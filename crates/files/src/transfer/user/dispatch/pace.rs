//! Moves an input that has not started to a host that would start it clearly sooner, once the queue has run dry.

use super::{Dispatch, Handover, Host, Input, SessionId, State, Ticket};
use crate::transfer::link::Speed;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// A host that has wanted an input for this long and three round trips has found the queue empty.
const DRY_TIME: Duration = Duration::from_millis(100);

/// How long the broker and the two workers take to hand an input over, apart from their round trips.
const HANDOVER_TIME: Duration = Duration::from_millis(200);

/// How many round trips of each host a handover takes.
const HANDOVER_ROUND_TRIPS: u32 = 3;

/// An input moves only if it would wait this many times as long where it is, because both times are estimates.
const MIN_GAIN: f64 = 2.0;

/// For how long after the time of a handover a host is expected to ask for the input.
const EXPECTATION_TIME: Duration = Duration::from_secs(3);

/// A host reports twice a second. One that has not for this long and three round trips may be dead, and gets no input.
const MAX_STATUS_AGE: Duration = Duration::from_secs(5);

impl Dispatch {
    /// Notes the `speed` of a session's link, and returns the positions of the inputs that its host should give up.
    pub(crate) fn inputs_to_move(
        &mut self,
        session: SessionId,
        speed: Speed,
        now: Instant,
    ) -> Vec<u64> {
        if let Some(host) = self.hosts.get_mut(&session) {
            host.speed = speed;
            host.expected.retain(|handover| now < handover.until);
        }

        let mut positions = Vec::new();
        while let Some((ticket, taker, until)) = self.best_move(session, now) {
            let Some((position, size)) = self
                .find(ticket)
                .map(|(_, input)| (input.position, input.size))
            else {
                break;
            };

            self.set_state(ticket, State::GivenUp);
            if let Some(taker) = self.hosts.get_mut(&taker) {
                taker.expected.push(Handover {
                    giver: session,
                    position,
                    size,
                    until,
                });
            }
            positions.push(position);
        }
        positions
    }

    /// Whether an input that `session` has been asked to give up has yet to reach another host.
    pub(crate) fn is_handing_over(&self, session: SessionId, now: Instant) -> bool {
        let mut handovers = self.hosts.values().flat_map(|host| &host.expected);
        handovers.any(|handover| handover.giver == session && now < handover.until)
    }

    /// Returns the last waiting input of `session` that should move, its new host, and until when that host expects it.
    fn best_move(&self, session: SessionId, now: Instant) -> Option<(Ticket, SessionId, Instant)> {
        let takers: Vec<_> = self
            .hosts
            .iter()
            .filter(|(id, host)| **id != session && host.is_dry(now) && host.is_predictable(now))
            .collect();
        let giver = self.hosts.get(&session).filter(|_| !takers.is_empty())?;

        let waiting: Vec<_> = giver.waiting().collect();
        waiting.iter().enumerate().rev().find_map(|(index, input)| {
            let unsent = waiting[..=index].iter().map(|each| each.unsent());
            let here = self.time_until_start(giver, index, unsent, now);

            let fitting = takers
                .iter()
                .filter(|(_, taker)| self.has_room_for(taker, input));
            let times = fitting
                .map(|(id, taker)| (self.time_after_move(input, giver, taker, now), **id, taker));
            let (there, id, taker) = times.min_by(|first, second| first.0.total_cmp(&second.0))?;

            let ticket = Ticket {
                session,
                number: input.number,
            };
            let until = now + handover_time(giver, taker) + EXPECTATION_TIME;
            (here > MIN_GAIN * there).then_some((ticket, id, until))
        })
    }

    /// Estimates in how many seconds `input` would start if it moved from `giver` to `taker`.
    fn time_after_move(&self, input: &Input, giver: &Host, taker: &Host, now: Instant) -> f64 {
        let expected = taker.expected.iter().map(|handover| handover.size);
        let ahead: Vec<_> = taker.waiting().map(Input::unsent).chain(expected).collect();

        let index = ahead.len();
        let unsent = ahead.into_iter().chain([input.size]);
        handover_time(giver, taker).as_secs_f64() + self.time_until_start(taker, index, unsent, now)
    }

    /// Estimates in how many seconds `host` starts its waiting input number `index`, which needs these `unsent` bytes.
    fn time_until_start(
        &self,
        host: &Host,
        index: usize,
        unsent: impl Iterator<Item = u64>,
        now: Instant,
    ) -> f64 {
        let bytes = unsent.fold(host.base_left(self.base_size), u64::saturating_add);
        let kilobytes = u32::try_from(bytes / 1000).unwrap_or(u32::MAX);
        let until_arrival = f64::from(kilobytes) * 1000.0 * host.speed.per_byte;

        until_arrival.max(host.time_until_slot(index, now))
    }
}

fn handover_time(giver: &Host, taker: &Host) -> Duration {
    HANDOVER_TIME + (giver.speed.round_trip + taker.speed.round_trip) * HANDOVER_ROUND_TRIPS
}

impl Host {
    /// Whether the host wants another input, and the queue seems to have none.
    fn is_dry(&self, now: Instant) -> bool {
        let wanted = self.status.as_ref().map_or(0, |(status, _)| status.wanted);
        let dry_time = DRY_TIME + self.speed.round_trip * 3;
        wanted > self.expected.len()
            && self
                .wanting_since
                .is_some_and(|since| now >= since + dry_time)
    }

    /// Whether anything shows when the host would start a further input: a recent status with a free slot or a run time.
    fn is_predictable(&self, now: Instant) -> bool {
        let Some((status, received_at)) = &self.status else {
            return false;
        };

        let is_recent = now < *received_at + MAX_STATUS_AGE + self.speed.round_trip * 3;
        let inputs = status.ages.len() + self.waiting().count() + self.expected.len();
        is_recent && (inputs < status.slots || !status.run_time.is_zero())
    }

    /// Returns the inputs that have not started, and that the host keeps.
    fn waiting(&self) -> impl Iterator<Item = &Input> {
        let positions = self
            .status
            .as_ref()
            .map_or(&[][..], |(status, _)| &status.waiting);
        self.inputs
            .iter()
            .filter(|input| input.state != State::GivenUp && positions.contains(&input.position))
    }

    /// Estimates in how many seconds a slot is free for the waiting input number `index`.
    fn time_until_slot(&self, index: usize, now: Instant) -> f64 {
        let Some((status, received_at)) = &self.status else {
            return 0.0;
        };
        let run_time = status.run_time.as_secs_f64();

        // A command that is overdue, or whose time is unknown, is likely to go on for as long again.
        let since_status = now.saturating_duration_since(*received_at).as_secs_f64();
        let mut remaining: Vec<_> = status
            .ages
            .iter()
            .map(|age| (run_time - age.as_secs_f64() - since_status).abs())
            .collect();
        remaining.sort_by(f64::total_cmp);

        let slots = status.slots.max(1);
        let free = slots.saturating_sub(remaining.len());
        let own_slot = (index % slots)
            .checked_sub(free)
            .and_then(|busy| remaining.get(busy));

        let earlier_rounds = u32::try_from(index / slots).unwrap_or(u32::MAX);
        own_slot.unwrap_or(&0.0) + f64::from(earlier_rounds) * run_time
    }
}

impl Input {
    fn unsent(&self) -> u64 {
        self.size.saturating_sub(self.sent.load(Ordering::Relaxed))
    }
}
