//! Line protocol for a server whose fields have types already.

use std::collections::BTreeSet;

use super::server::{Answer, Request, Server, plain};
use super::start;
use crate::scene::{Scene, until};

/// As InfluxDB 1, it names only the first conflict. It has `a` and `b` as texts before the time 100, and floats everywhere else.
fn answer(request: &Request) -> Answer {
    for line in request.body.lines() {
        let [_, fields, nanos] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        for (name, value) in fields.split(',').map(|field| field.split_once('=').unwrap()) {
            let is_text = name != "c" && nanos.parse::<u64>().unwrap() < 100_000_000_000;
            if is_text != value.starts_with('"') {
                let (sent, known) = if is_text { ("float", "string") } else { ("string", "float") };
                let error = format!(
                    "partial write: field type conflict: input field \"{name}\" on measurement \"readings\" is type {sent}, \
                     already exists as type {known} dropped=1"
                );
                return (400, "", serde_json::json!({ "error": error }).to_string());
            }
        }
    }
    plain(204)
}

#[test]
#[ignore = "e2e/test databases"]
fn fields_that_exist_as_texts_keep_being_written_from_all_partitions() {
    let scene = Scene::with(Server::start(), "--partitions 4");
    scene.database.answer(answer);
    let payload = |at: u32| format!(r#"{{"a":"21.50","b":"21","c":"8.30","at":{at}}}"#);
    scene.publish((0..200).map(|at| (format!("plant/{}", at % 16), payload(at))));
    let bridge = start(&scene, "format: lineProtocol, time: json.at, fields: { a: json.a, b: json.b, c: json.c }");
    let written = || {
        let accepted = scene.database.requests().into_iter().filter(|request| request.status == 204);
        BTreeSet::from_iter(accepted.flat_map(|request| Vec::from_iter(request.body.lines().map(str::to_owned))))
    };
    let lines = until(written, |lines| lines.len() == 200);
    let count = |fields: &str| lines.iter().filter(|line| line.contains(fields)).count();
    assert_eq!([r#" a="21.50",b="21",c=8.3 "#, " a=21.5,b=21,c=8.3 "].map(count), [100, 100]);
    bridge.until_metric("rejected_total 0");
    bridge.until_metric("failures_total 0");
}
