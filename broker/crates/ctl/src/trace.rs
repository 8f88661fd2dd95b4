//! `mqtt-broker ctl trace`: the packets of a client or of some topics, as they happen.

use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use mqtt_admin_api::subscriptions::{TraceQuery, Traced, Way, read_trace};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;
use tokio::time::Instant;

use crate::admin_client::AdminClient;
use crate::flags::Output;
use crate::output::{counted, say_line, tell_missing};
use crate::table::time_of_day;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
pub(crate) fn follow(output: Output, broker: &AdminClient, mut query: TraceQuery, lasts: Duration) -> Result<()> {
    let (begin, mut missing) = (Instant::now(), Vec::new());
    loop {
        let trace = broker.verbatim(read_trace(&query))?;
        if trace.missing != missing {
            tell_missing(&trace.missing);
        }
        if trace.left_out > 0 {
            note!("{} left out here, because there were too many; narrow the trace", counted(trace.left_out, "line"));
        }
        for (event, json) in trace.events.iter().zip(trace.json_items("events")) {
            say_line(output, json, || line(event))?;
        }
        (query.after, missing) = (Some(trace.answer.next), trace.answer.missing);
        if begin.elapsed() >= lasts {
            return Ok(());
        }
        sleep(POLL_INTERVAL);
    }
}

fn line(Traced { node, at_ms, client_id, way, packet, topic, what, .. }: &Traced) -> String {
    let arrow = match way {
        Way::FromClient => "<",
        Way::ToClient => ">",
        _ => "|",
    };
    let space = if topic.is_empty() { "" } else { " " };
    printable(&format!("{} {node} {client_id} {arrow} {packet}{space}{topic}  {what}", time_of_day(*at_ms)))
}
