//! The released volumes and databases of an `MqttBroker`.

use serde::{Deserialize, Serialize};

use super::SecretKey;

/// Volumes of the brokers.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Persistence {
    /// Size of each broker's volume. It can grow where the storage class allows it, never shrink: it may be lowered only to what
    /// the claims of the volumes ask for (`status.volumeSize`).
    #[serde(default = "default_size")]
    pub size: String,

    /// Storage class of the volumes. Defaults to the default class of the Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,

    /// What happens to the volumes when the MqttBroker is deleted.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// What happens to the volumes when the MqttBroker is deleted.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionPolicy {
    /// The volumes stay. A new MqttBroker with the same name uses them again.
    #[default]
    Retain,
    /// The volumes are deleted too.
    Delete,
}

impl Default for Persistence {
    fn default() -> Self {
        Self { size: default_size(), storage_class_name: None, deletion_policy: DeletionPolicy::default() }
    }
}

/// A database that keeps the state of the brokers: one of the two.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct Storage {
    /// PostgreSQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<Database>,
    /// Redis or Valkey, which must write everything to disk before it answers (`appendfsync always`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis: Option<Database>,
    /// What all brokers together may store in the database, such as `20Gi`; each gets an equal part of at least 16Mi. PostgreSQL's volume
    /// needs half as much again, and room for its WAL. A change reaches the brokers while they run. Unset: `maxmemory` of Redis, or else
    /// each broker assumes 8Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub size: Option<String>,
}

impl Storage {
    /// The database and what it is called. None only in a resource that no rule has checked.
    pub fn database(&self) -> Option<(&Database, &'static str)> {
        let postgres = self.postgres.as_ref().map(|database| (database, "PostgreSQL"));
        postgres.or_else(|| self.redis.as_ref().map(|database| (database, "Redis")))
    }
}

/// A database, and the part of it that belongs to this resource.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Database {
    /// Secret with the URL, such as `postgres://USER:PASSWORD@HOST/DATABASE`. `key` defaults to `uri`. When the URL changes, the brokers
    /// are restarted one by one; it must lead to the same data.
    pub url_secret: SecretKey,

    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts; for
    /// PostgreSQL, only with `sslmode=verify-ca` or `verify-full`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// The schema in PostgreSQL, or the beginning of all keys in Redis. Two MqttBrokers must not have the same. Defaults to a name that is
    /// made from namespace and name of this resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,

    /// Use a server that may forget what it has confirmed when its machine fails. Acknowledged messages can be lost then. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_weaker: Option<bool>,
}

fn default_size() -> String {
    "1Gi".to_owned()
}

released!(Persistence, DeletionPolicy, Storage, Database);
