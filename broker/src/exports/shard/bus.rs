//! Messages between the workers and the cluster thread.

pub use mqtt_shard::bus::{
    AwaitsTaking, Fallback, Flow, ForwardedAs, Interest, LeaseEnd, PeerMessage, Recipient, Recipients, RouteChange,
    RouteOwner, SelectionRequest, Targets,
};

pub use crate::released::bus::{ToCluster, ToWorker};
