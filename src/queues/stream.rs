//! Declares streams, except on a broker where that loses data.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::inspect;
use crate::amqp::Connection;
use crate::base::{Fault, Kind, escape};

/// Declares one of the work queue's streams, and returns whether it is new. Every stream is created
/// here.
///
/// # Errors
/// [`Kind::Config`] if the stream is missing on Amazon MQ, which does not refuse it by itself.
pub fn declare_stream(
    connection: &mut Connection,
    stream: Auxiliary<'_>,
    work: &QueueName,
) -> Result<bool, Fault> {
    let name = stream.name(work);
    let is_new = inspect(connection, &name)?.is_none();
    if is_new && connection.is_amazon_mq {
        let text = format!(
            "refusing to create the stream `{}`: the broker is Amazon MQ, where AWS warns that \
             creating a stream loses data; pausing, cancelling and the history need another broker",
            escape(name.as_bytes())
        );
        return Err(Fault::new(Kind::Config, text));
    }
    connection
        .channel()?
        .declare(&name, &stream.arguments(work))?;
    Ok(is_new)
}
