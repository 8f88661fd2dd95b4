//! What running pods need of the password file and the access control list that the operator makes. Pure.
//!
//! All pods share these files, and get a change at once, while each keeps its listeners and mounts until it is replaced.

use std::collections::BTreeSet;

use kube::ResourceExt;
use serde_json::Value;

use crate::broker::{build::USERS_DIR, config_files, observe::Observed, pod_life::Life};

/// The needs of all pods that have started with the operator's access control list.
#[derive(Debug, Default)]
pub(crate) struct AuthNeeds {
    /// There is such a pod.
    pub acls: bool,
    /// One takes users from client certificates.
    pub certificate_users: bool,
    /// One would not start again without the keys of ServiceAccount tokens.
    pub token_keys: bool,
    /// One has anonymous clients, and asks no source for their rights.
    pub anonymous_rules: bool,
    /// The pod ports that admit anonymous clients.
    pub anonymous_ports: BTreeSet<i32>,
}

impl AuthNeeds {
    pub(crate) fn of(observed: &Observed) -> Self {
        let mut needs = Self::default();
        for (_, pod) in observed.pods.iter().filter(|(_, pod)| Life::of(pod, observed.at) != Life::NeverStarted) {
            let text = observed.config_map.as_deref().and_then(|map| config_files::of_pod(map, pod));
            let Some(config) = text.and_then(|text| serde_yaml::from_str::<Value>(text).ok()) else { continue };
            let read = observed.reloads.get(&pod.name_any()).and_then(|reload| reload.config_sha256.as_ref());
            needs.add(&config, read.is_none_or(|read| *read == config_files::sha256(text)));
        }
        needs
    }

    fn add(&mut self, config: &Value, is_loaded: bool) {
        let auth = &config["auth"];
        let is_generated = |path: &Value| path.as_str().is_some_and(|path| path.starts_with(USERS_DIR));
        if !is_generated(&auth["acl_file"]) {
            return;
        }
        self.acls = true;
        self.token_keys |= auth["jwt"].as_array().into_iter().flatten().any(|one| is_generated(&one["jwks_file"]));
        let asks_sources = is_loaded && ["sources", "no_match"].into_iter().any(|key| auth.get(key).is_some());
        for listener in config["listeners"].as_array().into_iter().flatten() {
            self.certificate_users |= listener["tls"]["user_from"] == "cn";
            if listener["allow_anonymous"] == true {
                self.anonymous_rules |= !asks_sources;
                self.anonymous_ports.extend(port(listener));
            }
        }
    }
}

fn port(listener: &Value) -> Option<i32> {
    listener["url"].as_str()?.rsplit_once(':')?.1.split('/').next()?.parse().ok()
}
