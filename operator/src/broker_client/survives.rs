//! The failures that a cluster survives.

use std::fmt;

/// What may fail at once without a shard losing its majority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Survives {
    /// So many brokers; in the status of a resource, so many nodes of Kubernetes.
    pub nodes: u32,
    /// So many zones, with all that is in them; unknown where brokers don't know their zones.
    pub zones: Option<u32>,
}

impl fmt::Display for Survives {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counted = |count: u32, one: &str| format!("{count} {one}{}", if count == 1 { "" } else { "s" });
        f.write_str(&counted(self.nodes, "node"))?;
        match self.zones {
            None => Ok(()),
            Some(zones) => write!(f, ", {}", counted(zones, "zone")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_may_fail_is_said_in_words() {
        for (nodes, zones, words) in [
            (0, None, "0 nodes"),
            (1, None, "1 node"),
            (1, Some(0), "1 node, 0 zones"),
            (1, Some(1), "1 node, 1 zone"),
            (2, Some(2), "2 nodes, 2 zones"),
        ] {
            assert_eq!(Survives { nodes, zones }.to_string(), words);
        }
    }
}
