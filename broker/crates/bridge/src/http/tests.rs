mod elements;
mod failed_sensors;
mod field_types;

use mqtt_pages::{Entry, Id};

use super::format::IDEMPOTENCY_KEY;
use super::*;
use crate::batch::map_entry;
use crate::config::{Config, Destination};
use crate::mapping::{Expression, Selection};

const URL: &str = "url: \"http://127.0.0.1/in\"";

fn settings(keys: &str) -> Result<Settings, String> {
    settings_beside("", keys)
}

/// `top` has further keys for the top of the file.
fn settings_beside(top: &str, keys: &str) -> Result<Settings, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let origin = "broker: { url: \"mqtt://127.0.0.1\" }\nfrom: { queue: readings, group: web }";
    std::fs::write(&file, format!("{origin}\nto: {{ http: {{ {keys} }} }}\n{top}")).unwrap();
    match Config::load(file.path()).map_err(|error| format!("{error:#}"))? {
        (_, Destination::Http(settings)) => Ok(*settings),
        _ => panic!("another target"),
    }
}

fn entry<'a>(topic: &'a str, payload: &'a [u8]) -> Entry<'a> {
    let place = Id { history: 0xab, partition: 1, offset: 7 };
    Entry { place, stored_at_ms: 1_767_355_200_000, topic, client_id: "oven", payload, ..Entry::default() }
}

/// What a dry run prints.
fn shown(keys: &str, topic: &str, payload: impl AsRef<[u8]>) -> String {
    let Settings { method, format, .. } = settings(&format!("{URL}, {keys}")).unwrap();
    let shown =
        map_entry(&entry(topic, payload.as_ref()), &Selection::default(), |message| format.preview(&method, message));
    shown.map_or_else(|reason| format!("dead letter: {reason}"), Option::unwrap)
}

#[test]
fn a_credential_goes_to_another_machine_without_tls_only_if_the_file_allows_that() {
    for keys in [
        "url: 'BASE', user: ann, password: hunter2",
        "url: 'BASE', headers: { Authorization: Token hunter2 }",
        "url: 'BASE', headers: { X-API-Key: hunter2 }",
        "url: 'BASE', headerFiles: { Own: file }",
        "url: 'BASE/write?u=ann&p=hunter2'",
        "url: 'BASE/?Password=hunter2'",
        "url: 'SCHEME://ann:hunter2@HOST'",
    ] {
        let with = |scheme, host, more: &str| {
            settings(&(keys.replace("BASE", "SCHEME://HOST").replace("SCHEME", scheme).replace("HOST", host) + more))
        };
        let error = with("http", "db", "").err().expect(keys);
        assert!(error.contains("`allowPlainHttp: true`") && !error.contains("hunter2"), "{keys}: {error}");
        for allowed in
            [with("https", "db", ""), with("http", "[::1]", ""), with("http", "db", ", allowPlainHttp: true")]
        {
            assert_eq!(allowed.err(), None, "{keys}");
        }
    }
    assert_eq!(settings("url: 'http://db/write?db=plant', headers: { X-Site: north }").err(), None);
}

#[test]
fn a_mistake_is_named_and_no_secret_is() {
    for (keys, expected) in [
        ("format: single", "add `url` or `urlFile`"),
        ("url: \"ftp://a:secret@b\"", "write http://"),
        ("url: \"http://a:secret/x@b\"", "invalid port"),
        ("url: \"https://b/?token=secret#1\"", "write %23"),
        ("url: \"https://b/?precision=s&p=secret\", format: lineProtocol", "remove the parameter `precision`"),
        ("URL, format: jsonlines", "expected one of `single`, `jsonLines`, `lineProtocol`"),
        ("URL, method: GET", "expected one of `POST`"),
        ("URL, batchSize: 5", "to.http.batchSize needs the format jsonLines or lineProtocol"),
        ("URL, format: jsonLines, batchSize: 0", "write 1 to 8000"),
        ("URL, timeoutSeconds: 0", "write 1 to 3600"),
        ("URL, tags: { a: topic }", "to.http.tags needs the format lineProtocol"),
        ("URL, format: lineProtocol, measurement: climate", "needs quotes of its own"),
        ("URL, format: lineProtocol, fields: { time: json.t }", "may have the name `time`"),
        ("URL, format: lineProtocol, elementTag: time", "may have the name `time`"),
        ("URL, successStatuses: [303, 200]", "write statuses from 300 to 599"),
        ("url: \"http://b/api/v2/write?precision=n\", format: lineProtocol", "remove the parameter `precision`"),
        ("URL, query: { a: tpoic }", "to.http.query.a: tpoic"),
        ("URL, path: '\"/devices/\" + levels[1]'", "write a list"),
        ("URL, headers: { Authorization:secret }", "write `NAME: VALUE`"),
        ("URL, headers: { Key: secret }, headerFiles: { key: secret }", "the header key is there twice"),
        ("URL, headers: { Authorization: secret }, user: ann", "both set"),
        ("URL, messageHeaders: { Host: topic }", "the bridge sets this header"),
        ("URL, caFile: ca.crt", "need TLS"),
    ] {
        let error = settings(&keys.replace("URL", URL)).err().expect(keys);
        assert!(error.contains(expected) && !error.contains("secret"), "{keys}: {error}");
    }
}

#[test]
fn a_single_request_has_the_payload_with_a_fitting_type() {
    assert_eq!(
        shown("", "plant/oven", "21.5"),
        "POST URL [content-type: application/json, idempotency-key: 00000000000000ab-1-7, mqtt-topic: plant/oven, \
         mqtt-client-id: oven, mqtt-time: 2026-01-02T12:00:00Z] 21.5"
    );
    for (keys, payload, content_type, body) in [
        ("", &b"\xef\xbb\xbf{\"t\":1}\0"[..], "application/octet-stream", "\u{feff}{\"t\":1}\0"),
        ("", b" {\"t\": 1.10}\r\n", "application/json", " {\"t\": 1.10}\r\n"),
        ("", b"12E3", "text/plain", "12E3"),
        ("", b"on\n", "text/plain", "on\n"),
        ("", b"\x01\0", "application/octet-stream", "\x01\0"),
        ("", b"\xff\0", "application/octet-stream", "(2 bytes)"),
        ("body: payload", b"1\0", "application/octet-stream", "1\0"),
        ("body: '{\"c\": json.t * 2}'", b"{\"t\":\"4\"}", "application/json", "{\"c\":8}"),
    ] {
        let shown = shown(keys, "a", payload);
        assert!(shown.contains(content_type) && shown.ends_with(&format!("] {body}")), "{shown:?}");
    }
}

#[test]
fn a_message_stays_data_in_the_url_and_in_headers() {
    let keys = "path: '[\"devices\", json]', query: { a b: json, none: json.x }, messageHeaders: { X-Name: json, MQTT-Time: user }";
    let odd = shown(keys, "ü%", r#"" a/b?c#d%2e&=+\r\nX: é""#);
    let in_url = "%20a%2Fb%3Fc%23d%252e%26%3D%2B%0D%0AX%3A%20%C3%A9";
    assert!(odd.starts_with(&format!("POST URL/devices/{in_url}?a%20b={in_url} [")), "{odd}");
    assert!(
        odd.contains("x-name: %20a/b?c#d%252e&=+%0D%0AX:%20%C3%A9") && odd.contains("mqtt-topic: %C3%BC%25"),
        "{odd}"
    );
    assert!(!odd.contains("mqtt-time"), "{odd}");
    for payload in [r#""..""#, r#"".""#, r#""a/../b""#, r#""..\\b""#, r#""""#, "null"] {
        assert!(shown(keys, "a", payload).starts_with("dead letter: path: "), "{payload}");
    }
    assert!(shown("path: levels", "a/b c", "").starts_with("POST URL/a/b%20c ["));
    assert!(shown("path: text", "a", "x".repeat(20_000)).contains("exceed the limit"));
}

#[test]
fn a_json_line_has_any_payload_without_a_loss() {
    let envelope = r#"{"id":"00000000000000ab-1-7","time":"2026-01-02T12:00:00Z","topic":"a\"\n","clientId":"oven","user":null,"qos":0,"retain":false,"contentType":null,"properties":{},"payload":"#;
    for (payload, rest) in [
        (&b"{\"a\":\r\n[1, 9007199254740993]}"[..], r#"{"a":  [1, 9007199254740993]}}"#),
        (b"21.5", "21.5}"),
        (b"12E3", r#""12E3"}"#),
        (b"\"22\"", "\"22\"}"),
        (b"a\nb", r#""a\nb"}"#),
        (b"", r#"""}"#),
        (b"\xef\xbb\xbf1\0", r#"1,"payloadBase64":"77u/MQA="}"#),
        (b"\x01", r#"null,"payloadBase64":"AQ=="}"#),
        (b"\xff", r#"null,"payloadBase64":"/w=="}"#),
    ] {
        assert_eq!(shown("format: jsonLines", "a\"\n", payload), format!("{envelope}{rest}"));
    }
    assert_eq!(shown("format: jsonLines, body: json", "a", "{\n}"), "{ }");
    assert_eq!(shown("format: jsonLines, body: json.a", "a", "{}"), "dead letter: body: the value is missing or null");
}

#[test]
fn a_point_has_the_fields_of_any_payload() {
    for (payload, fields) in [
        (&b"21"[..], "value=21"),
        (b"\xef\xbb\xbf-21.50\0", "value=-21.5"),
        (b"\"100\"", r#"text="100""#),
        (b"12E3", r#"text="12E3""#),
        (b"00E123", r#"text="00E123""#),
        (b"5E1234", r#"text="5E1234""#),
        (b"007", r#"text="007""#),
        (b"+21.5", r#"text="+21.5""#),
        (b"true", "flag=true"),
        (b"say \"a\\\"\nb", r#"text="say \"a\\\"\nb""#),
        (b"\xff", "base64=\"/w==\""),
        (b"[1,2]", "value_0=1,value_1=2"),
        (
            br#"{"a":{"b":[1.0,"2.5"]},"a_b_0":false,"a_b_1":3,"serial":"007","n":null,"x":"NaN","y":1e300}"#,
            r#"a_b_0=1,a_b_1_text="2.5",a_b_0_bool=false,a_b_1=3,serial_text="007",x_text="NaN",y=1e300"#,
        ),
        (br#"{"time":1,"topic":2,"":3,"a b,=\\\n":4}"#, r"time_=1,topic_=2,_=3,a\ b\,\=%5C%0A=4"),
    ] {
        let expected = format!("readings,topic=a {fields} 1767355200000000113");
        assert_eq!(shown("format: lineProtocol", "a", payload), expected);
    }
    let (deep, wide) = ("[".repeat(40) + &"]".repeat(40), format!("[{}0]", "0,".repeat(1000)));
    let long_names = format!("{{\"{}\":[{}0]}}", "n".repeat(200), "0,".repeat(900));
    for (payload, reason) in [
        ("{}", "none has a value"),
        ("[1e999]", "too large for a float"),
        (&deep, "32 levels"),
        (&wide, "1000 fields"),
        (&long_names, "16 times"),
    ] {
        let shown = shown("format: lineProtocol", "a", payload);
        assert!(shown.starts_with("dead letter") && shown.contains(reason), "{shown}");
    }
}

#[test]
fn a_mapped_point_keeps_its_types_and_a_topic_stays_data() {
    let keys = "format: lineProtocol, measurement: 'levels[0]', tags: { z: 'levels[1]', empty: 'levels[2]', a: 'levels[3]' }, \
                fields: { f: json.n, i: int(json.n), u: uint(json.n), s: string(json.n), nan: json.n * 0.0 / 0.0 }, time: json.ts";
    assert_eq!(
        shown(keys, "#m ,=/a=b, c\\//\nx", r#"{"n":2,"ts":1767355200}"#),
        r#"%23m\ \,=,a=%0Ax,z=a\=b\,\ c%5C f=2,i=2i,u=2u,s="2" 1767355200000000000"#
    );
    assert!(shown(keys, "/a", "{}").starts_with("dead letter: measurement"));
    assert!(shown(keys, "a", r#"{"n":2,"ts":"9999-01-01"}"#).starts_with("dead letter: time"));
}

#[test]
fn the_key_of_a_batch_is_equal_only_for_the_same_messages_and_lines() {
    let key = |body: &str, offset: u64| {
        let Settings { format, .. } = settings(&format!("{URL}, format: jsonLines, body: {body}")).unwrap();
        let entry = Entry { place: Id { offset, ..Id::default() }, ..entry("a", b"1") };
        let record =
            map_entry(&entry, &Selection::default(), |message| format.record(message)).unwrap().flatten().unwrap();
        format.request(&[&record]).headers[IDEMPOTENCY_KEY].clone()
    };
    assert_eq!(key("json", 1), key("json", 1));
    assert!(key("json", 1) != key("json", 2) && key("json", 1) != key("topic", 1));
}

#[test]
fn a_failed_sensor_costs_no_other_value() {
    let shown_each = |keys: &str, payload: &[u8]| {
        let Settings { method, format, .. } = settings_beside("each: json", &format!("{URL}, {keys}")).unwrap();
        let selection = Selection { condition: None, each: Expression::compile("json").ok() };
        map_entry(&entry("a", payload), &selection, |message| format.preview(&method, message)).map(Option::unwrap)
    };
    let (list, points) = (br#"[{"t":NaN},{"t":2}]"#, "format: lineProtocol, time: '1', fields: { t: int(item.t) }");
    assert_eq!(shown_each(points, list).unwrap(), "readings,topic=a,element=1 t=2i 1000000000");
    assert_eq!(shown_each(points, br#"[{"t":NaN}]"#).unwrap(), failed_sensors::NOTHING);
    assert_eq!(shown_each("format: jsonLines", list).unwrap(), "{\"t\":null}\n{\"t\":2}");
    assert_eq!(shown_each("format: jsonLines, body: item.t", list).unwrap(), "2");
    for keys in ["format: jsonLines", "format: lineProtocol"] {
        assert!(shown_each(keys, b"[{\"t\":1,\"u\":\"\xb0\"}]").unwrap_err().contains("not text in UTF-8"), "{keys}");
    }
    for (keys, payload, expected) in [
        ("format: lineProtocol", &br#"{"a":-inf,"b":2,"c":"Infinity"}"#[..], r#" b=2,c_text="Infinity" "#),
        ("format: lineProtocol", b"{\"b\":2,\"u\":\"\xb0\"}", " b=2,base64=\"eyJiIjoyLCJ1IjoisCJ9\" "),
        ("format: jsonLines", b"[NaN]", r#""payload":"[NaN]"}"#),
        ("format: jsonLines, body: text", b"[1,nan]", "[1,null]"),
        ("format: single", b"[1,nan]", "] [1,nan]"),
        ("format: single", b"[1,nan]", "text/plain"),
        ("format: single, body: text", b"[1,nan]", "] [1,nan]"),
    ] {
        let shown = shown(keys, "a", payload);
        assert!(shown.contains(expected), "{keys}: {shown}");
    }
}

#[test]
fn a_message_without_its_list_is_rejected() {
    let Settings { format, .. } = settings(&format!("{URL}, format: lineProtocol")).unwrap();
    let selection = Selection { condition: None, each: Expression::compile("json.all").ok() };
    let record = map_entry(&entry("a", b"{}"), &selection, |message| format.record(message));
    assert_eq!(record.err().unwrap(), "each: null is not a list");
}

#[test]
fn influxdb_3_is_told_the_precision() {
    for (written, sent) in [("/api/v3/write_lp?db=a", "db=a&precision=nanosecond"), ("/write?db=a", "db=a")] {
        let Settings { login, format, .. } =
            settings(&format!("url: 'http://b{written}', format: lineProtocol")).unwrap();
        assert_eq!(login.url(&format).unwrap().query(), Some(sent));
    }
}
