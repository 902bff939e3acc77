//! Generates arbitrary message properties for property tests.

use amq_protocol::types::AMQPValue;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use wq_amqp::Properties;

/// Generates a header value with up to three levels of nesting.
fn header_value() -> impl Strategy<Value = AMQPValue> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(AMQPValue::Boolean),
        any::<i8>().prop_map(AMQPValue::ShortShortInt),
        any::<i16>().prop_map(AMQPValue::ShortInt),
        any::<i32>().prop_map(AMQPValue::LongInt),
        any::<i64>().prop_map(AMQPValue::LongLongInt),
        any::<u64>().prop_map(AMQPValue::Timestamp),
        ".{0,30}".prop_map(AMQPValue::LongString),
        any::<u64>().prop_map(|number| AMQPValue::LongString(number.to_string())),
        Just(AMQPValue::LongString(u64::MAX.to_string())),
        vec(any::<u8>(), 0..20).prop_map(AMQPValue::ByteArray),
        Just(AMQPValue::Void),
    ];
    leaf.prop_recursive(3, 12, 4, |inner| {
        let table = proptest::collection::btree_map("[a-z]{0,5}", inner.clone(), 0..4);
        prop_oneof![
            vec(inner, 0..4).prop_map(AMQPValue::FieldArray),
            table.prop_map(AMQPValue::FieldTable),
        ]
    })
}

/// Generates the properties of a message from an arbitrary publisher.
pub(super) fn properties() -> impl Strategy<Value = Properties> {
    let name = prop_oneof![
        4 => "[ -~]{0,20}",
        1 => select(vec!["CC", "x-death", "x-delivery-count", "task-attempts", "task-error", "task-redeliveries", "task-replays"])
            .prop_map(str::to_owned),
    ];
    let headers = proptest::collection::btree_map(name, header_value(), 0..6);
    let text = || proptest::option::of(".{0,60}");
    (
        (text(), text(), text(), text(), text(), text()),
        (
            any::<Option<u8>>(),
            any::<Option<u64>>(),
            any::<Option<u8>>(),
            proptest::option::of(headers),
        ),
    )
        .prop_map(
            |(
                (content_type, encoding, correlation, reply_to, expiration, id),
                (mode, timestamp, priority, headers),
            )| {
                let mut inner = amiquip::AmqpProperties::default();
                macro_rules! set {
                ($($value:ident $with:ident),*) => {
                    $(if let Some(value) = $value { inner = inner.$with(value); })*
                };
            }
                set!(
                    content_type with_content_type,
                    encoding with_content_encoding,
                    correlation with_correlation_id,
                    reply_to with_reply_to,
                    expiration with_expiration,
                    id with_message_id,
                    mode with_delivery_mode,
                    timestamp with_timestamp,
                    priority with_priority,
                    headers with_headers
                );
                Properties::new(inner)
            },
        )
}
