mod elements;
mod failed_sensors;
mod numbers;
mod times;

use mqtt_model::protocol::PropertiesBuilder;
use mqtt_pages::{Entry, Id};

use super::*;
use crate::limits::{JSON_DEPTH_MAX, JSON_VALUES_MAX};

/// The value as JSON.
fn evaluate(source: &str, payload: impl AsRef<[u8]>) -> Result<String, String> {
    evaluate_at(1_767_355_200_000, source, payload)
}

fn evaluate_at(stored_at_ms: u64, source: &str, payload: impl AsRef<[u8]>) -> Result<String, String> {
    let properties = PropertiesBuilder::new().user("unit", "°C");
    let entry = Entry {
        place: Id { history: 0xab, partition: 1, offset: 7 },
        stored_at_ms,
        topic: "plant/oven/temp",
        client_id: "oven",
        qos: 1,
        properties: properties.raw(),
        payload: payload.as_ref(),
        ..Entry::default()
    };
    let payload = Payload::new(entry.payload);
    let expression = Expression::compile(source).map_err(|error| error.to_string())?;
    Ok(expression.evaluate(&Message::new(&entry, &payload, None))?.to_json().into_owned())
}

/// The value for each element as JSON, with spaces between them.
fn evaluate_each(each: &str, source: &str, payload: impl AsRef<[u8]>) -> Result<String, String> {
    let entry = Entry { topic: "plant/oven", payload: payload.as_ref(), ..Entry::default() };
    let ([each, expression], payload) =
        ([each, source].map(|source| Expression::compile(source).unwrap()), Payload::new(entry.payload));
    let message = Message::new(&entry, &payload, Some(&each));
    message.preview_elements(|element| Ok(expression.evaluate(element)?.to_json().into_owned()))
}

#[test]
fn expressions_have_these_values() {
    let payload = r#"{"t": 21, "q": "21.5", "big": 9007199254740993, "ts": 1767355200000, "a": [1, {"b c": null}], "s": "äb", "none": null, "card": 89490200001234567891}"#;
    for (source, expected) in [
        ("levels[1]", r#""oven""#),
        ("levels[size(levels) - 1]", r#""temp""#),
        ("[id, clientId, user, qos, retain]", r#"["00000000000000ab-1-7","oven",null,1,false]"#),
        ("time", r#""2026-01-02T12:00:00Z""#),
        ("properties.unit", r#""°C""#),
        ("levels[7]", "null"),
        ("json.missing.deeper", "null"),
        ("json.t * 9 / 5 + 32", "69.8"),
        ("json.t * 2.0", "42"),
        ("json.t % 2", "1"),
        ("json.q * 2", "43"),
        ("json.q > 20 && json.t == 21 && json.s != 'x'", "true"),
        ("[-json.q, math.round(json.q), math.floor(json.q), math.abs(-json.q)]", "[-21.5,22,21,21.5]"),
        ("[math.greatest(json.q, 0), math.least(json.q, 30, 40), math.greatest([json.q, 1])]", "[21.5,21.5,21.5]"),
        ("[math.abs(json.big), math.bitAnd(int(json.t), 4), math.isFinite(json.q)]", "[9007199254740993,4,true]"),
        ("json.big + 1", "9007199254740994"),
        ("has(json.a[1].x) || has(json.missing.x)", "false"),
        ("json.a[1]['b c'] == null", "true"),
        ("has(json.missing) ? json.missing : 0", "0"),
        ("json.?missing.orValue(5)", "5"),
        ("unixMillis(json.ts) == time && unixSeconds('1767355200') == time && timestamp(json.ts) == time", "true"),
        ("time + duration('1h')", r#""2026-01-02T13:00:00Z""#),
        ("[1, 2].map(json, json + 1)", "[2,3]"),
        ("{'b': json.t, 'a': levels[0] + '/'}", r#"{"a":"plant/","b":21}"#),
        ("json.s.substring(1).upperAscii() + string(math.round(json.t / 2))", r#""B11""#),
        ("['9' < '10', '9' * '10', '9' + '10', '9' == '09', 'a' < 'b']", r#"[true,90,"910",false,true]"#),
        ("has(json.none) ? json.none * 2 : 0", "null"),
        ("string(json.card)", r#""89490200001234567891""#),
        ("parseTime('02.01.2026 13:00', '%d.%m.%Y %H:%M', 'Europe/Berlin') == time", "true"),
        ("parseTime('02.01.2026 11:00 -0100', '%d.%m.%Y %H:%M %z', 'Europe/Berlin') == time", "true"),
        ("parseTime(260102, '%y%m%d')", r#""2026-01-02T00:00:00Z""#),
        ("topic.matches('^plant/') && type(json.t) == double", "true"),
    ] {
        assert_eq!(evaluate(source, payload).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn payloads_are_read_as_devices_send_them() {
    let utf16: Vec<u8> = "\u{feff}21.5".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for payload in [&b"21.5"[..], b"\"21.5\"", b"\xef\xbb\xbf21.5", b"21.5\0", b" 21.5\r\n", b"+21.5", &utf16] {
        assert_eq!(evaluate("json * 2", payload).as_deref(), Ok("43"), "{payload:?}");
        assert_eq!(evaluate("has(json.temp)", payload).as_deref(), Ok("false"), "{payload:?}");
    }
    for payload in [&b"Online"[..], b"", b"{", b"\xff"] {
        assert_eq!(evaluate("has(json.temp) && json.temp > 1", payload).as_deref(), Ok("false"), "{payload:?}");
    }
    assert_eq!(evaluate("json.temp", b"\xef\xbb\xbf{\"temp\":1}\n\0").as_deref(), Ok("1"));
}

#[test]
fn an_error_names_its_cause() {
    let (long, deep) = (
        format!("[{}0]", "0,".repeat(JSON_VALUES_MAX)),
        "[".repeat(JSON_DEPTH_MAX + 2) + &"]".repeat(JSON_DEPTH_MAX + 2),
    );
    let some = format!("[{}0]", "0,".repeat(200));
    for (source, payload, expected) in [
        ("jsno.temp", "", "there is no variable `jsno`; did you mean `json`?"),
        ("temperature", "", "write json.temperature for a field"),
        ("payload.temp", "", "`json.temp`"),
        ("unixMilis(json.ts)", "", "did you mean `unixMillis`?"),
        ("json.temp >", "", "this is not CEL"),
        (&"1+".repeat(EXPRESSION_BYTES_MAX), "", "more than 4096 bytes"),
        ("json.temp", "warm", "the payload is not JSON"),
        ("json.temp * 2", "{}", "json.temp is missing"),
        ("json.temp * 2", r#"{"temp":"warm"}"#, "takes no string and int"),
        ("-json", r#""warm""#, "takes no string"),
        ("json[size(json)] * 2", "[1]", "the list has no element 1;"),
        ("false && topic.matches('(')", "", "\"(\" is not a regular expression: unclosed group"),
        ("unixSeconds(json)", "1e30", "not a number of a time"),
        ("parseTime(text, '%d.%m.%Y')", "01.07.26", "write %y"),
        ("false && parseTime(text, '%F', 'Europe/Atlantis') == time", "", "Europe/Atlantis"),
        ("false && parseTime(text, '%d.%m.%J') == time", "", "%J"),
        ("has(json.a)", &long, "limit of 50000 members"),
        ("json[0]", &long, "limit of 50000 members"),
        ("size(json)", &deep, "32 levels"),
        ("json.all(a, json.all(b, a == b))", &some, "budget"),
    ] {
        let error = evaluate(source, payload).unwrap_err();
        assert!(error.contains(expected), "{source}: {error}");
    }
    assert!(evaluate("text", b"\xb0C").unwrap_err().contains("not text in UTF-8"));
}
