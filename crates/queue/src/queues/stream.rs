//! Declares streams, except on a broker where that loses data.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::inspect;
use wq_amqp::Connection;
use wq_base::{Fault, Kind, escape};

/// Declares one of the work queue's streams, unless that would create a stream on Amazon MQ, where
/// it loses data. Every stream is created here.
///
/// # Errors
/// [`Kind::Config`] if the stream is missing on Amazon MQ, which does not refuse it by itself.
pub fn declare_stream(
    connection: &mut Connection,
    stream: Auxiliary<'_>,
    work: &QueueName,
) -> Result<(), Fault> {
    let name = usable_name(connection, stream, work)?;
    let channel = connection.channel()?;
    channel.declare(&name, &stream.arguments(work)).map(drop)
}

/// Declares a stream like [`declare_stream`], but does not wait for the reply. If the broker refuses,
/// the next operation on the connection fails.
pub(crate) fn declare_stream_nowait(
    connection: &mut Connection,
    stream: Auxiliary<'_>,
    work: &QueueName,
) -> Result<(), Fault> {
    let name = usable_name(connection, stream, work)?;
    let channel = connection.channel()?;
    channel.declare_nowait(&name, &stream.arguments(work))?;

    connection.spare = Some(channel);
    Ok(())
}

fn usable_name(
    connection: &mut Connection,
    stream: Auxiliary<'_>,
    work: &QueueName,
) -> Result<String, Fault> {
    let name = stream.name(work);

    if connection.is_amazon_mq && inspect(connection, &name)?.is_none() {
        let text = format!(
            "refusing to create the stream `{}`: the broker is Amazon MQ, where AWS warns that \
             creating a stream loses data; pausing, cancelling and the history need another broker",
            escape(name.as_bytes())
        );
        return Err(Fault::new(Kind::Config, text));
    }

    Ok(name)
}
