//! What a broker says of itself.

pub(crate) use mqtt_admin_api::node::Node;

/// Where a broker has its state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Engine {
    /// On a volume.
    Files,
    /// In PostgreSQL, Redis or Valkey.
    Database,
    /// Nobody says.
    #[default]
    Unknown,
}

impl Engine {
    pub(crate) fn of(node: &Node) -> Self {
        match node.engine.as_str() {
            "files" => Self::Files,
            "postgres" | "redis" => Self::Database,
            _ => Self::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use mqtt_admin_api::node::{Storage, StorageState};

    use super::*;

    #[test]
    fn what_a_node_says_of_itself_is_read() {
        let read = |json| serde_json::from_str::<Node>(json).unwrap();
        let node = read(
            r#"{"name":"mqtt-0","version":"0.1.0","ready":false,"not_ready":"drains","storage":{"state":"failed","reason":"sync failed"}}"#,
        );
        assert_eq!(node.storage, Storage { state: StorageState::Failed, reason: "sync failed".to_owned() });
        assert_eq!(node.not_ready, "drains");
        let newer = read(r#"{"storage":{"state":"tired"}}"#);
        assert_eq!(newer.storage.state, StorageState::Unknown);
    }
}
