//! `mqtt-broker ctl rebalance`: begins a rebalance, which a broker runs, and follows it to its end.

use std::io::{IsTerminal as _, stdin};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mqtt_admin_api::Verbatim;
use mqtt_admin_api::rebalance::{
    Balance, RebalanceRun, RebalanceSettings, RunState, begin_rebalance, get_rebalance, stop_rebalance,
};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;
use tokio::time::Instant;

use crate::admin_client::AdminClient;
use crate::confirm::confirm;
use crate::flags::{CtlArguments, RebalanceArguments};
use crate::output::{answer, say, tell_missing};
use crate::table::ago;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Pause between two lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Fails if a rebalance was begun and has not balanced the connections.
pub(super) fn run(asked: &CtlArguments, broker: &AdminClient, wanted: &RebalanceArguments) -> Result<()> {
    let RebalanceArguments { rate, return_seconds, persistent_only, dry_run, stop, yes } = *wanted;
    let balance = broker.verbatim(if stop { stop_rebalance() } else { get_rebalance() })?;
    if dry_run || stop {
        tell_missing(&balance.missing);
        return say(&answer(asked, &balance.json, || outlook(&balance, rate)));
    }
    let (action, has_surplus) = (action(&balance, rate), !balance.balanced && balance.obstacle.is_none());
    if has_surplus && stdin().is_terminal() {
        confirm(&action, yes)?;
    }
    broker.ask(begin_rebalance(&RebalanceSettings { rate, return_seconds, persistent_only, automatic: false }))?;
    if has_surplus {
        note!("the brokers {action}; they go on without this command, until `rebalance --stop`");
    }
    let (balance, run) =
        follow(broker).context("the result is unknown; `rebalance --dry-run` shows the connections")?;
    tell_missing(&balance.missing);
    let said = say(&answer(asked, &balance.json, || result(&balance, &run)));
    ensure!(run.state == RunState::Balanced, "{}", printable(&run.message));
    said
}

/// Waits for the end of the rebalance.
#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn follow(broker: &AdminClient) -> Result<(Verbatim<Balance>, RebalanceRun)> {
    let mut told_at = Instant::now();
    loop {
        sleep(POLL_INTERVAL);
        let balance = broker.verbatim(get_rebalance())?;
        let run = balance.run.clone().context("the broker that ran the rebalance has restarted")?;
        if run.state != RunState::Running {
            return Ok((balance, run));
        }
        if told_at.elapsed() >= PROGRESS_INTERVAL {
            told_at = Instant::now();
            let counts: Vec<String> = balance.nodes.iter().map(|node| node.connections.to_string()).collect();
            note!("{} after {} disconnects", counts.join("/"), run.disconnects);
        }
    }
}

fn action(balance: &Balance, rate: u32) -> String {
    format!("move a surplus of {} connections, with at most {rate} disconnects a second", balance.surplus)
}

fn outlook(balance: &Balance, rate: u32) -> String {
    let shares =
        table!(&balance.nodes, |node| [("NODE", node.node), ("CONNECTIONS", node.connections), ("SHARE", node.share)]);
    let next = match (&balance.run, &balance.obstacle) {
        (Some(run), _) if run.state == RunState::Running => {
            format!("{} runs a rebalance, with {} disconnects so far", run.node, run.disconnects)
        }
        (_, Some(obstacle)) => format!("no client is moved while {obstacle}"),
        _ if balance.balanced => "the connections are balanced".to_owned(),
        _ => format!("a rebalance would {}", action(balance, rate)),
    };
    let last = balance.run.as_ref().and_then(|run| {
        Some(format!("the last rebalance ended {} ago: {}\n", ago(run.ended_at_ms?), printable(&run.message)))
    });
    format!("{shares}{}{}\n", last.unwrap_or_default(), printable(&next))
}

fn result(balance: &Balance, run: &RebalanceRun) -> String {
    let nodes = table!(&balance.nodes, |node| [
        ("NODE", node.node),
        ("BEFORE", run.before.get(&node.node)),
        ("AFTER", node.connections),
    ]);
    let seconds = run.ended_at_ms.unwrap_or_default().saturating_sub(run.started_at_ms) / 1000;
    format!("{nodes}{} after {} disconnects in {seconds} s\n", run.state.name(), run.disconnects)
}
