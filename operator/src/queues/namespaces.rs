//! Whether the namespaces of queues still exist. A Role can't grant a watch on them, so a round asks once for each.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};

use crate::broker::names::Names;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Active,
    Terminating,
    /// It does not exist, or has lost the operator's Role, which is deleted with it.
    Gone,
    Unknown,
}

impl Phase {
    pub(super) fn is_deleted(self) -> bool {
        matches!(self, Self::Terminating | Self::Gone)
    }
}

/// The answers of one round.
pub(super) struct Namespaces {
    api: Api<Namespace>,
    of_broker: String,
    phases: BTreeMap<String, Phase>,
}

impl Namespaces {
    pub(super) fn new(broker: &Names, client: &Client) -> Self {
        Self { api: Api::all(client.clone()), of_broker: broker.namespace.clone(), phases: BTreeMap::new() }
    }

    pub(super) async fn phase(&mut self, name: &str) -> Phase {
        let of_broker = self.of_broker.clone();
        match self.ask(name).await {
            Phase::Gone => match self.ask(&of_broker).await {
                // Roles that are not the chart's may allow no look at any namespace.
                Phase::Gone => Phase::Active,
                Phase::Unknown => Phase::Unknown,
                Phase::Active | Phase::Terminating => Phase::Gone,
            },
            phase => phase,
        }
    }

    async fn ask(&mut self, name: &str) -> Phase {
        if let Some(phase) = self.phases.get(name) {
            return *phase;
        }
        let phase = match self.api.get_metadata(name).await {
            Ok(namespace) if namespace.metadata.deletion_timestamp.is_some() => Phase::Terminating,
            Ok(_) => Phase::Active,
            Err(kube::Error::Api(status)) if status.code == 403 || status.code == 404 => Phase::Gone,
            Err(_) => Phase::Unknown,
        };
        self.phases.insert(name.to_owned(), phase);
        phase
    }
}
