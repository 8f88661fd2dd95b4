//! Rules for topics as a source. They have no CEL, whose estimated cost would grow with their greatest number.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A rule, which applies if all of its conditions hold.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicRule {
    /// What the rule decides.
    pub permission: Decision,

    /// What the rule is about. Defaults to `All`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<RuleAction>,

    /// Topic filters, which may have placeholders. `eq X` stands for the very text X. Unset: every topic, also those that begin with `$`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<String>>,

    /// The user name must be this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,

    /// The client id must be this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clientid: Option<String>,

    /// The user name must contain a match of this regular expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username_re: Option<String>,

    /// The client id must contain a match of this regular expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clientid_re: Option<String>,

    /// The client must have one of these addresses, or be in one of these networks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipaddr: Option<Vec<String>>,

    /// The login must have given the client these attributes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_attrs: Option<BTreeMap<String, String>>,

    /// The QoS must be one of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(inner(range(min = 0, max = 2)))]
    pub qos: Option<Vec<i32>>,

    /// The retain flag must be this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retain: Option<bool>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Allow,
    Deny,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RuleAction {
    Publish,
    Subscribe,
    All,
}
