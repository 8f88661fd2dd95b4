//! Where brokers keep their state: on volumes, or in a database.

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::SecretKey;
use crate::kubernetes::quantity;

/// Volumes of the brokers.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("!has(self.maxSize) || isQuantity(self.maxSize) && (!isQuantity(self.size) || !quantity(self.maxSize).isLessThan(quantity(self.size)))")
        .message("persistence.maxSize must be a quantity of at least persistence.size: raise it, or remove it")
)]
pub(crate) struct Persistence {
    /// Size of each broker's volume. It can grow where the storage class allows it, never shrink: after a lower value, the volumes
    /// keep their size (`status.volumeSize`), and new ones get as much.
    #[serde(default = "default_size")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(
        validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))")
            .message("persistence.size must be a positive quantity such as 1Gi")
    )]
    pub size: String,

    /// Lets the volumes grow by themselves up to this size: all double when one is 80 % full. The storage class must allow expansion.
    /// Unset, they grow only with `size`.
    #[schemars(length(min = 1, max = 32))]
    pub max_size: Option<String>,

    /// Storage class of the volumes. Defaults to the default class of the Kubernetes cluster. A change applies to new claims, and
    /// `kubectl mqtt replace-volumes` replaces the others.
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,

    /// What happens to the volumes when the MqttBroker is deleted.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// What happens to the volumes when the MqttBroker is deleted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DeletionPolicy {
    /// The volumes stay. A new MqttBroker with the same name uses them again.
    #[default]
    Retain,
    /// The volumes are deleted too.
    Delete,
}

impl Default for Persistence {
    fn default() -> Self {
        Self {
            size: default_size(),
            max_size: None,
            storage_class_name: None,
            deletion_policy: DeletionPolicy::default(),
        }
    }
}

fn default_size() -> String {
    "1Gi".to_owned()
}

/// A database that keeps the state of the brokers: one of the two.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.postgres) != has(self.redis)")
        .message("storage needs one database: set either postgres or redis"),
    validation = Rule::new("has(self.postgres) == has(oldSelf.postgres)")
        .message("storage can't change to another kind of database at once: remove storage, wait until the brokers have moved to volumes, then name the other one")
)]
pub(crate) struct Storage {
    /// PostgreSQL.
    pub postgres: Option<Database>,
    /// Redis or Valkey, which must write everything to disk before it answers (`appendfsync always`).
    pub redis: Option<Database>,
    /// What all brokers together may store in the database, such as `20Gi`; each gets an equal part of at least 16Mi. PostgreSQL's volume
    /// needs half as much again, and room for its WAL. A change reaches the brokers while they run. Unset: `maxmemory` of Redis, or else
    /// each broker assumes 8Gi.
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(
        validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))")
            .message("storage.size must be a positive quantity such as 20Gi")
    )]
    pub size: Option<String>,
}

impl Storage {
    /// The bytes of `size` for one of so many brokers.
    pub(crate) fn bytes_per_broker(&self, brokers: i32) -> Option<i128> {
        Some(quantity::milli(self.size.as_ref()?)? / 1000 / i128::from(brokers.max(1)))
    }

    /// The database and what it is called. None only in a resource that no rule has checked.
    pub(crate) fn database(&self) -> Option<(&Database, &'static str)> {
        let postgres = self.postgres.as_ref().map(|database| (database, "PostgreSQL"));
        postgres.or_else(|| self.redis.as_ref().map(|database| (database, "Redis")))
    }
}

/// A database, and the part of it that belongs to this resource.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.schema) == has(oldSelf.schema) && (!has(self.schema) || self.schema == oldSelf.schema)")
        .message("storage: schema can't change, the state of the brokers is there: make a new MqttBroker to use another")
)]
pub(crate) struct Database {
    /// Secret with the URL, such as `postgres://USER:PASSWORD@HOST/DATABASE`. `key` defaults to `uri`. When the URL changes, the brokers
    /// are restarted one by one; it must lead to the same data.
    pub url_secret: SecretKey,

    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts; for
    /// PostgreSQL, only with `sslmode=verify-ca` or `verify-full`.
    pub ca_secret: Option<SecretKey>,

    /// The schema in PostgreSQL, or the beginning of all keys in Redis. Two MqttBrokers must not have the same. Defaults to a name that is
    /// made from namespace and name of this resource.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(
        validation = Rule::new("self.matches('^[a-z0-9_]+$')")
            .message("storage: schema must hold only small letters, digits and '_'")
    )]
    pub schema: Option<String>,

    /// Use a server that may forget what it has confirmed when its machine fails. Acknowledged messages can be lost then. Defaults to false.
    pub accept_weaker: Option<bool>,
}

/// Key of the URL, unless the resource names another. CloudNativePG and service bindings call it so.
pub(crate) const URL_KEY: &str = "uri";
