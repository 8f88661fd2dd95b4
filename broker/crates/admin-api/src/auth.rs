//! The sources of logins and rights: their health, their caches, and what they have decided.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::topics::TopicName;

/// Where a broker says, without a token, in which file it has generated its admin token.
pub const TOKEN_FILE_PATH: &str = "/token-file";

/// The name of that file. A client reads no other, whatever the server at this port says.
pub fn generated_token_name(port: u16) -> String {
    format!("admin-token-{port}")
}

operations! {
    /// The sources of logins and rights in their order, each as every node sees it.
    list_auth_sources: GET "/auth/sources" {
        answer: 200 AuthSources,
    }

    /// Has this node repeat the last login that each server or database has accepted, to find out whether clients could log in again.
    ///
    /// A refusal counts as an answer. The operator asks this before it replaces a pod.
    probe_auth_sources: POST "/auth/probe" {
        answer: 200 AuthProbe,
    }

    /// Has all nodes forget what sources have answered about a user, or about all users.
    ///
    /// The next PUBLISH, SUBSCRIBE or login asks again. The logins, subscriptions and wills of connected clients are checked again after the
    /// answer, one client after another. 503 if a node has not answered; repeat it then.
    clear_auth_cache: DELETE "/auth/cache" {
        query: CacheQuery,
        answer: 200 ClearedCache,
    }

    /// The sources and rules that have decided for a connected client, or for the connected subscribers of a topic.
    ///
    /// Give `client_id`, `topic` or both. The list is empty without `auth.sources`.
    list_auth_decisions: GET "/auth/decisions" {
        query: DecisionQuery,
        answer: 200 AuthDecisions,
        openapi: { "x-at-least-one-of": ["client_id", "topic"] },
    }
}

/// The sources of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuthSources {
    /// Ordered by position and node.
    pub sources: Vec<AuthSource>,
    /// The members that did not answer in time, and are missing here.
    pub missing: Vec<String>,
}

/// One source on one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuthSource {
    /// The node.
    pub node: String,
    /// Its place in the order, from 1.
    pub position: usize,
    /// Its name.
    pub name: String,
    /// Its kind, such as `http`.
    pub kind: String,
    /// It decides about logins.
    pub logins: bool,
    /// It decides about topics.
    pub topics: bool,
    /// Why it does not answer; null while it does.
    pub error: Option<String>,
    /// Requests that have ended since it was configured.
    pub requests: u64,
    /// Those without an answer.
    pub failures: u64,
    /// Requests in flight.
    pub in_flight: usize,
    /// Requests that wait because of `requests_max`.
    pub waiting: usize,
    /// Answers in its cache.
    pub cached: usize,
}

/// What the repeated logins have shown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuthProbe {
    /// The names of the sources that have not answered. The list of sources has their errors.
    pub unavailable: Vec<String>,
}

/// Whose answers are forgotten.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CacheQuery {
    /// Only those about this user. A client without a user name is `client:CLIENT_ID`.
    pub user: Option<String>,
}

/// What was forgotten.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClearedCache {
    /// The number of answers.
    pub answers: usize,
    /// The number of nodes.
    pub nodes: usize,
}

/// The decisions that are asked for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DecisionQuery {
    /// Those for this client: its login, its subscriptions, and the topics of its recent messages.
    pub client_id: Option<String>,
    /// Those about this topic.
    #[schemars(with = "Option<TopicName>")]
    pub topic: Option<String>,
}

/// Some decisions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuthDecisions {
    /// At most 50, ordered by client id.
    pub decisions: Vec<AuthDecision>,
    /// There are further ones.
    pub more: bool,
    /// The members that did not answer in time, and are missing here.
    pub missing: Vec<String>,
}

/// One decision for a connected client.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuthDecision {
    /// The client id.
    pub client_id: String,
    /// `login`, `publish` or `subscribe`.
    pub action: String,
    /// The topic or the filter; empty for a login.
    pub topic: String,
    /// Whether the client may.
    pub allowed: bool,
    /// The source and the rule, in words.
    pub why: String,
}
