use mqtt_model::protocol::PropertiesBuilder;
use mqtt_pages::Entry;

use super::*;
use crate::batch::map_entry;

fn defaults() -> Mapping {
    let (topic, positions_topic) = (Topic::Named("readings".to_owned()), Some("positions".to_owned()));
    Mapping { topic, key: None, value: None, headers: None, positions_topic }
}

fn compiled(source: &str) -> Expression {
    Expression::compile(source).unwrap()
}

/// The record, "left out", or the reason of the dead letter.
fn outcome(mapping: &Mapping, entry: &Entry<'_>) -> String {
    let mut records = Records::default();
    match map_entry(entry, &crate::mapping::Selection::default(), |message| records.push(mapping, "east", message)) {
        Ok(Some(true)) => {
            assert_eq!(records.get(0).headers().last(), Some(("mqtt-id", entry.id().to_string().as_bytes())));
            records.get(0).preview()
        }
        Ok(_) => "left out".to_owned(),
        Err(reason) => reason,
    }
}

#[test]
fn by_default_the_topic_is_the_key_and_properties_are_headers() {
    let properties = PropertiesBuilder::new().user("unit", "C").text(PropertyId::ContentType, "a/b");
    let entry = Entry { topic: "plant/oven", payload: b"\xff", properties: properties.raw(), ..Entry::default() };
    assert_eq!(
        outcome(&defaults(), &entry),
        r#"{"topic":"readings","key":"plant/oven","value":{"base64":"/w=="},"headers":{"unit":"C","content-type":"a/b"}}"#
    );
}

#[test]
fn expressions_give_each_part_and_a_topic_must_be_one_of_the_users() {
    let mapping = Mapping {
        topic: Topic::Computed(compiled("levels[1]")),
        key: Some(compiled("json.absent")),
        value: Some(compiled("{'f': json.temp * 2}")),
        headers: Some(vec![("temp".to_owned(), compiled("json.temp")), ("user".to_owned(), compiled("user"))]),
        ..defaults()
    };
    for (topic, payload, expected) in [
        ("plant/oven", r#"{"temp":21}"#, r#"{"topic":"oven","key":null,"value":"{\"f\":42}","headers":{"temp":"21"}}"#),
        ("plant/oven", "{}", "value: json.temp is missing"),
        ("plant", "{}", "topicFrom: null is not text"),
        ("plant/a b", "{}", "topicFrom: \"a b\" is not a name"),
        ("plant/__consumer_offsets", "{}", "topicFrom: \"__consumer_offsets\" is not a name"),
        ("plant/positions", "{}", "topicFrom: positions is the topic of the positions"),
    ] {
        let outcome = outcome(&mapping, &Entry { topic, payload: payload.as_bytes(), ..Entry::default() });
        assert!(outcome.starts_with(expected), "{topic} {payload}: {outcome}");
    }
}

#[test]
fn only_what_an_inbound_bridge_has_read_from_the_same_topic_is_left_out() {
    let is_left_out = |client_id, source| {
        let properties = PropertiesBuilder::new().user(SOURCE_PROPERTY, source);
        outcome(&defaults(), &Entry { client_id, properties: properties.raw(), ..Entry::default() }) == "left out"
    };
    assert!(is_left_out("bridge-back-in", "east/readings"));
    assert!(!is_left_out("bridge-back-in", "west/readings") && !is_left_out("bridge-back-in", "east/orders"));
    assert!(!is_left_out("oven", "east/readings"));
}
