//! Connects an exchange with the `dispatch`: lets an input wait for room, and serves a host's control stream.

use super::dispatch::{Admission, Ticket};
use super::exchange::Exchange;
use crate::transfer::error::TransferError;
use crate::transfer::messages::{GiveUp, Reply};
use indicatif::DecimalBytes;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};
use wq_base::lock;

/// How often an input that waits for room looks at its host's latest status.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Exchange<'_> {
    /// Waits until the host has room for the input at `position`, whose files have `size` bytes. Returns the reply.
    pub(super) fn place(&mut self, position: u64, size: u64) -> Result<Reply, TransferError> {
        let sent = Arc::clone(&self.stream.carried);
        let ticket = lock(&self.server.dispatch).add(self.files.session, position, size, sent);
        self.ticket = Some(ticket);

        while self.stream.is_open() {
            match self.admission_or_pause(ticket) {
                Admission::Send => return Ok(Reply::Run(size)),
                Admission::Elsewhere => {
                    let misfit = lock(&self.server.dispatch).misfit_of_added_host(ticket);
                    if let Some((need, room)) = misfit {
                        self.server.advice().on_misfit(&self.files.host, need, room);
                    }
                    return Ok(Reply::Elsewhere);
                }
                Admission::TooLarge(room) => {
                    return Ok(Reply::Impossible(describe_misfit(size, room)));
                }
                Admission::NoBase { size, room } => {
                    let [size, room] = [size, room].map(DecimalBytes);
                    return Ok(Reply::NoBase(format!(
                        "they have {size}, and the disk has {room} free (--workdir names another disk)"
                    )));
                }
                Admission::WaitForDisk => self.server.advice().on_short_disk(&self.files.host),
                Admission::Wait => {}
            }
        }
        Err(TransferError::Closed)
    }

    /// Asks the dispatch about `ticket`. If the input must wait, returns only when it is worth asking again.
    fn admission_or_pause(&self, ticket: Ticket) -> Admission {
        let mut dispatch = lock(&self.server.dispatch);
        let admission = dispatch.admit(ticket, Instant::now());

        if matches!(admission, Admission::Wait | Admission::WaitForDisk) {
            let woken = self
                .server
                .on_departure
                .wait_timeout(dispatch, POLL_INTERVAL);
            drop(woken.unwrap_or_else(PoisonError::into_inner));
        }
        admission
    }

    /// Whether this exchange's command, which has run out of room, can get more.
    pub(super) fn grant_more_room(&self) -> bool {
        self.ticket.is_some_and(|ticket| {
            lock(&self.server.dispatch).grant_more_room(ticket, Instant::now())
        })
    }

    /// Tells the dispatch that this exchange's input no longer takes room on its host.
    pub(super) fn leave_host(&mut self) {
        if let Some(ticket) = self.ticket.take() {
            lock(&self.server.dispatch).remove(ticket);
            self.server.on_departure.notify_all();
        }
    }

    /// Passes the host's status to the dispatch, and tells the host which inputs to give up, until the session ends.
    pub(super) fn serve_control(&mut self) -> Result<(), TransferError> {
        let end = self.exchange_control_messages();
        self.files.channel.release_files();
        end
    }

    fn exchange_control_messages(&mut self) -> Result<(), TransferError> {
        let session = self.files.session;
        loop {
            if let Some(status) = self.stream.poll()? {
                let mut dispatch = lock(&self.server.dispatch);
                dispatch.on_status(session, status, Instant::now());
                dispatch.on_answer(&self.files.host);
            }

            let speed = self.files.channel.speed();
            let positions =
                lock(&self.server.dispatch).inputs_to_move(session, speed, Instant::now());
            for position in positions {
                self.stream.send(&GiveUp(position))?;
            }
            self.stream.flush()?;

            // A handover takes many round trips, each of which would wait behind files.
            if lock(&self.server.dispatch).is_handing_over(session, Instant::now()) {
                self.files.channel.hold_files();
            } else {
                self.files.channel.release_files();
            }
        }
    }
}

fn describe_misfit(size: u64, room: u64) -> String {
    format!(
        "its files have {}, and no host has room for more than {}; --workdir names another disk",
        DecimalBytes(size),
        DecimalBytes(room)
    )
}
