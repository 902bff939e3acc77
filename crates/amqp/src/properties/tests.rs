use super::*;

#[test]
fn headers_are_read_as_text() {
    let mut table = FieldTable::new();
    table.insert("n".to_owned(), AmqpValue::LongLongInt(-7));
    table.insert("t".to_owned(), AmqpValue::FieldTable(FieldTable::new()));
    let properties = Properties::new(AmqpProperties::default().with_headers(table));
    let properties = properties.with_header("s", "text".to_owned());
    assert_eq!(properties.header("n").as_deref(), Some("-7"));
    assert_eq!(properties.header("t"), None);
    let names: Vec<_> = properties.headers().map(|(name, _)| name).collect();
    assert_eq!(names, ["n", "s"]);
}

#[test]
fn republishing_drops_routing_headers() {
    let headers = ["CC", "BCC", "kept"].map(|name| (name, "x".to_owned()));
    let properties = headers
        .into_iter()
        .fold(Properties::default(), |properties, (name, value)| {
            properties.with_header(name, value)
        });
    let republished = properties.for_republish();
    let names: Vec<_> = republished.headers().map(|(name, _)| name).collect();
    assert_eq!(names, ["kept"]);
}

/// The payload size of the frame that amiquip's encoder produces for `properties`.
fn encoded_len(properties: &Properties) -> usize {
    use amq_protocol::frame::generation::gen_content_header_frame;
    let mut buffer = vec![0; 1 << 20];
    let (_, end) = gen_content_header_frame((&mut buffer, 0), 1, 60, 5, &properties.0).unwrap();
    // Subtract the frame header and the frame-end byte.
    end - 7 - 1
}

#[test]
fn header_len_matches_the_encoder() {
    assert_eq!(Properties::default().header_len(), 14);
    let some = Properties::persistent()
        .with_id("é".repeat(50))
        .with_timestamp(1)
        .with_priority(1)
        .with_expiration(5)
        .with_content_type("text/plain".to_owned())
        .with_header("big", "x".repeat(130_000));
    let others = AmqpProperties::default()
        .with_content_encoding("gzip".to_owned())
        .with_correlation_id("c".to_owned())
        .with_reply_to("amq.rabbitmq.reply-to.x".to_owned())
        .with_type_("t".to_owned())
        .with_user_id("u".to_owned())
        .with_app_id("a".to_owned())
        .with_cluster_id(String::new());
    for properties in [Properties::default(), some, Properties(others)] {
        assert_eq!(properties.header_len(), encoded_len(&properties));
    }
}
