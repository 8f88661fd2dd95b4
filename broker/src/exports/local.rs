//! A cluster on this machine's loopback interface, for trials and tests.

pub use mqtt_node::local::{Access, Cluster, Local};
