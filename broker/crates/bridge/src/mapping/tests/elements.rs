//! What an element costs. The bytes that are allocated stand for the work, since reading JSON and converting it both allocate.

use mqtt_test_support::memory::{Counting, allocated_by};

use super::*;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn payload(count: usize) -> String {
    let list = |part: fn(usize) -> String| Vec::from_iter((0..count).map(part)).join(",");
    let (numbers, rows) = (list(|n| (n + 10).to_string()), list(|n| format!(r#"{{"t":{n}}}"#)));
    format!(r#"{{"all":[{numbers}],"csv":"{numbers}","a":{{"id":"x","b":[{numbers}]}},"rows":[{rows}]}}"#)
}

#[test]
fn ten_times_the_elements_take_ten_times_the_work() {
    for (source, of_two) in [
        ("json.all[index]", "10 11"),
        ("json.a.b[size(json.a.b) - 1 - index]", "11 10"),
        ("json.rows[index].t", "0 1"),
        ("json.?all[?index].orValue(0)", "10 11"),
        ("json.a.id", r#""x" "x""#),
        ("has(json.a.b) ? size(json.all) : 0", "2 2"),
        ("size(payload) > index && size(text) > index", "true true"),
        ("json.csv.split(',')[index]", r#""10" "11""#),
        ("json.all.map(n, n * 2)[index]", "20 22"),
        ("item - math.least(json.all)", "0 1"),
        ("[0, 1].map(n, n + item + size(json.all.filter(n, n < 11)))", "[11,12] [12,13]"),
        ("type(json.all) == list && type(item) == type(json.all[0])", "true true"),
    ] {
        assert_eq!(evaluate_each("json.all", source, payload(2)).as_deref(), Ok(of_two), "{source}");
        let [few, many] = [payload(100), payload(1_000)]
            .map(|payload| allocated_by(|| evaluate_each("json.all", source, &payload).unwrap()).1);
        assert!(many < 15 * few, "{source}: {few} and {many} bytes");
    }
}

#[test]
fn an_error_of_a_shared_part_counts_only_where_it_is_used() {
    let source = "item > 0 ? item : json.missing * 2";
    assert_eq!(evaluate_each("json.all", source, r#"{"all":[1,2]}"#).as_deref(), Ok("1 2"));
    let error = evaluate_each("json.all", source, r#"{"all":[1,0]}"#).unwrap_err();
    assert_eq!(error, "json.missing is missing, in element 1");
    let error = evaluate_each("json.all", "json.all.all(a, json.all.all(b, b > 0)) && item > 0", payload(200));
    assert!(error.unwrap_err().contains("budget"));
}

#[test]
fn what_a_parallel_list_lacks_is_null_but_a_calculation_with_it_fails() {
    let payload = r#"{"all":[1,2],"times":[7],"rows":[{"t":7}],"other":[{},{"t":8}]}"#;
    for (source, expected) in [
        ("json.times[index]", "7 null"),
        ("json.rows[index].t", "7 null"),
        ("json.other[index].t", "null 8"),
        ("json.none[index]", "null null"),
    ] {
        assert_eq!(evaluate_each("json.all", source, payload).as_deref(), Ok(expected), "{source}");
    }
    let error = evaluate_each("json.all", "json.times[index] * 2", payload).unwrap_err();
    assert_eq!(error, "the list has no element 1; compare the index with its size() first, in element 1");
}
