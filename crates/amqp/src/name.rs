//! The length limit of queue and exchange names.

use wq_base::{Fault, Kind, escape};

/// Fails if `name` exceeds the 255 bytes of an AMQP short string. amiquip would corrupt the stream with
/// a longer name.
pub fn check_name(name: &str) -> Result<(), Fault> {
    if u8::try_from(name.len()).is_ok() {
        return Ok(());
    }

    let text = format!(
        "the name `{}` is too long: it has {} bytes, and AMQP allows 255; use a shorter --queue",
        escape(name.as_bytes()),
        name.len()
    );
    Err(Fault::new(Kind::Config, text))
}
