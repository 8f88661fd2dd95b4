//! The points of the elements of one message.

use super::*;

/// The lines of a list, and the warning about them.
fn lines(keys: &str, list: &str) -> (Vec<String>, Option<&'static str>) {
    let Settings { format, .. } =
        settings_beside("each: json", &format!("{URL}, format: lineProtocol, {keys}")).unwrap();
    let selection = Selection { condition: None, each: Expression::compile("json").ok() };
    let record = map_entry(&entry("a", list.as_bytes()), &selection, |message| format.record(message));
    let Record { body, warning, .. } = record.unwrap().flatten().unwrap();
    (str::from_utf8(&body).unwrap().replace("17673552000000", "T").lines().map(str::to_owned).collect(), warning)
}

#[test]
fn an_element_that_would_replace_another_gets_a_tag() {
    let first = "readings,topic=a value=5 T00113";
    for (keys, second) in [
        ("", "readings,topic=a,element=1 value=5 T00113"),
        ("elementTag: n", "readings,topic=a,n=1 value=5 T00113"),
        ("elementTag: topic", "readings,topic=a,topic_=1 value=5 T00113"),
        ("elementTag: ''", "readings,topic=a value=5 T16257"),
    ] {
        assert_eq!(lines(keys, "[5,5]"), (vec![first.to_owned(), second.to_owned()], None), "{keys}");
    }
}

#[test]
fn elements_with_other_tags_or_times_keep_their_series() {
    for (keys, list) in [
        ("tags: { n: item.n }", r#"[{"n":"in","v":1},{"n":"out","v":2}]"#),
        ("time: item.t", r#"[{"t":1,"v":1},{"t":2,"v":2}]"#),
    ] {
        let (lines, warning) = lines(keys, list);
        assert!(lines.len() == 2 && !lines.concat().contains("element") && warning.is_none(), "{lines:?}");
    }
}

#[test]
fn a_time_that_does_not_tell_elements_apart_is_a_warning() {
    let (lines, warning) = lines("tags: {}, time: item.t, fields: { v: item.v }", r#"[{"t":1,"v":1},{"t":1,"v":2}]"#);
    assert_eq!(lines, ["readings v=1 1000000000", "readings,element=1 v=2 1000000000"]);
    assert!(warning.unwrap().contains("to.http.tags"));
}

#[test]
fn a_time_keeps_its_nanoseconds() {
    let (exact, _) = lines(
        "time: item.t, fields: { v: item.v }",
        r#"[{"t":1767355200000000100,"v":1},{"t":"1767355200000000200","v":2}]"#,
    );
    assert_eq!(exact, ["readings,topic=a v=1 T00100", "readings,topic=a v=2 T00200"]);
    assert_eq!(lines("time: time", "[5]"), lines("", "[5]"));
}

#[test]
fn the_series_of_an_element_does_not_depend_on_the_values_of_the_others() {
    for first in ["null", "NaN", "{}", r#"{"v":null}"#, r#"{"v":"off"}"#, r#"{"v":7}"#] {
        for keys in ["", "fields: { v: item.v }", "time: '1767355200000000113'"] {
            let (lines, _) = lines(keys, &format!(r#"[{first},{{"v":91}}]"#));
            assert_eq!(lines.last().unwrap(), "readings,topic=a,element=1 v=91 T00113", "{first} {keys}");
        }
    }
    for keys in ["", "fields: { v: 'has(item.v) ? item.v : null' }"] {
        let (lines, _) = lines(keys, r#"[{"rpm":1},{"v":91}]"#);
        assert_eq!(lines.last().unwrap(), "readings,topic=a,element=1 v=91 T00113", "{keys}");
    }
    let (lines, _) = lines("time: item.t, fields: { v: item.v }", r#"[{"t":1,"v":null},{"t":1,"v":2}]"#);
    assert_eq!(lines, ["readings,topic=a,element=1 v=2 1000000000"]);
}

#[test]
fn no_field_has_the_name_of_the_tag_of_elements() {
    let (lines, _) = lines("", r#"[{"element":1},{"element":2}]"#);
    assert_eq!(lines, ["readings,topic=a element_=1 T00113", "readings,topic=a,element=1 element_=2 T00113"]);
}

#[test]
fn an_element_in_which_the_mapping_finds_nothing_rejects_its_message() {
    for keys in [
        "lineProtocol, fields: { v: item.v }",
        "lineProtocol, fields: { v: double(item.v) }",
        "jsonLines, body: item.v",
    ] {
        let Settings { format, .. } = settings_beside("each: json", &format!("{URL}, format: {keys}")).unwrap();
        let selection = Selection { condition: None, each: Expression::compile("json").ok() };
        let reason = map_entry(&entry("a", br#"[{"v":1},{"value":2}]"#), &selection, |message| format.record(message));
        assert!(reason.err().expect(keys).ends_with("in element 1"), "{keys}");
    }
}
