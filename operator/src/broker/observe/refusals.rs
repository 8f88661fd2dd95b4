//! Asks the brokers which logins they have refused, so that old and new pods can be compared (`plan::serving`).

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;
use mqtt_admin_api::clients::{ClientRefusal, RefusalQuery, list_refusals};

use super::Observed;
use crate::{
    broker::names::RESTART_HASH_ANNOTATION,
    broker_client::{BrokerClient, BrokerError},
};

/// The reason codes of a refused login: Bad User Name or Password, Not Authorized, and Bad Authentication Method.
const LOGIN_REFUSED: [u8; 3] = [0x86, 0x87, 0x8c];
/// The most refusals that are read, which is one page.
const REFUSALS_MAX: usize = 1000;

/// A client that could not connect.
#[derive(Clone, Debug)]
pub(crate) struct Refused {
    pub refusal: ClientRefusal,
    /// Its login was refused although its user has a connection. Of other clients, nobody knows whether they could ever log in.
    pub is_admitted_elsewhere: bool,
}

/// The latest ones, while pods have different templates.
pub(super) async fn during_a_roll(observed: &Observed, client: &BrokerClient) -> Result<Vec<Refused>, BrokerError> {
    let templates: BTreeSet<_> =
        observed.pods.iter().map(|(_, pod)| pod.annotations().get(RESTART_HASH_ANNOTATION)).collect();
    let Some((address, token)) = observed.serving_broker().filter(|_| templates.len() > 1) else {
        return Ok(Vec::new());
    };
    let latest = list_refusals(&RefusalQuery { limit: Some(REFUSALS_MAX), ..RefusalQuery::default() });
    let mut refusals = client.ask(address, &token, &latest).await?.refusals;
    refusals.retain(|refusal| refusal.event == "refused");
    if refusals.is_empty() {
        return Ok(Vec::new());
    }
    let connections = match client.connections_by_user(&[address], &token).await {
        // Such a fleet is large enough for the brokers' own fault about refusals.
        Err(BrokerError::TooManyUsers(_)) => BTreeMap::new(),
        connections => connections?.by_user,
    };
    let judge = |refusal: ClientRefusal| Refused {
        is_admitted_elsewhere: LOGIN_REFUSED.contains(&refusal.reason_code)
            && connections.get(&refusal.user) > Some(&0),
        refusal,
    };
    Ok(refusals.into_iter().map(judge).collect())
}
