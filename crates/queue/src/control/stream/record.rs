//! The records in a queue's stream of cancellations and pauses, and their encoding.
//!
//! Cancelled task IDs are stored in the message body, separated by NUL bytes. The ID of a cancelled
//! batch is stored in a header. All other records have a JSON body and the batch ID `-`, which older
//! workers treat as a batch without tasks.
//!
//! Anyone who may send tasks can write to the stream through the default exchange. To keep such users from pausing the
//! queue, a JSON record is ignored unless it came through the exchange `QUEUE.cancelled`, which needs a permission of
//! its own.

use crate::control::envelope;
use crate::queues::Cancelled;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use wq_amqp::{Delivery, Properties};

const BATCH_HEADER: &str = "task-batch";
const JSON_MARKER: &str = "-";
const IDS_PER_MESSAGE: usize = 1000;

/// The size limit in bytes of a JSON record in the stream of cancellations and pauses. A cancellation can name a task
/// by its body, so the limit has room for the base64 form of any body that fits into a command-line argument.
const MAX_JSON_BYTES: usize = 4 << 20;

/// A stored cancellation, pause or resume, which applies to all workers of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamRecord {
    /// The record's unique ID, which is empty if an older version wrote the record.
    pub id: String,
    /// When the record was written, in seconds since 1970.
    pub at: u64,
    pub change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Cancel(Cancelled),
    /// `worker pause` was run on the machine named `host`.
    Pause {
        host: String,
    },
    Resume,
}

/// The pause that is in force on a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// When the queue was paused, in seconds since 1970. The value comes from another process unchecked, so it can be
    /// any number.
    pub at: u64,
    /// The host on which `worker pause` ran. Escape the name before printing it.
    pub host: String,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "kebab-case")]
enum Json {
    CancelBody { body_base64: String },
    Pause { host: String },
    Resume,
}

impl Change {
    /// Whether workers accept this change only if it was published through the exchange `QUEUE.cancelled`, which needs
    /// a permission of its own. Cancellations by task ID or batch ID do not need it: they may use the default exchange,
    /// like tasks.
    pub(super) fn is_privileged(&self) -> bool {
        !matches!(self, Self::Cancel(Cancelled::Ids(_) | Cancelled::Batch(_)))
    }
}

/// Returns the properties and the empty body of a message that cancels the batch `id`.
fn batch_message(properties: &Properties, id: &str) -> (Properties, Vec<u8>) {
    let properties = properties.clone().with_header(BATCH_HEADER, id.to_owned());
    (properties, Vec::new())
}

/// Returns the properties and the body of a message that carries `json`.
fn json_message(properties: &Properties, json: Json) -> (Properties, Vec<u8>) {
    let properties = properties
        .clone()
        .with_header(BATCH_HEADER, JSON_MARKER.to_owned());
    (properties, envelope::encode(json))
}

impl StreamRecord {
    /// Encodes the record as one or more messages. Only the last message carries the record's ID.
    pub(super) fn encode(&self) -> Vec<(Properties, Vec<u8>)> {
        let properties = Properties::persistent().with_timestamp(self.at);
        let ids_message = |ids: &[String]| (properties.clone(), ids.join("\0").into_bytes());

        let mut messages = match &self.change {
            Change::Cancel(Cancelled::Ids(ids)) => {
                ids.chunks(IDS_PER_MESSAGE).map(ids_message).collect()
            }
            Change::Cancel(Cancelled::Batch(id)) => vec![batch_message(&properties, id)],
            Change::Cancel(Cancelled::Bodies(bodies)) => bodies
                .iter()
                .map(|body| BASE64_STANDARD.encode(body))
                .map(|body_base64| json_message(&properties, Json::CancelBody { body_base64 }))
                .collect(),
            Change::Pause { host } => vec![json_message(
                &properties,
                Json::Pause { host: host.clone() },
            )],
            Change::Resume => vec![json_message(&properties, Json::Resume)],
        };

        if let Some((last_properties, _body)) = messages.last_mut() {
            *last_properties = last_properties.clone().with_id(self.id.clone());
        }

        messages
    }

    /// Decodes a `delivery` from the stream named `stream`. Returns `None` if the record is malformed,
    /// has a later protocol version, or is a JSON record that did not come through the stream's own
    /// exchange.
    pub(super) fn decode(delivery: &Delivery, stream: &str) -> Option<Self> {
        // The batch header selects the format. It is absent for a list of task IDs, `JSON_MARKER` for a JSON body, and
        // otherwise the ID of a cancelled batch.
        let change = match delivery.properties.header(BATCH_HEADER).as_deref() {
            None => {
                let text = String::from_utf8_lossy(&delivery.body);
                let ids = text.split('\0').filter(|id| !id.is_empty());
                Change::Cancel(Cancelled::Ids(ids.map(str::to_owned).collect()))
            }
            Some(JSON_MARKER) if delivery.exchange != stream => return None,
            Some(JSON_MARKER) => match envelope::decode(&delivery.body, MAX_JSON_BYTES)? {
                Json::Pause { mut host } => {
                    envelope::truncate(&mut host);
                    Change::Pause { host }
                }
                Json::CancelBody { body_base64 } => {
                    let body = BASE64_STANDARD.decode(body_base64).ok()?;
                    Change::Cancel(Cancelled::Bodies(vec![body]))
                }
                Json::Resume => Change::Resume,
            },
            Some(batch) => Change::Cancel(Cancelled::Batch(batch.to_owned())),
        };

        Some(Self {
            id: delivery.properties.id().unwrap_or_default().to_owned(),
            at: delivery.properties.timestamp().unwrap_or_default(),
            change,
        })
    }

    /// Sets or clears `pause` if the record is a pause or a resume.
    pub fn update(&self, pause: &mut Option<Pause>) {
        match &self.change {
            Change::Pause { host } => {
                *pause = Some(Pause {
                    at: self.at,
                    host: host.clone(),
                });
            }
            Change::Resume => *pause = None,
            Change::Cancel(_) => {}
        }
    }
}
