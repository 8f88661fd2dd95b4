//! Asks the brokers whom they serve and refuse, so that old and new pods can be compared (`plan::gate`).

use std::collections::BTreeSet;

use kube::ResourceExt;
use mqtt_admin_api::{
    clients::{ClientQuery, ClientRefusal, ConnectedClient, RefusalQuery, list_clients, list_refusals},
    limits::ADMIN_PAGE_MAX,
};

use super::Observed;
use crate::{
    broker::{names::RESTART_HASH_ANNOTATION, plan::gate::trial::restart_hash_of},
    broker_client::BrokerClient,
};

/// One page of each list, which in a large fleet is a sample.
#[derive(Clone, Debug, Default)]
pub(crate) struct Traffic {
    /// The first by client id.
    pub clients: Vec<ConnectedClient>,
    /// The newest first.
    pub refusals: Vec<ClientRefusal>,
}

/// The brokers are asked only while there is more than one template.
pub(super) async fn during_a_roll(observed: &Observed, client: &BrokerClient) -> Result<Traffic, String> {
    let trial = observed.record().and_then(|record| record.trial);
    let next = observed.stateful_set.as_ref().and_then(|set| Some(&set.spec.as_ref()?.template));
    let templates = next.into_iter().chain(trial.as_ref().map(|trial| &trial.fallback)).map(restart_hash_of);
    let of_pods = observed.pods.iter().filter_map(|(_, pod)| pod.annotations().get(RESTART_HASH_ANNOTATION));
    if BTreeSet::from_iter(templates.chain(of_pods.map(String::as_str))).len() < 2 {
        return Err("the roll has only begun".to_owned());
    }
    let (address, token) = observed.serving_broker().ok_or("no broker that serves has answered")?;
    // In this order, a client that was refused and has got in elsewhere is in both lists.
    let refusals = list_refusals(&RefusalQuery { limit: Some(ADMIN_PAGE_MAX), ..RefusalQuery::default() });
    let refusals = client.ask(address, &token, &refusals).await.map_err(|error| error.to_string())?.refusals;
    let clients = list_clients(&ClientQuery { limit: Some(ADMIN_PAGE_MAX), ..ClientQuery::default() });
    let clients = client.ask(address, &token, &clients).await.map_err(|error| error.to_string())?.clients;
    Ok(Traffic { clients, refusals })
}
