//! The type of a number in quotes.

use super::*;
use crate::http::field_types::{Quoted, typed};
use crate::limits::FIELD_TYPES_MAX;

/// The topic is the measurement.
fn points() -> Format {
    settings(&format!("{URL}, format: lineProtocol, measurement: topic, tags: {{}}, time: '0'")).unwrap().format
}

fn record(format: &Format, topic: &str, payload: &str) -> Record {
    let entry = entry(topic, payload.as_bytes());
    map_entry(&entry, &Selection::default(), |message| format.record(message)).unwrap().flatten().unwrap()
}

/// The lines without their times.
fn body(format: &Format, records: &[&Record]) -> String {
    String::from_utf8_lossy(&format.request(records).body).replace(" 0\n", ";")
}

fn learn(corrections: &mut Corrections, format: &Format, records: &[&Record], refusal: &str) -> bool {
    let quoted = records.iter().flat_map(|record| &record.quoted);
    corrections.learn(refusal.as_bytes(), &format.request(records).body, quoted)
}

fn conflict(measurement: &str, field: &str, kind: &str) -> String {
    let words = format!(
        "partial write: field type conflict: input field \"{field}\" on measurement \"{measurement}\" is type other, \
         already exists as type {kind} dropped=1"
    );
    serde_json::json!({ "error": words }).to_string().replace('<', "\\u003c")
}

#[test]
fn a_reading_is_a_float_whatever_its_digits_unless_that_would_lose_some() {
    let first = |text: &str| {
        let format = points();
        body(&format, &[&record(&format, "m", &format!(r#"{{"v":"{text}"}}"#))])
    };
    let readings = ["21.53", "21.50", "21", "21.0", "0", "-0.50", "-7", "09.50", "+21.5", " 21.5", "1e-05", "1.5E3"];
    for text in readings.into_iter().chain(["05", "00", "-05", "2.15E+01", "21.", ".5"]) {
        assert_eq!(first(text), format!("m v={};", text.trim().parse::<f64>().unwrap()).replace("0.00001", "1e-5"));
    }
    for text in ["007", "+4930123", "12e34", "9007199254740993", "89490200001234567891", "1.2.3", "0x1F"] {
        assert_eq!(first(text), format!("m v=\"{text}\";"));
    }
}

#[test]
fn later_values_take_the_type_of_the_first() {
    let format = points();
    let records = [r#"{"id":"A07","level":"WRN","t":"21"}"#, r#"{"id":"107","level":"INF","t":"007"}"#]
        .map(|payload| record(&format, "m", payload));
    assert_eq!(body(&format, &records.each_ref()), r#"m id="A07",level="WRN",t=21;m id="107",level="INF",t=7;"#);
}

#[test]
fn the_server_corrects_a_field_of_one_measurement_once_for_a_request() {
    let (format, mut corrections) = (points(), Corrections::default());
    let records = ["old one", "new"].map(|topic| record(&format, topic, r#"{"a":"1.50","it's <":"2.50"}"#));
    let records = records.each_ref();
    assert!(learn(&mut corrections, &format, &records, &conflict("old one", "it's <", "string")));
    assert_eq!(body(&format, &records), r#"old\ one a=1.5,it's\ <="2.50";new a=1.5,it's\ <=2.5;"#);
    for refusal in [&conflict("old one", "it's <", "float"), &conflict("new", "a", "integer"), "no such bucket"] {
        assert!(!learn(&mut corrections, &format, &records, refusal), "{refusal}");
    }

    // The next request may be for another span of time.
    assert!(learn(&mut Corrections::default(), &format, &records, &conflict("old one", "it's <", "float")));
    let of_version_3 = r#"{"data":[{"line_number":2,"error_message":
        "invalid column type for column 'a', expected iox::column_type::field::string, got iox::column_type::field::float"}]}"#;
    assert!(learn(&mut Corrections::default(), &format, &records, of_version_3));
    assert_eq!(body(&format, &records), r#"old\ one a=1.5,it's\ <=2.5;new a="1.50",it's\ <=2.5;"#);
}

#[test]
fn a_field_is_corrected_also_beyond_the_limit_of_remembered_types() {
    let types = FieldTypes::default();
    types.field("m", "text", false);
    let first = types.field("m", "first", true);
    (0..FIELD_TYPES_MAX).for_each(|index| _ = types.field("m", &index.to_string(), true));
    assert!(types.is_text("m", "text") && Rc::strong_count(&first) == 1);

    let quoted = [Quoted::new(8..11, 1.0, first)];
    let line = Bytes::from_static(b"m first=\"1\" 0\n");
    assert!(Corrections::default().learn(conflict("m", "first", "string").as_bytes(), &line, quoted.iter()));
    assert_eq!(typed(&line, &quoted), line);
}
