//! The keys of Secrets that an `MqttBroker` names, and which of them brokers have to mount.

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use mqtt_settings::secrets::{CA_KEY, JWKS_KEY, SecretKey, SourceSecret, TOKEN_KEY};

use super::{AuthSource, Jwt, MqttBrokerSpec, Provisioning, URL_KEY};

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
        for (name, key) in self.mounted_secrets().chain(url) {
            named.entry(name.to_owned()).or_default().insert(key.to_owned());
        }
        named
    }

    /// The Secrets that brokers read files from for logins and for their database, with the key of each file.
    pub(crate) fn mounted_secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let jwt = self.auth.jwt.iter().flat_map(Jwt::secrets);
        let sources = self.auth.sources.iter().flat_map(AuthSource::secrets);
        let http = self.auth.http.iter().flat_map(|one| [(&one.ca_secret, CA_KEY), (&one.token_secret, TOKEN_KEY)]);
        let database = self.database().map(|(database, _)| (&database.ca_secret, CA_KEY));
        let provisioning = self.auth.provisioning.iter().flat_map(Provisioning::secrets);
        http.chain(database)
            .filter_map(|(secret, key)| Some(secret.as_ref()?.or(key)))
            .chain(jwt)
            .chain(sources)
            .chain(provisioning)
    }
}
