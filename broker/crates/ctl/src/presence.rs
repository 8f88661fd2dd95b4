//! `mqtt-broker ctl presence`.

use anyhow::Result;
use mqtt_admin_api::presence::{PresenceQuery, PresenceState, count_presence, list_presence};
use mqtt_runtime::note;

use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, PresenceArguments};
use crate::output::answer;
use crate::table::ago;

pub(crate) fn ask(asked: &CtlArguments, broker: &AdminClient, wanted: &PresenceArguments) -> Result<String> {
    if wanted.count {
        let found = broker.verbatim(count_presence())?;
        return Ok(answer(asked, &found.json, || format!("{} online, {} offline\n", found.online, found.offline)));
    }
    let state = wanted.online.then_some(PresenceState::Online).or(wanted.offline.then_some(PresenceState::Offline));
    let found = broker.list(wanted.limit, |after, limit| {
        list_presence(&PresenceQuery { state, search: wanted.search.clone().unwrap_or_default(), after, limit })
    })?;
    if found.clients.is_empty() && broker.ask(count_presence()).is_ok_and(|count| count.online + count.offline == 0) {
        note!(
            "no client has a state; if clients are connected, check that the brokers have \
             `presence: {{ enabled: true }}`"
        );
    }
    Ok(answer(asked, &found.json, || {
        table!(&found.clients, |one| [
            ("CLIENT", one.client_id),
            ("STATE", one.state.name()),
            ("FOR", ago(one.since_ms)),
            ("USER", one.user),
            ("ADDRESS", one.address),
            ("REASON", one.detail.as_ref().map_or(one.reason.clone(), |detail| format!("{}: {detail}", one.reason))),
        ])
    }))
}
