//! The words for what an administrator has done. The log has the request itself.

use axum::http::Method;
use percent_encoding::percent_decode_str;

/// A request that changes something.
pub(super) struct Action<'r> {
    pub method: &'r Method,
    pub path: &'r str,
    pub query: &'r str,
}

/// As in "asked to delete" and "deleted".
pub(super) struct Verb {
    pub infinitive: &'static str,
    pub past: &'static str,
}

impl Action<'_> {
    /// The verb and its object; `None` if there is no such route. `detail` is what the handler has added.
    pub(super) fn words(&self, detail: Option<&str>) -> Option<(Verb, String)> {
        let levels: Vec<&str> = self.path.strip_prefix("/api/v1/")?.split('/').collect();
        let named = |level: &str| format!("\"{}\"", decoded(level));
        let given = |key: &str| format!("\"{}\"", self.parameter(key).unwrap_or_default());
        let optional = |words: &str, key: &str| match self.parameter(key) {
            Some(value) => format!(" {words} \"{value}\""),
            None => String::new(),
        };
        let client = levels.get(1).map_or_else(|| given("client_id"), |level| named(level));
        let discard = match self.parameter("discard").as_deref() {
            Some("true") => ", allowing its messages to be discarded",
            _ => "",
        };
        let (infinitive, past, object) = match (self.method.as_str(), &levels[..]) {
            ("POST", ["bans"]) => {
                let ban = detail.map_or("a client", |ban| ban.trim_start_matches("ban of "));
                return Some((Verb { infinitive: "ban", past: "banned" }, ban.to_owned()));
            }
            ("DELETE", ["bans"]) => {
                let kind = self.parameter("kind").unwrap_or_default().replace('_', " ");
                ("lift", "lifted", format!("the ban of the {kind} {}", given("value")))
            }
            ("DELETE", ["client"] | ["clients", _]) => ("disconnect", "disconnected", format!("the client {client}")),
            ("DELETE", ["session"] | ["sessions", _]) => ("end", "ended", format!("the session of {client}")),
            ("POST", ["session", "drop"]) => {
                ("drop", "dropped", format!("the first message of {}", given("client_id")))
            }
            ("POST", ["session", "purge"]) => ("purge", "purged", format!("the queue of {}", given("client_id"))),
            ("DELETE", ["suspensions"]) => {
                let (session, user) = (optional("of the session", "client_id"), optional("of the user", "user"));
                ("end", "ended", format!("the suspended subscriptions{session}{user}"))
            }
            ("DELETE", ["absent-sessions"]) => {
                let (pattern, seconds) = (optional("like", "client_id"), self.parameter("absent_seconds"));
                (
                    "prune",
                    "pruned",
                    format!("the sessions{pattern} that were away for {} s", seconds.unwrap_or_default()),
                )
            }
            ("PUT", ["queues"]) => ("set", "set", "the limits of session queues".to_owned()),
            ("POST" | "PATCH", ["retained"]) => ("import", "imported", "retained messages".to_owned()),
            ("DELETE", ["retained"]) => ("clear", "cleared", format!("the retained messages of {}", given("filter"))),
            ("DELETE", ["retained", topic]) => {
                ("delete", "deleted", format!("the retained message of {}", named(topic)))
            }
            ("PUT", ["message-queues", name]) => ("declare", "declared", format!("the queue {}{discard}", named(name))),
            ("DELETE", ["message-queues", name]) => {
                ("delete", "deleted", format!("the queue {}{discard}", named(name)))
            }
            ("POST", ["message-queues", name, "purge"]) => {
                ("purge", "purged", format!("the queue {}{}", named(name), optional("for the group", "group")))
            }
            ("POST", ["message-queues", name, "redrive"]) => {
                ("redrive", "redrove", format!("the dead letters of {}", named(name)))
            }
            ("POST", ["message-queues", name, "groups", group, "seek"]) => {
                ("move", "moved", format!("the position of the group {} in the queue {}", named(group), named(name)))
            }
            ("POST", ["message-queues", name, "groups", group, "reject"]) => {
                ("reject", "rejected", format!("a message of the group {} in the queue {}", named(group), named(name)))
            }
            ("POST", ["cluster", "bootstrap"]) => ("begin", "began", "a new cluster".to_owned()),
            ("POST", ["cluster", "finalize"]) => ("finalize", "finalized", "the upgrade".to_owned()),
            ("POST", ["cluster", "members", name, "leave"]) => {
                ("begin", "began", format!("the removal of the member {}", named(name)))
            }
            ("DELETE", ["cluster", "members", name, "leave"]) => {
                ("cancel", "cancelled", format!("the removal of the member {}", named(name)))
            }
            ("PUT", ["replication"]) => ("set", "set", "the replication factor".to_owned()),
            ("POST", [job @ ("backup" | "drain" | "rebalance" | "recovery")]) => ("begin", "began", format!("a {job}")),
            ("DELETE", ["rebalance"]) => ("stop", "stopped", "the rebalance".to_owned()),
            ("POST", ["restore"]) => ("restore", "restored", "data from a backup".to_owned()),
            ("DELETE", ["auth", "cache"]) => ("clear", "cleared", "the cached answers of auth.sources".to_owned()),
            ("POST", ["reload"]) => ("reload", "reloaded", "the settings".to_owned()),
            _ => return None,
        };
        let detail = detail.map(|detail| format!(": {detail}")).unwrap_or_default();
        Some((Verb { infinitive, past }, format!("{object}{detail}")))
    }

    fn parameter(&self, key: &str) -> Option<String> {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(name, _)| decoded(name) == key).map(|(_, value)| decoded(&value.replace('+', " ")))
    }
}

/// A part of a URL as people read it.
fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
