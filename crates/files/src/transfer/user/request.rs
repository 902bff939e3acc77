//! Receives the input that a host names. It can be checked only when it is whole, so all such inputs share a budget.

use crate::transfer::error::TransferError;
use crate::transfer::link::Stream;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many bytes the inputs of all open requests may have.
const MAX_BYTES: usize = 64 * 1024 * 1024;

/// How many bytes of each input are not counted, so that no host can keep the ordinary requests of others out.
const FREE_BYTES: usize = 1024;

#[derive(Default)]
pub(super) struct Budget(AtomicUsize);

/// An input, which holds its part of the budget until it is dropped.
pub(super) struct Body<'a> {
    pub bytes: Vec<u8>,
    budget: &'a Budget,
    counted: usize,
}

impl Budget {
    pub(super) fn receive(&self, stream: &mut Stream) -> Result<Body<'_>, TransferError> {
        let mut body = Body {
            bytes: Vec::new(),
            budget: self,
            counted: 0,
        };
        loop {
            let block = stream.receive_block()?;
            if block.is_empty() {
                return Ok(body);
            }

            let more = (body.bytes.len() + block.len()).saturating_sub(FREE_BYTES) - body.counted;
            body.counted += more;
            if more > 0 && self.0.fetch_add(more, Ordering::Relaxed) + more > MAX_BYTES {
                let text =
                    "under --transfer, the inputs in progress may have 64 MiB of text in all";
                return Err(TransferError::Failed(text.to_owned()));
            }
            body.bytes.extend(block);
        }
    }
}

impl Drop for Body<'_> {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.counted, Ordering::Relaxed);
    }
}
