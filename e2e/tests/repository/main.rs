//! Tests of what surrounds the two programs and needs no Kubernetes: the manual, the charts, the demo and the release.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod charts;
mod cluster_versions;
mod config;
mod demo;
mod docs;
mod ledger;
mod plugin_files;
mod plugin_volumes;
mod release;
mod sbom;
mod soak;
