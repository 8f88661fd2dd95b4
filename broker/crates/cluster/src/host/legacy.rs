//! What a shard host does only in clusters of older versions. It must not change: nodes of earlier releases take part in it.

pub(super) mod disk_budget;
