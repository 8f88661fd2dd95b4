//! The type of a field.

use super::*;

/// The fields of a payload's point.
fn fields(keys: &str, payload: &str) -> String {
    let line = shown(&format!("format: lineProtocol, tags: {{}}, time: '0', {keys}"), "a", payload);
    line.trim_start_matches("readings ").trim_end_matches(" 0").to_owned()
}

#[test]
fn a_text_stays_a_text() {
    for text in ["21.50", "1.10", "12E3", "05", " 21.5", "007", "9007199254740993", "NaN", "1e999", ""] {
        for keys in ["", "fields: { v: json.v }"] {
            assert_eq!(fields(keys, &format!(r#"{{"v":"{text}"}}"#)), format!("v_text=\"{text}\""));
        }
    }
    assert_eq!(fields("fields: { v: json, n: double(json) }", "12E3"), r#"v_text="12E3",n=12000"#);
}

#[test]
fn a_text_that_was_a_number_is_known_with_its_field_and_its_expression() {
    for (keys, payload, expected) in [
        (
            "",
            r#"{"air":{"t":"21.5"},"all":["1"],"a b":"2","id":"007","n":3}"#,
            r#"air_t json.air.t|all_0 json.all[0]|a b json["a b"]"#,
        ),
        ("", "+21.5", "value json"),
        ("fields: { t: 'levels[0] + json.x', u: double(json.x) }", r#"{"x":"1"}"#, "t levels[0] + json.x"),
    ] {
        let format = settings(&format!("{URL}, format: lineProtocol, {keys}")).unwrap().format;
        let record =
            map_entry(&entry("2", payload.as_bytes()), &Selection::default(), |message| format.record(message));
        let numerals = record.unwrap().flatten().unwrap().numerals;
        let found = Vec::from_iter(numerals.iter().map(|(_, numeral)| format!("{} {}", numeral.field, numeral.source)));
        assert_eq!(found.join("|"), expected);
    }
}

#[test]
fn each_type_has_a_field_of_its_own() {
    for (value, expected) in [
        ("21.5", "t=21.5"),
        (r#""unavailable""#, r#"t_text="unavailable""#),
        ("false", "t_bool=false"),
        ("9007199254740993", r#"t_text="9007199254740993""#),
    ] {
        for keys in ["", "fields: { t: json.t }"] {
            assert_eq!(fields(keys, &format!(r#"{{"t":{value}}}"#)), expected, "{keys}");
        }
    }
    let numbers = r#"{"t_text":1,"t_bool":2,"text":3,"flag":4}"#;
    assert_eq!(fields("", numbers), "t_text_=1,t_bool_=2,text_=3,flag_=4");
}

#[test]
fn a_declared_field_keeps_its_name_and_takes_no_other_type() {
    let keys = "fields: { f: double(json.f), s: string(json.s), b: bool(json.b) }";
    assert_eq!(fields(keys, r#"{"f":"007","s":1.5,"b":true}"#), r#"f=7,s="1.5",b=true"#);
    assert_eq!(fields(keys, r#"{"f":1e20,"s":null,"b":NaN}"#), "f=1e20");
    assert_eq!([r#"{"f":1}"#, r#"{"s":1}"#].map(|payload| fields(keys, payload)), ["f=1", r#"s="1""#]);
    assert_eq!(fields(keys, r#"{"g":1}"#), "dead letter: fields: none has a value");
    assert!(fields(keys, r#"{"f":"unavailable","s":1,"b":true}"#).starts_with("dead letter: field f"));
}

#[test]
fn without_suffixes_all_types_have_the_name_of_their_value() {
    let payload = r#"{"t":21.5,"state":"on","up":true,"flag":1,"version":"1.10"}"#;
    assert_eq!(fields("typeSuffixes: false", payload), r#"t=21.5,state="on",up=true,flag=1,version="1.10""#);
}

#[tokio::test]
async fn a_field_into_which_the_bridge_writes_numbers_has_numbers() {
    let http = Http::new(settings(&format!("{URL}, format: lineProtocol")).unwrap());
    let [number, text] = [("a", r#"{"t":2}"#), ("a", r#"{"t":"3"}"#)].map(|(topic, payload)| {
        let (format, entry) = (&http.settings.format, entry(topic, payload.as_bytes()));
        map_entry(&entry, &Selection::default(), |message| format.record(message)).unwrap().flatten().unwrap()
    });
    let has_numbers = async |record: &Record, of_batch: &[u64]| {
        let (endpoint, of_batch) = (http.endpoint().unwrap(), HashSet::from_iter(of_batch.iter().copied()));
        http.floats.include(&record.numerals[0], &of_batch, &endpoint, Duration::ZERO).await.unwrap()
    };
    assert_eq!((has_numbers(&text, &[]).await, has_numbers(&text, &number.floats).await), (None, Some(true)));
    http.floats.note_written(number.floats.iter());
    assert_eq!(has_numbers(&text, &[]).await, Some(true));
}

#[test]
fn a_declared_type_rounds_nothing_unless_the_expression_does() {
    let point = |source: &str, value: &str| {
        shown(&format!("format: lineProtocol, fields: {{ v: '{source}' }}"), "a", format!(r#"{{"v":{value}}}"#))
    };
    for (source, value) in [
        ("int(json.v)", "21.5"),
        ("uint(json.v)", "0.5"),
        ("int(json.v)", "4503599627370497.5"),
        ("int(json.v)", "1.767355200123456789e18"),
        ("double(json.v)", "9007199254740993"),
        ("double(json.v)", r#""-9007199254740993""#),
    ] {
        let said = point(source, value);
        assert!(said.starts_with("dead letter: field v: ") && said.contains("would change"), "{source}: {said}");
    }
    for (source, value, expected) in [
        ("int(json.v)", "21.0", " v=21i "),
        ("int(json.v)", "-1.5e3", " v=-1500i "),
        ("string(json.v)", "1.10", r#" v="1.10" "#),
        ("string(json.v)", "1767355200.123456789", r#" v="1767355200.123456789" "#),
        ("string(json.v * 2)", "1.10", r#" v="2.2" "#),
        ("int(json.v)", "9007199254740993", " v=9007199254740993i "),
        ("int(math.trunc(json.v))", "21.5", " v=21i "),
        ("int(json.v * 10)", "21.55", " v=215i "),
        ("double(json.v)", "0.1", " v=0.1 "),
        ("double(json.v)", "9007199254740994", " v=9007199254740994 "),
        ("double(double(json.v))", "9007199254740993", " v=9007199254740992 "),
    ] {
        assert!(point(source, value).contains(expected), "{source}: {}", point(source, value));
    }
}
