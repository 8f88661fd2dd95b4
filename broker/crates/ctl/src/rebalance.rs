//! `mqtt-broker ctl rebalance`: begins a rebalance, which a broker runs, and follows it to its end.

use mqtt_runtime::note;
use std::io::{IsTerminal as _, stdin};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::confirm::confirm;
use super::table::{Columns, ago, printable, table};
use super::{answer, say, tell_missing};
use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, RebalanceArguments};

const PATH: &str = "/api/v1/rebalance";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Pause between two lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

const SHARES: Columns = &[("NODE", "node"), ("CONNECTIONS", "connections"), ("SHARE", "share")];
const RESULT: Columns = &[("NODE", "node"), ("BEFORE", "before"), ("AFTER", "connections")];

/// Fails if a rebalance was begun and has not balanced the connections.
pub(super) fn run(asked: &CtlArguments, broker: &AdminClient, wanted: &RebalanceArguments) -> Result<()> {
    let RebalanceArguments { rate, return_seconds, persistent_only, dry_run, stop, yes } = *wanted;
    let balance = broker.ask(if stop { "DELETE" } else { "GET" }, PATH, &Value::Null)?;
    if dry_run || stop {
        tell_missing(&balance);
        return say(&answer(asked, &balance, |balance| outlook(balance, rate)));
    }
    let (action, has_surplus) = (action(&balance, rate), balance["balanced"] == false && balance["obstacle"].is_null());
    if has_surplus && stdin().is_terminal() {
        confirm(&action, yes)?;
    }
    let settings = json!({ "rate": rate, "return_seconds": return_seconds, "persistent_only": persistent_only });
    broker.ask("POST", PATH, &settings)?;
    if has_surplus {
        note!("the brokers {action}; they go on without this command, until `rebalance --stop`");
    }
    let balance = follow(broker).context("the result is unknown; `rebalance --dry-run` shows the connections")?;
    tell_missing(&balance);
    let said = say(&answer(asked, &balance, result));
    ensure!(balance["run"]["state"] == "balanced", "{}", text(&balance["run"]["message"]));
    said
}

#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn follow(broker: &AdminClient) -> Result<Value> {
    let mut told_at = Instant::now();
    loop {
        sleep(POLL_INTERVAL);
        let balance = broker.ask("GET", PATH, &Value::Null)?;
        ensure!(!balance["run"].is_null(), "the broker that ran the rebalance has restarted");
        if balance["run"]["state"] != "running" {
            return Ok(balance);
        }
        if told_at.elapsed() >= PROGRESS_INTERVAL {
            told_at = Instant::now();
            let nodes = balance["nodes"].as_array().into_iter().flatten();
            let counts: Vec<String> = nodes.map(|node| node["connections"].to_string()).collect();
            note!("{} after {} disconnects", counts.join("/"), balance["run"]["disconnects"]);
        }
    }
}

fn action(balance: &Value, rate: u32) -> String {
    format!("move a surplus of {} connections, with at most {rate} disconnects a second", balance["surplus"])
}

fn outlook(balance: &Value, rate: u32) -> String {
    let (shares, run) = (table(SHARES, &balance["nodes"]), &balance["run"]);
    let next = if run["state"] == "running" {
        format!("{} runs a rebalance, with {} disconnects so far", text(&run["node"]), run["disconnects"])
    } else if !balance["obstacle"].is_null() {
        format!("no client is moved while {}", text(&balance["obstacle"]))
    } else if balance["balanced"] == true {
        "the connections are balanced".to_owned()
    } else {
        format!("a rebalance would {}", action(balance, rate))
    };
    let last = |at_ms| format!("the last rebalance ended {} ago: {}\n", ago(at_ms), text(&run["message"]));
    format!("{shares}{}{next}\n", run["ended_at_ms"].as_u64().map(last).unwrap_or_default())
}

fn result(balance: &Value) -> String {
    let (mut nodes, run) = (balance["nodes"].clone(), &balance["run"]);
    for node in nodes.as_array_mut().into_iter().flatten().filter(|node| node.is_object()) {
        node["before"] = run["before"][node["node"].as_str().unwrap_or_default()].clone();
    }
    let [started_ms, ended_ms] = ["started_at_ms", "ended_at_ms"].map(|key| run[key].as_u64().unwrap_or_default());
    let (state, seconds) = (text(&run["state"]), ended_ms.saturating_sub(started_ms) / 1000);
    format!("{}{state} after {} disconnects in {seconds} s\n", table(RESULT, &nodes), run["disconnects"])
}

fn text(value: &Value) -> String {
    printable(value.as_str().unwrap_or_default())
}
