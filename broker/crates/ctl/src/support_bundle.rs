//! `mqtt-broker ctl support-bundle`: all that helps somebody else to find a fault, in one file.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use mqtt_admin_api::Request;
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable_json;
use serde_json::{Value, json};

use crate::admin_client::AdminClient;
use crate::output::say;

/// The keys of a bundle, which are paths below `/api/v1`. Their answers are not read, so a bundle also has those of unknown forms.
const PATHS: [&str; 16] = [
    "health",
    "events",
    "history",
    "cluster",
    "nodes",
    "shards",
    "node",
    "limits",
    "queues",
    "message-queues",
    "bridges",
    "quotas",
    "reload",
    "recovery",
    "groups",
    "refusals?limit=1000",
];

pub(crate) fn write(broker: &AdminClient, file: &Path) -> Result<()> {
    let mut bundle = serde_json::Map::new();
    for path in PATHS {
        // What does not answer is of interest too.
        let answer = broker.ask(Request::get(&format!("/api/v1/{path}")));
        bundle.insert(path.to_owned(), answer.unwrap_or_else(|error| json!({ "error": format!("{error:#}") })));
    }
    let metrics = broker.send(Request::get("/metrics")).map(|text| String::from_utf8_lossy(&text).into_owned());
    bundle.insert("metrics".to_owned(), metrics.unwrap_or_else(|error| format!("{error:#}")).into());
    let text = format!("{:#}\n", Value::Object(bundle));
    if file == Path::new("-") || file == Path::new("/dev/stdout") {
        return say(&text);
    }
    let opened = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file);
    let written = opened.and_then(|mut to| to.write_all(printable_json(&text).as_bytes()));
    written.with_context(|| format!("cannot write {}; name another file, or - for standard output", file.display()))?;
    note!("{} is written; it has names and addresses of clients", file.display());
    Ok(())
}
