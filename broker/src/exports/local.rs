//! A cluster on this machine's loopback interface, for trials and tests.

pub use crate::released::local::{Access, Cluster, Local};
