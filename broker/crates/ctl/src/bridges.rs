//! `mqtt-broker ctl bridges`.

use anyhow::Result;
use mqtt_admin_api::bridges::{Bridge, list_bridges};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;

use crate::admin_client::AdminClient;
use crate::flags::CtlArguments;
use crate::output::answer;
use crate::status::findings;
use crate::table::{ago, duration};

pub(crate) fn list(asked: &CtlArguments, broker: &AdminClient) -> Result<String> {
    let all = broker.verbatim(list_bridges())?;
    for prefix in &all.omitted {
        note!("some bridges may be left out: too many retained topics begin with $bridges/{}", printable(prefix));
    }
    Ok(answer(asked, &all.json, || {
        let table = table!(&all.bridges, |bridge| [
            ("BRIDGE", bridge.name),
            ("STATE", bridge.status.state.name()),
            ("QUEUE", bridge.status.queue),
            ("BACKLOG", bridge.backlog),
            ("OLDEST", bridge.oldest_age_seconds.map(duration)),
            ("WRITTEN", bridge.status.written),
            ("FILTERED", bridge.status.filtered),
            ("REJECTED", bridge.status.rejected),
            ("TARGET", bridge.status.target),
        ]);
        let errors: String = all.bridges.iter().filter_map(error).collect();
        table + &errors + &findings(all.bridges.iter().filter_map(|bridge| bridge.finding.as_ref()))
    }))
}

/// The present error of a bridge, or else its last.
fn error(Bridge { name, status, .. }: &Bridge) -> Option<String> {
    let last = || Some(format!("{} ago: {}", ago(status.last_error_at_ms?), status.last_error.as_ref()?));
    Some(format!("{}: {}\n", printable(name), printable(&status.error.clone().or_else(last)?)))
}
