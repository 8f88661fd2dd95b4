use super::*;

const SPELLINGS: [&str; 11] =
    ["NaN", "nan", "-nan", "NAN", "-nan(ind)", "Infinity", "-Infinity", "inf", "-inf", "INF", "+Inf"];

#[test]
fn a_failed_reading_is_null_wherever_json_has_a_value() {
    for word in SPELLINGS {
        let payload = format!(r#"{{"a":{word},"b":[1, {word} ],"s":"a \" {word}","t":21.5}}"#);
        let expected = format!(r#"{{"a":null,"b":[1, null ],"s":"a \" {word}","t":21.5}}"#);
        assert_eq!(evaluate("json", &payload), Ok(expected));
        assert_eq!(evaluate("[json.a, json.b[1], json.t, has(json.a)]", &payload).unwrap(), "[null,null,21.5,true]");
        assert_eq!(evaluate("text", &payload), Ok(json::string(&payload)));
        assert_eq!(evaluate("[json, json.a == 1 || true]", format!("\u{feff}{word}\r\n")).unwrap(), "[null,true]");
    }
    for payload in ["[nano]", "[nan nan]", "{nan: 1}", "[NaN", "[1] 温度", "information", r#"["nan]"#] {
        assert!(evaluate("json", payload).unwrap_err().contains("not JSON"), "{payload}");
    }
}

#[test]
fn a_calculation_with_a_failed_reading_is_null_and_a_comparison_false() {
    let nulls = ["X * 2", "1.5 + X", "-X", "int(X)", "uint(X)", "math.round(double(X) * 10) / 10", "timestamp(X)"];
    let more = ["unixMillis(X)", "parseTime(X, '%F')", "math.greatest(double(X), 0)", "string(double(X))"];
    let of_math = ["math.round(X)", "math.abs(X)", "math.sqrt(X)", "math.least(X)", "math.least(0, X)"];
    let more = more.into_iter().chain(of_math).chain(["math.greatest(1, X, 2)", "math.bitAnd(int(X), 1)"]);
    let others = [("X > 20 || X <= 20", "false"), ("math.isNaN(double(X))", "true")];
    for (source, expected) in nulls.into_iter().chain(more).map(|source| (source, "null")).chain(others) {
        for (variable, payload) in [("json.a", r#"{"a":NaN}"#), ("json.a", r#"{"a":"-inf"}"#), ("text", "nan")] {
            let source = source.replace('X', variable);
            assert_eq!(evaluate(&source, payload).as_deref(), Ok(expected), "{source} of {payload}");
        }
    }
    assert_eq!(evaluate("[text + '!', text == 'nan', -size(text)]", "nan").unwrap(), r#"["nan!",true,-3]"#);
}

#[test]
fn a_stray_byte_matters_only_in_a_value_that_is_used() {
    let payload = b"\xef\xbb\xbf{\"t\xb0\":1,\"n\":2\xb0,\"c\":\"\x01\",\"all\":[{\"t\":21.5,\"u\":\"\xb0C\"},{\"t\":nan,\"u\":\"\xc2\xb0C\"}]}\xff\0";
    for (source, expected) in [
        ("json.all[0].t", "21.5"),
        ("json.all[1]", r#"{"t":null,"u":"°C"}"#),
        ("json['t°']", "1"),
        ("has(json.all[0].u)", "true"),
        ("json.?all.value().map(one, one.t)", "[21.5,null]"),
    ] {
        assert_eq!(evaluate(source, payload).as_deref(), Ok(expected), "{source}");
    }
    for each in ["json.all", "json.all.filter(one, has(one.u))"] {
        assert_eq!(evaluate_each(each, "item.t", payload).as_deref(), Ok("21.5 null"), "{each}");
        assert!(evaluate_each(each, "item.u", payload).unwrap_err().contains("\"°C\" has a byte"), "{each}");
    }
    let uses = ["json", "text", "json.n", "json.c", "json.all[0]", "json.all.map(one, one.u)", "json.all[1 - 1].u"];
    for source in uses.into_iter().chain(["json.all[0].u + '!'", "json.all[1 - 1].u + '!'"]) {
        let error = evaluate(source, payload).unwrap_err();
        assert!(error.contains("not text in UTF-8"), "{source}: {error}");
    }
}

#[test]
fn a_repair_is_bounded() {
    let payload = [&b"[\""[..], &vec![0xb0; crate::limits::ESCAPED_BYTES_MAX / 2], b"\"]"].concat();
    assert!(evaluate("size(json)", payload).unwrap_err().contains("the payload is not text"));
}
