//! `mqtt-broker ctl events` and `ctl history`: what has happened in the last hours. For people, the newest is at the bottom.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use mqtt_admin_api::monitoring::{ClusterEvent, EventQuery, HistoryPoint, HistoryQuery, get_history, list_events};
use mqtt_runtime::progress::size;
use mqtt_runtime::terminal::printable;
use tokio::time::Instant;

use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, MonitoringQuestion, Output};
use crate::output::{answer, say_line, tell_missing};

/// Pause between two questions of `--follow`.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &MonitoringQuestion) -> Result<String> {
    match question {
        MonitoringQuestion::Events { since, kind, follow: follows, seconds, limit } => {
            let query = EventQuery { seconds: *since, kind: kind.clone(), ..EventQuery::default() };
            if *follows {
                follow(asked.output, broker, &query, *limit, seconds.map(Duration::from_secs))?;
                return Ok(String::new());
            }
            let found =
                broker.list(*limit, |after, limit| list_events(&EventQuery { after, limit, ..query.clone() }))?;
            Ok(answer(asked, &found.json, || events(&found.events)))
        }
        MonitoringQuestion::History { since } => {
            let history = broker.verbatim(get_history(&HistoryQuery { seconds: Some((*since).into()) }))?;
            tell_missing(&history.missing);
            Ok(answer(asked, &history.json, || match &history.points[..] {
                [] => "there is no history yet: the broker has only just started\n".to_owned(),
                all => points(all),
            }))
        }
    }
}

/// Prints the last `limit` events, then each when it appears, and again when it has been repeated.
#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn follow(
    output: Output,
    broker: &AdminClient,
    query: &EventQuery,
    mut limit: usize,
    lasts: Option<Duration>,
) -> Result<()> {
    let (begin, mut shown, mut missing) = (Instant::now(), BTreeSet::new(), Vec::new());
    let state = |event: &ClusterEvent| (event.id.clone(), event.times);
    loop {
        let page = broker.verbatim(list_events(query))?;
        if page.missing != missing {
            tell_missing(&page.missing);
        }
        let events = page.events.iter().zip(page.json_items("events")).take(limit).rev();
        for (event, json) in events.filter(|(event, _)| !shown.contains(&state(event))) {
            say_line(output, json, || line(event))?;
        }
        shown = page.events.iter().map(state).collect();
        (missing, limit) = (page.answer.missing, usize::MAX);
        if lasts.is_some_and(|lasts| begin.elapsed() >= lasts) {
            return Ok(());
        }
        sleep(FOLLOW_INTERVAL);
    }
}

fn time(at_ms: u64) -> String {
    let at = Timestamp::from_millisecond(at_ms as i64);
    at.map(|at| at.strftime("%Y-%m-%d %H:%M:%S").to_string()).unwrap_or_default()
}

fn events(newest_first: &[ClusterEvent]) -> String {
    table!(newest_first.iter().rev(), |event| [
        ("TIME (UTC)", time(event.at_ms)),
        ("NODE", event.node),
        ("SEVERITY", event.severity.name()),
        ("KIND", event.kind),
        ("TIMES", event.times),
        ("WHAT", event.what),
    ])
}

fn line(ClusterEvent { at_ms, node, kind, severity, what, times, .. }: &ClusterEvent) -> String {
    let times = if *times == 1 { String::new() } else { format!(" ({times} times)") };
    printable(&format!("{}  {node}  {:<8}  {kind:<16}  {what}{times}", time(*at_ms), severity.name()))
}

fn points(points: &[HistoryPoint]) -> String {
    let rate = |rate: Option<f64>| rate.map(|rate| format!("{rate:.1}"));
    let bytes = |rate: Option<f64>| rate.map(|rate| size(rate as u64));
    table!(points, |point| [
        ("TIME (UTC)", time(point.at_ms)),
        ("CLIENTS", point.clients),
        ("RECEIVED/S", rate(point.received_per_second)),
        ("SENT/S", rate(point.sent_per_second)),
        ("DROPPED/S", rate(point.dropped_per_second)),
        ("REFUSED/S", rate(point.refused_per_second)),
        ("BYTES IN/S", bytes(point.bytes_received_per_second)),
        ("BYTES OUT/S", bytes(point.bytes_sent_per_second)),
        ("QUEUED", point.queued_messages),
        ("NODES COUNTED", if point.complete { "all" } else { "not all" }),
    ])
}
