use super::*;

#[test]
fn a_number_that_is_only_passed_on_keeps_its_spelling() {
    let long = ["89490200001234567890", "-89490200001234567890", "1234567890.123456789", "9007199254740993.0"];
    for number in long.into_iter().chain(["1.10", "12E3", "1e400", "1e-400", "21.5", "9007199254740993"]) {
        let payload = format!(r#"{{"v":{number},"all":[{{"v":{number}}},{{"v":null}}]}}"#);
        for source in ["has(json.v) ? json.v : null", "json.?v.orValue(0)", "json.all[1 - 1].v", "([json.v] + [1])[0]"]
        {
            assert_eq!(evaluate(source, &payload).as_deref(), Ok(number), "{source}");
        }
        assert_eq!(evaluate_each("json.all.filter(one, one.v != null)", "item.v", &payload).as_deref(), Ok(number));
    }
}

#[test]
fn functions_and_operators_take_a_number_in_any_spelling() {
    for (source, expected) in [
        ("[json.v * 2, -json.v, json.v + json.v, int(json.v), double(json.v), math.abs(json.v)]", "[2,-1,2,1,1,1]"),
        (
            "[json.v == 1, json.v in [1], 1 in json.all, json.all == [1], type(json.v) == double]",
            "[true,true,true,true,true]",
        ),
        (
            "[string(json.v), [5, 6][json.v], math.greatest(json.all), unixSeconds(json.v)]",
            r#"["1.0",6,1,"1970-01-01T00:00:01Z"]"#,
        ),
    ] {
        assert_eq!(evaluate(source, r#"{"v":1.0,"all":[1.00]}"#).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn whole_numbers_are_exact_or_an_error() {
    let of = |a: &str, operator: &str, b: &str| {
        evaluate(&format!("json.a {operator} json.b"), format!(r#"{{"a":{a},"b":{b}}}"#))
    };
    for (a, operator, b, expected) in [
        ("8949020000123456781", "==", r#""8949020000123456782""#, "false"),
        ("8949020000123456781", "==", r#""8949020000123456781""#, "true"),
        (r#""89490200001234567891""#, ">", r#""89490200001234567890""#, "true"),
        ("9007199254740993", "==", "9007199254740992", "false"),
        ("9007199254740993.0", "!=", "9007199254740992", "true"),
        ("9007199254740993", "+", "1", "9007199254740994"),
        ("9007199254740991", "+", "2", "9007199254740993"),
        ("89490200001234567891", "+", "89490200001234567890", "178980400002469135781"),
        ("89490200001234567891", "%", "10", "1"),
        ("1767355200123457", "*", "1001", "1769122555323580457"),
        ("9007199254740993", "/", "3", "3002399751580331"),
        ("18014398509481984", "*", "0.25", "4503599627370496"),
    ] {
        assert_eq!(of(a, operator, b).as_deref(), Ok(expected), "{a} {operator} {b}");
    }
    let long = "1".repeat(40);
    for (a, operator, b) in [("9007199254740993", "+", "0.5"), (&long, "==", &long), (&long, "*", "2")] {
        assert!(of(a, operator, b).unwrap_err().contains("would lose digits"), "{a} {operator} {b}");
    }
}

#[test]
fn a_constant_condition_must_be_a_truth_value() {
    let check = |source| Expression::compile(source).unwrap().check_as_condition();
    assert_eq!(check("5"), Err("5 is neither true nor false".to_owned()));
    assert_eq!([check("true"), check("json.on"), check("json.t > 5")], [Ok(()), Ok(()), Ok(())]);
}
