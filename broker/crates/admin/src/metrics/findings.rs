//! The metrics with which alerts say the same as health.

use std::collections::BTreeMap;

use mqtt_admin_api::monitoring::Finding;
use mqtt_admin_api::node::FAULT_KINDS;

use super::families::Families;
use crate::{AdminState, Shared, monitoring};

/// About certificates, refused connections and the probe.
pub(super) fn add_faults(metrics: &mut Families, shared: &Shared) {
    let faults = monitoring::faults(shared);
    let worst = FAULT_KINDS.map(|kind| {
        let of_kind = faults.iter().filter(|fault| fault.kind == kind);
        (kind, of_kind.map(|fault| 1 + u64::from(fault.is_critical())).max().unwrap_or(0))
    });
    let help = "Findings of this node about certificates, refused connections, rights, its probe, unfit members and lost entries, by kind: 0 none, 1 warning, 2 critical";
    metrics.gauge("fault_severity", help).set_by("kind", worst);
}

/// About groups, bridges and connected clients.
pub(super) fn add_consumers(metrics: &mut Families, node: &AdminState) {
    let verdict = node.monitor.consumer_verdict();
    let mut counts = BTreeMap::<_, u64>::new();
    for Finding { kind, queue, group, bridge, .. } in &verdict.findings {
        let [queue, group, bridge] = [queue, group, bridge].map(|name| name.as_deref().unwrap_or_default());
        let labels = [("kind", kind.as_str()), ("queue", queue), ("group", group), ("bridge", bridge)];
        *counts.entry(labels).or_default() += 1;
    }
    let help =
        "Findings about consumers, by kind, queue, group and bridge; those about connected clients have only a kind";
    let family = metrics.gauge("consumer_findings", help);
    counts.into_iter().for_each(|(labels, count)| family.set_for(&labels, count));
}
