//! Refuses fields that the brokers' image is known not to understand. An unknown image is tried on one pod, as with any edit.

use serde_json::{Value, json};

use super::{Invalid, ValidationError};
use crate::{broker::history::History, resources::MqttBrokerSpec};

/// The newest cluster version that release 0.6 supports. The tag of an image need not tell its release.
const CLUSTER_VERSION_OF_0_6: u32 = 7;

const AUTH_FIELDS: [&str; 6] =
    ["sources", "noMatch", "disconnectOnDenial", "deniedWill", "unverifiedUserNames", "ignoredRuleFields"];
const JWT_FIELDS: [&str; 14] = [
    "anyIssuer",
    "anyAudience",
    "secret",
    "secretBase64",
    "publicKey",
    "allowPlainHttp",
    "tokenFrom",
    "userFrom",
    "claims",
    "requireExpiry",
    "disconnectAtExpiry",
    "publishClaim",
    "subscribeClaim",
    "aclClaim",
];

pub(crate) fn check(spec: &MqttBrokerSpec, image: &str, history: &History) -> Result<(), Invalid> {
    if history.cluster_version_max(image).is_none_or(|max| max >= CLUSTER_VERSION_OF_0_6) {
        return Ok(());
    }
    let mut errors = Vec::new();
    let mut refuse = |path: &str, object: Value, fields: &[&str]| {
        errors.extend(fields.iter().filter(|field| object.get(field).is_some()).map(|field| ValidationError {
            field: format!("spec.{path}.{field}"),
            message: format!(
                "needs brokers of 0.6.0 or later, and {image} is older: name a newer version, or remove the field"
            ),
        }));
    };
    refuse("auth", json!(spec.auth), &AUTH_FIELDS);
    refuse("auth.http", json!(spec.auth.http), &["allowPlainHttp"]);
    refuse("presence", json!(spec.presence), &["emqxEvents"]);
    for (index, issuer) in spec.auth.jwt.iter().enumerate() {
        refuse(&format!("auth.jwt[{index}]"), json!(issuer), &JWT_FIELDS);
    }
    if errors.is_empty() { Ok(()) } else { Err(Invalid(errors)) }
}
