//! A message that has only failed readings, and one in which the mapping finds nothing.

use super::*;

pub(super) const NOTHING: &str = "nothing, since it has no readings";

#[test]
fn a_payload_of_failed_readings_is_no_point() {
    for payload in ["nan", "-inf", "null", r#"{"t":NaN}"#, r#"{"a":{"t":null}}"#, "[nan]"] {
        assert_eq!(shown("format: lineProtocol", "a", payload), NOTHING, "{payload}");
    }
}

#[test]
fn a_failed_reading_is_skipped_and_a_wrong_name_is_refused() {
    let sources = [
        "json.X",
        "int(json.X * 10)",
        "has(json.X) ? json.X * 2 : null",
        "json.?X",
        "json[levels[0] + 'X']",
        "json.all.X[1 - 1]",
    ];
    let payload = r#"{"t":NaN,"at":NaN,"all":{"t":[NaN]}}"#;
    for keys in ["format: lineProtocol, fields: { t: \"E\" }", "format: jsonLines, body: \"E\"", "body: \"E\""] {
        for keys in sources.map(|source| keys.replace('E', source)) {
            assert_eq!(shown(&keys.replace('X', "t"), "a", payload), NOTHING, "{keys}");
            let refused = shown(&keys.replace('X', "typo"), "a", payload);
            assert!(refused.starts_with("dead letter"), "{keys}: {refused}");
        }
        for source in ["user", "string(user)", "json.?typo.orValue(null)", "size(json) > 9 ? 1 : null"] {
            let refused = shown(&keys.replace('E', source), "a", payload);
            assert!(refused.starts_with("dead letter"), "{keys}, {source}: {refused}");
        }
    }
}

#[test]
fn a_payload_that_is_not_text_keeps_its_bytes_and_its_failed_readings() {
    let (payload, Settings { format, .. }) = (b"{\"a\":nan,\"u\":\"\xb0\"}", settings(URL).unwrap());
    let record = map_entry(&entry("a", payload), &Selection::default(), |message| format.record(message));
    let Record { body, headers, .. } = record.unwrap().flatten().unwrap();
    assert_eq!((&body[..], headers["content-type"].as_bytes()), (&payload[..], &b"application/octet-stream"[..]));
}
