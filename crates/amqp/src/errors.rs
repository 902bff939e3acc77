//! Converts amiquip's errors on an open connection to [`Fault`]s.

use amiquip::Error;
use wq_base::{Fault, Kind, Reply, escape, refusal};

/// Explains an error from amiquip. Unless the broker has closed only a channel, the connection counts as lost.
pub(super) fn explain(error: Error) -> Fault {
    let reason = match error {
        Error::ServerClosedChannel { code, message, .. } => {
            let text = message;
            return refusal::explain(Reply { code, text });
        }
        Error::ServerClosedConnection { code, message } => {
            let text = message;
            return closed(&Reply { code, text });
        }
        Error::MissedServerHeartbeats => {
            "the broker sent nothing for two heartbeats; it may be frozen, or the network is down"
                .to_owned()
        }
        Error::UnexpectedSocketClose => {
            "the broker closed the connection without giving a reason".to_owned()
        }
        Error::IoErrorReadingSocket { source } | Error::IoErrorWritingSocket { source } => {
            format!("the connection to the broker failed: {source}")
        }
        Error::EventLoopDropped | Error::EventLoopClientDropped | Error::IoThreadPanic => {
            CONNECTION_GONE.to_owned()
        }
        other => format!("the connection to the broker failed: {}", describe(&other)),
    };

    Fault::new(Kind::Lost, reason)
}

/// The message for a lost connection whose cause amiquip has already reported to another caller.
pub(super) const CONNECTION_GONE: &str = "the connection to the broker is gone";

/// Builds the fault for a `connection.close` from the broker.
pub(super) fn closed(reply: &Reply) -> Fault {
    let reason = escape(reply.text.as_bytes());
    let text = format!("the broker closed the connection: {reason}");
    Fault::new(Kind::Lost, text).with_reply(reply.clone())
}

/// Returns amiquip's error message in escaped form, because the message may quote untrusted text from the server.
pub(super) fn describe(error: &Error) -> String {
    escape(error.to_string().as_bytes())
}
