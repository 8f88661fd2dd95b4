//! The PodMonitor, if its CRD is installed.

use kube::core::ObjectMeta;

use super::{BuildInput, metadata, selector};
use crate::{
    broker::names::BROKER_LABEL,
    kubernetes::pod_monitor::{PodMetricsEndpoint, PodMonitor, PodMonitorSpec},
};

pub(super) fn build(input: &BuildInput<'_>) -> Option<PodMonitor> {
    let broker = input.broker;
    let monitoring = &broker.spec.monitoring;
    if !monitoring.enabled || !input.observed.knows_pod_monitors {
        return None;
    }
    let endpoint = PodMetricsEndpoint {
        port: Some("admin".to_owned()),
        path: Some("/metrics".to_owned()),
        interval: monitoring.interval.clone(),
        ..PodMetricsEndpoint::default()
    };
    let spec = PodMonitorSpec {
        selector: selector(broker),
        // Tells the brokers of one namespace apart.
        pod_target_labels: vec![BROKER_LABEL.to_owned()],
        pod_metrics_endpoints: vec![endpoint],
    };
    // The operator's labels take precedence, since it finds the object by them.
    let labels = Some(monitoring.labels.clone().into_iter().chain(broker.names.labels()).collect());
    Some(PodMonitor { metadata: ObjectMeta { labels, ..metadata(broker, broker.names.pod_monitor()) }, spec })
}
