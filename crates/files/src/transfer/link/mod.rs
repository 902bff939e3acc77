//! Carries many streams of bytes between the user's machine and one host.
//!
//! A `channel` splits its streams into each `packet`, and its `window` limits the bytes in transit, allowing for the
//! `lag` of confirmations. A `stream` gives an attempt blocking calls for its messages.

mod channel;
mod lag;
mod packet;
mod stream;
mod window;

pub(super) use channel::Channel;
pub use packet::FilePacket;
pub use stream::MustStop;
pub(super) use stream::{MAX_BLOCK, Stream};
pub(super) use window::Speed;
