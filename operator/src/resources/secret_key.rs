//! The keys of Secrets that an `MqttBroker` names, and which of them brokers have to mount.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_settings::render::secrets;
pub(crate) use mqtt_settings::secrets::{CA_KEY, SecretKey, SourceSecret, TOKEN_KEY};

use super::{MqttBrokerSpec, Provisioning, URL_KEY};

impl MqttBrokerSpec {
    /// The Secrets that the resource names, with the keys that the brokers need.
    pub(crate) fn named_secrets(&self) -> BTreeMap<String, BTreeSet<String>> {
        let auth = &self.auth;
        let tls = || self.listeners.iter().filter_map(|listener| listener.tls.as_ref());
        let shown = tls().flat_map(|tls| tls.secret_names()).flat_map(|name| [(name, "tls.crt"), (name, "tls.key")]);
        let authorities = tls().filter_map(|tls| tls.client_ca.as_ref()).map(|ca| (&ca.secret_name, ca.key.as_str()));
        let passwords = auth.passwords.iter().map(|secret| (&secret.secret_name, secret.key.as_str()));
        let acls = auth.acls.iter().map(|secret| (&secret.secret_name, secret.key.as_str()));
        let mut named: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (name, key) in shown.chain(authorities).chain(passwords).chain(acls) {
            named.entry(name.clone()).or_default().insert(key.to_owned());
        }
        let url = self.database().map(|(database, _)| database.url_secret.or(URL_KEY));
        for (name, key) in self.mounted_secrets().into_iter().chain(secrets(&url)) {
            named.entry(name).or_default().insert(key);
        }
        named
    }

    /// The Secrets that brokers read files from for logins and for their database, with the key of each file.
    pub(crate) fn mounted_secrets(&self) -> Vec<(String, String)> {
        let auth = &self.auth;
        let database = self.database().and_then(|(database, _)| database.ca_secret.as_ref()).map(|ca| ca.or(CA_KEY));
        let provisioning = Vec::from_iter(auth.provisioning.iter().flat_map(Provisioning::secrets));
        [secrets(&auth.http), secrets(&database), secrets(&auth.jwt), secrets(&auth.sources), secrets(&provisioning)]
            .concat()
    }
}
