//! The parsers of HOCON, Erlang's terms and variables, with examples and with random texts.

use std::path::Path;

use anyhow::Result;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::erlang::{self, Term};
use super::hocon;
use super::tree::{self, BYTES, MILLISECONDS};
use super::variables::Variables;
use crate::yaml;

/// Each include includes the text itself.
fn parse(text: &str, depth: usize) -> Result<tree::Node> {
    hocon::parse(text, (Path::new("f"), 1), depth, &mut |_, depth| parse(text, depth).map(Some))
}

fn read(text: &str, assignments: &str) -> Result<Value> {
    let (mut root, mut variables) = (parse(text, 0)?, Variables::default());
    variables.read_text(assignments, Path::new("env"))?;
    variables.apply(&mut root)?;
    Ok(hocon::resolve(&root, &variables)?.plain())
}

#[test]
fn hocon_is_read_in_the_dialect_of_emqx() {
    for (text, value) in [
        ("a.b = 1 # one\na { c: true } // two", json!({ "b": 1, "c": true })),
        (r#"a = { b = "x" "c.d" = y e { } }"#, json!({ "b": "x", "c.d": "y", "e": {} })),
        ("a =\n [{ b = 1 }\n { b = 2 },]\n a.2.c = 3, a.3 = 4", json!([{ "b": 1 }, { "b": 2, "c": 3 }, 4])),
        ("a = [1]\na = [tlsv1.3, 5s]", json!(["tlsv1.3", "5s"])),
        (r#"a = "${username}\d\"\u00e9#""#, json!("${username}\\d\"é#")),
        ("a = \"\"\"x \"y\" \\n\n\"\"\"", json!("x \"y\" \\n\n")),
        ("a = \"\"\"~\n    x\n      y\n  ~\"\"\"", json!("x\n  y\n")),
        ("a = \"x \"\n \"y\"\n\"b\" = 1", json!("x y")),
        ("a = http://b:1/c", json!("http://b:1/c")),
        ("a = ${b} { d = 2 }\na.e = ${b.c}\"s\"\nb.c = 1", json!({ "c": 1, "d": 2, "e": "1s" })),
        ("{ a = 1, a = ${?none} }", json!(1)),
    ] {
        assert_eq!(read(text, "").unwrap()["a"], value, "{text}");
    }
}

#[test]
fn faults_have_their_line_and_growth_is_bounded() {
    let doubling: String = (0..30).map(|at| format!("a{at} = ${{a{0}}}${{a{0}}}\n", at + 1)).collect();
    for (text, why) in [
        ("a = 1\nb = \"hunter2\n", "f:2: the \" is not closed"),
        ("a {\nb = 1", "the { of line 1"),
        ("a = 1 }", "too many"),
        ("a = \nb = hunter2", "f:2: a value is missing"),
        ("a = ${username}", "in quotes"),
        ("include url(\"http://127.0.0.1/\")", "nothing else is read"),
        ("include \"f\"", "nested more than"),
        ("a = ${b}, b = ${a}", "circle"),
        (&format!("{doubling}a30 = {}", "x".repeat(100_000)), "repeat too much"),
        (&format!("a = {}", "[".repeat(100_000)), "nested more than"),
        (&"a {".repeat(100_000), "nested more than"),
        (&("a.".repeat(100_000) + "a = 1"), "write KEY = VALUE"),
    ] {
        let error = format!("{:#}", read(text, "").unwrap_err());
        assert!(error.contains(why) && !error.contains("hunter2"), "{why}: {error}");
    }
    assert!(format!("{:#}", erlang::parse(&"{".repeat(100_000)).unwrap_err()).contains("nested more than"));
}

#[test]
fn variables_override_single_settings() {
    let assignments = "EMQX_HOST=h\n# c\nexport EMQX_A__1__B='{c = \"${username}\"}'\nEMQX_A__2=\"p \\\"q\"\nEMQX_A__3=h:1/a=b # c\nEMQX_A__4=x#y";
    let expected = json!({ "a": [{ "b": { "c": "${username}" }, "d": 1 }, "p \"q", "h:1/a=b", "x"] });
    assert_eq!(read("a = [{ d = 1 }]", assignments).unwrap(), expected);
    let mut variables = Variables::default();
    variables.read_text("A=1\nE=", Path::new("env")).unwrap();
    assert_eq!(variables.interpolate("$A ${A:-2} ${E:-3} ${E-4} $${username}").unwrap(), "1 1 3  ${username}");
    assert_eq!(variables.interpolate("${B}"), None);
}

#[test]
fn terms_and_amounts_have_their_values() {
    let text = |text: &str| Term::Text(text.to_owned());
    let rule = Term::Tuple(vec![Term::Word("or".to_owned()), Term::List(vec![text(" %a\\d"), text("é")])]);
    assert_eq!(erlang::parse("%% c\n{'or', % d\n [\" %a\" \"\\\\d\", <<\"é\"/utf8>>]} .").unwrap(), [(2, rule)]);
    assert!(erlang::parse("{deny, all}").is_err() && erlang::parse("{deny all}.").is_err());
    assert_eq!(
        ["1h30m", "0.5s", "7", "s", ""].map(|text| tree::amount(text, MILLISECONDS)),
        [Some(5_400_000), Some(500), Some(7), None, None]
    );
    assert_eq!(tree::amount("2MB", BYTES), Some(2 << 20));
}

fn pieces(all: &'static str) -> impl Strategy<Value = String> {
    let piece = prop_oneof![20 => prop::sample::select(all.split('|').collect::<Vec<_>>()).prop_map(str::to_owned), 1 => "(?s)."];
    prop::collection::vec(piece, 0..24).prop_map(|pieces| pieces.concat())
}

fn values() -> impl Strategy<Value = Value> {
    let text = "(?s).{0,8}|no|1";
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        text.prop_map(Value::from)
    ];
    leaf.prop_recursive(4, 24, 4, move |inner| {
        let object = prop::collection::btree_map(text, inner.clone(), 0..4).prop_map(|fields| json!(fields));
        prop_oneof![prop::collection::vec(inner, 0..4).prop_map(Value::from), object]
    })
}

proptest! {
    #[test]
    fn any_hocon_is_read_or_refused_with_its_place(
        text in pieces("\na=|\nb.1=|\na.b=1|\nb=${a}|\na=[{b=1}]|a|b{|{|}|[|]|,|\"|\"é\"|\"\"\"|~\n| |\\|\\u|${a}|${?b}|${|#|//|:|include |null"),
        assignments in pieces("\nEMQX_A__1=|\nEMQX_B__A=|\na=|\"|'|\\|{|}|[|]|b=|$|${a|:-|é| #"),
    ) {
        for (text, assignments) in [(format!("a={text}"), String::new()), ("a=[1]".to_owned(), format!("EMQX_A__0={assignments}"))] {
            let error = read(&text, &assignments).err().map(|error| error.to_string());
            prop_assert!(error.as_ref().is_none_or(|error| error.starts_with("f:") || error.starts_with("env:")), "{error:?}");
        }
        prop_assert!(Variables::default().interpolate(&assignments).is_none_or(|filled| filled.len() <= assignments.len()));
    }

    #[test]
    fn any_terms_are_read_or_refused_with_their_line(text in pieces("{|}|[|]|,|.|a|a,|{a,b}.|\"|\"é\"|'|\\|<<|>>|/utf8|%|\n| ")) {
        prop_assert!(erlang::parse(&text).err().is_none_or(|error| error.to_string().starts_with("line ")));
    }

    #[test]
    fn any_value_is_the_same_after_hocon_and_yaml(value in values()) {
        let value = json!({ "a": value });
        prop_assert_eq!(&read(&format!("{value:#}"), "").unwrap(), &value);
        prop_assert_eq!(serde_yaml::from_str::<Value>(&yaml::write(&value)).unwrap(), value);
    }
}
