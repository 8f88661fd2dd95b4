//! A fleet that is too large for `MqttUser`s: its rules, and the lists that it needs several Secrets for.

use std::collections::BTreeSet;

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};

use super::{Listener, MqttBrokerSpec, Permission};

/// The most Secrets of one list. Brokers read no more files with revocation lists.
pub(crate) const SECRET_PARTS_MAX: usize = 64;

/// The rules and passwords of devices.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Devices {
    /// What each device may do. In a topic filter, `%u` stands for its user name and `%c` for its client id.
    #[schemars(length(max = 64))]
    pub allow: Vec<Permission>,

    /// Topic filters, also with `%u` and `%c`, that a device may neither publish to nor receive from, whatever `allow` says.
    #[schemars(length(max = 64), inner(length(min = 1, max = 1024)))]
    pub deny: Vec<String>,

    /// The user names of devices begin with one of these texts. Other names get none of these rules, and no `MqttUser` of another
    /// namespace can have the name of a device. Unset: any name may be that of a device.
    #[schemars(length(max = 64), inner(length(min = 1, max = 128)))]
    pub user_prefixes: Vec<String>,

    /// Secrets with the parts of a password file. `key` defaults to `passwords`.
    pub passwords: Option<SecretParts>,
}

/// A list in several Secrets.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct SecretParts {
    /// Names of the Secrets. Brokers follow their content while they run; adding or removing a name restarts them one by one.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253)))]
    #[required]
    pub secret_names: Vec<String>,
    /// Key of the file in each Secret.
    #[schemars(length(min = 1, max = 253))]
    pub key: Option<String>,
}

/// The Secrets that brokers see as the files of one folder.
#[derive(Serialize)]
pub(crate) struct SecretFolder<'a> {
    /// Name of the folder and of its volume.
    pub name: String,
    pub secrets: BTreeSet<&'a str>,
    pub key: &'a str,
}

impl Devices {
    /// Whether `userPrefixes` sets this name aside for a device.
    pub(crate) fn reserves(&self, user: &str) -> bool {
        self.user_prefixes.iter().any(|prefix| user.starts_with(prefix))
    }

    /// The folder with the passwords.
    pub(crate) fn password_folder(&self) -> Option<SecretFolder<'_>> {
        Some(self.passwords.as_ref()?.folder("device-passwords".to_owned(), "passwords"))
    }
}

impl SecretParts {
    fn folder<'a>(&'a self, name: String, default_key: &'a str) -> SecretFolder<'a> {
        let secrets = self.secret_names.iter().map(String::as_str).collect();
        SecretFolder { name, secrets, key: self.key.as_deref().unwrap_or(default_key) }
    }
}

impl Listener {
    /// The folder with the revocation lists.
    pub(crate) fn revocation_folder(&self) -> Option<SecretFolder<'_>> {
        Some(self.tls.as_ref()?.revocation_lists.as_ref()?.folder(format!("revoked-{}", self.name), "ca.crl"))
    }
}

impl MqttBrokerSpec {
    /// The folders of the passwords of devices, and of the revocation lists of each listener.
    pub(crate) fn secret_folders(&self) -> impl Iterator<Item = SecretFolder<'_>> {
        let passwords = self.auth.devices.as_ref().and_then(Devices::password_folder);
        passwords.into_iter().chain(self.listeners.iter().filter_map(Listener::revocation_folder))
    }
}
