//! Sends and receives the blocks of one exchange. A block is a length and that many bytes, which are either a message
//! in JSON or a piece of content.

use super::channel::Port;
use super::packet::{SMALL_DATA, length};
use crate::transfer::error::TransferError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The maximum size of a block. A message with two paths of the greatest length fits.
pub(crate) const MAX_BLOCK: usize = 64 * 1024;

/// A function that says whether a blocking call must give up.
pub type MustStop = Arc<dyn Fn() -> bool + Send + Sync>;

pub(crate) struct Stream {
    port: Port,
    pub must_stop: MustStop,
    /// Counts the bytes of files that this stream has carried.
    pub carried: Arc<AtomicU64>,
    /// The start of the next packet to send. Small blocks share a packet.
    unsent: Vec<u8>,
    /// The size at which `unsent` leaves.
    packet_size: usize,
    /// The last packet that has arrived, and how much of it has been read.
    arrived: Vec<u8>,
    consumed: usize,
}

impl Stream {
    pub(crate) fn new(port: Port, must_stop: MustStop) -> Self {
        Self {
            port,
            must_stop,
            carried: Arc::default(),
            unsent: Vec::new(),
            packet_size: SMALL_DATA,
            arrived: Vec::new(),
            consumed: 0,
        }
    }

    pub(crate) fn count_sent(&self, bytes: usize) {
        self.count(&self.port.channel.traffic.sent, bytes);
    }

    pub(crate) fn count_received(&self, bytes: usize) {
        self.count(&self.port.channel.traffic.received, bytes);
    }

    fn count(&self, total: &AtomicU64, bytes: usize) {
        for counter in [total, &self.carried] {
            counter.fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }

    /// Announces files of this many `bytes`, which then wait for the link behind smaller ones.
    pub(crate) fn announce(&mut self, bytes: u64) {
        self.port.announce(bytes);
    }

    /// Waits briefly for a message, and returns it if one has begun to arrive.
    pub(crate) fn poll<T: DeserializeOwned>(&mut self) -> Result<Option<T>, TransferError> {
        if self.consumed < self.arrived.len() || self.port.poll() {
            return self.receive().map(Some);
        }
        Ok(None)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.port.is_open()
    }

    /// Queues `message`. It leaves with the next full packet, or at [`Self::flush`].
    pub(crate) fn send(&mut self, message: &impl Serialize) -> Result<(), TransferError> {
        let json = serde_json::to_vec(message).map_err(|_| TransferError::invalid())?;
        self.send_block(&json)
    }

    pub(crate) fn send_block(&mut self, block: &[u8]) -> Result<(), TransferError> {
        self.write(&length(block).to_be_bytes())?;
        self.write(block)
    }

    pub(crate) fn flush(&mut self) -> Result<(), TransferError> {
        if self.unsent.is_empty() {
            return Ok(());
        }

        let data = mem::take(&mut self.unsent);
        self.packet_size = self.port.send(data, &*self.must_stop)?.max(SMALL_DATA);
        Ok(())
    }

    pub(crate) fn receive<T: DeserializeOwned>(&mut self) -> Result<T, TransferError> {
        serde_json::from_slice(&self.receive_block()?).map_err(|_| TransferError::invalid())
    }

    pub(crate) fn receive_block(&mut self) -> Result<Vec<u8>, TransferError> {
        let size = self.read(size_of::<u32>())?;
        let size = u32::from_be_bytes(size.try_into().unwrap_or_default()) as usize;

        if size > MAX_BLOCK {
            return Err(TransferError::invalid());
        }
        self.read(size)
    }

    fn write(&mut self, mut bytes: &[u8]) -> Result<(), TransferError> {
        while !bytes.is_empty() {
            let room = self.packet_size - self.unsent.len();
            let (fitting, rest) = bytes.split_at(bytes.len().min(room));
            self.unsent.extend_from_slice(fitting);
            bytes = rest;

            if self.unsent.len() == self.packet_size {
                self.flush()?;
                self.unsent.reserve_exact(self.packet_size);
            }
        }
        Ok(())
    }

    fn read(&mut self, count: usize) -> Result<Vec<u8>, TransferError> {
        let mut bytes = Vec::with_capacity(count);
        while bytes.len() < count {
            if self.consumed == self.arrived.len() {
                self.arrived = self.port.receive(&*self.must_stop)?;
                self.consumed = 0;
            }

            let available = &self.arrived[self.consumed..];
            let wanted = available.len().min(count - bytes.len());
            bytes.extend_from_slice(&available[..wanted]);
            self.consumed += wanted;
        }
        Ok(bytes)
    }
}
