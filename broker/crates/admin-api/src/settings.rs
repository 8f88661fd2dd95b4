//! The settings of a node and of the cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of a reload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Report {
    /// SHA-256 of the configuration file that was read, by which the operator knows whether its latest version has
    /// arrived.
    pub config_sha256: Option<String>,
    /// SHA-256 of the password file that was read, or of its parts together, by which the operator knows whether a new user can connect.
    pub users_sha256: Option<String>,
    /// Settings that were read and are in force.
    pub reloaded: Vec<String>,
    /// Keys whose new values need a restart.
    pub restart_needed: Vec<String>,
    /// Errors; the previous settings stay in force.
    pub failed: Vec<String>,
}
