//! The operator's metrics, health check and logs.

mod log_target;

use std::{
    io::IsTerminal,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Router, extract::State, http::header, routing::get};
use kube::{Resource, ResourceExt, runtime::reflector::Store};
use mqtt_log::Filter;
use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};
use tracing_subscriber::EnvFilter;

use crate::{
    broker::stored::Stored,
    mutex::lock,
    resources::{MqttBackupSchedule, REPLICAS_MAX},
};

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// One JSON object per line, for log collectors
    Json,
    /// Text for people
    Text,
}

/// The metrics of the operator.
#[derive(Clone, Debug)]
pub struct Metrics {
    writes: Family<WriteLabels, Counter>,
    failures: Family<FailureLabels, Counter>,
    reconcile_seconds: Histogram,
    leading: Gauge,
    /// The caches of the `MqttBroker`s.
    resources: Arc<Mutex<Vec<Store<Stored>>>>,
    /// The caches of the `MqttBackupSchedule`s.
    schedules: Arc<Mutex<Vec<Store<MqttBackupSchedule>>>>,
}

/// The gauges of resources. They are made anew for each scrape, so none outlives its resource.
#[derive(Default)]
struct Gauges {
    conditions: Family<ConditionLabels, Gauge>,
    reasons: Family<ReasonLabels, Gauge>,
    replicas: Family<ReplicaLabels, Gauge>,
    last_backups: Family<ScheduleLabels, Gauge>,
    due_backups: Family<ScheduleLabels, Gauge>,
    ready_schedules: Family<ScheduleLabels, Gauge>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ScheduleLabels {
    namespace: String,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct WriteLabels {
    kind: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FailureLabels {
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ConditionLabels {
    namespace: String,
    name: String,
    condition: String,
    status: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    namespace: String,
    name: String,
    condition: String,
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReplicaLabels {
    namespace: String,
    name: String,
    state: &'static str,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            writes: Family::default(),
            failures: Family::default(),
            reconcile_seconds: Histogram::new([0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0]),
            leading: Gauge::default(),
            resources: Arc::default(),
            schedules: Arc::default(),
        }
    }
}

impl Metrics {
    /// Counts a write to the API server.
    pub fn wrote(&self, kind: &str) {
        self.writes.get_or_create(&WriteLabels { kind: kind.to_owned() }).inc();
    }

    /// Counts a failed reconcile.
    pub fn failed(&self, reason: &str) {
        self.failures.get_or_create(&FailureLabels { reason: reason.to_owned() }).inc();
    }

    /// Reports that this operator is the leader.
    pub fn leads(&self) {
        self.leading.set(1);
    }

    /// Reports that this operator is no longer the leader.
    pub fn stands_by(&self) {
        self.leading.set(0);
    }

    /// Counts a reconcile.
    pub fn reconciled(&self, took: Duration) {
        self.reconcile_seconds.observe(took.as_secs_f64());
    }

    /// Exports the state of the resources in this cache.
    pub(crate) fn export(&self, resources: Store<Stored>) {
        lock(&self.resources).push(resources);
    }

    /// The same for schedules of backups.
    pub(crate) fn export_schedules(&self, schedules: Store<MqttBackupSchedule>) {
        lock(&self.schedules).push(schedules);
    }

    /// The metrics in the text format of Prometheus.
    pub fn text(&self) -> String {
        let gauges = Gauges::default();
        lock(&self.resources).iter().flat_map(Store::state).for_each(|resource| gauges.add_broker(&resource));
        lock(&self.schedules).iter().flat_map(Store::state).for_each(|schedule| gauges.add_schedule(&schedule));
        let mut text = String::new();
        encode(&mut text, &self.registry(&gauges)).map(|()| text).unwrap_or_default()
    }

    fn registry(&self, gauges: &Gauges) -> Registry {
        let mut registry = Registry::with_prefix("mqtt_operator");
        registry.register("writes", "Writes to the API server, by kind of object", self.writes.clone());
        registry.register("reconcile_failures", "Reconciles that failed, by reason", self.failures.clone());
        registry.register("reconcile_seconds", "How long a reconcile takes", self.reconcile_seconds.clone());
        registry.register("leading", "1 while this operator is the one that reconciles", self.leading.clone());
        let help = "1 for the status that a condition has, else 0";
        registry.register("broker_condition", help, gauges.conditions.clone());
        registry.register("broker_reason", "1 for the reason that a condition has", gauges.reasons.clone());
        registry.register("broker_replicas", "Brokers of an MqttBroker, desired and ready", gauges.replicas.clone());
        let help = "Time of the last verified backup of a schedule";
        registry.register("backup_last_success_timestamp_seconds", help, gauges.last_backups.clone());
        let help = "When the backup after it is due";
        registry.register("backup_due_timestamp_seconds", help, gauges.due_backups.clone());
        let help = "1 while a schedule that is not suspended is Ready, else 0";
        registry.register("backup_schedule_ready", help, gauges.ready_schedules.clone());
        registry
    }
}

impl Gauges {
    fn add_schedule(&self, schedule: &MqttBackupSchedule) {
        let Some(status) = &schedule.status else { return };
        let labels = ScheduleLabels { namespace: schedule.namespace().unwrap_or_default(), name: schedule.name_any() };
        if !schedule.spec.suspend {
            let is_ready = status.conditions.first().is_some_and(|ready| ready.status == "True");
            self.ready_schedules.get_or_create(&labels).set(i64::from(is_ready));
        }
        for (gauges, time) in [(&self.last_backups, &status.last_backup_time), (&self.due_backups, &status.due_time)] {
            if let Some(time) = time {
                gauges.get_or_create(&labels).set(time.0.as_second());
            }
        }
    }

    fn add_broker(&self, resource: &Stored) {
        // Its brokers stop, and its status stays as it was.
        if resource.meta().deletion_timestamp.is_some() {
            return;
        }
        let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
        let conditions = match resource {
            Stored::Unreadable(unreadable) => &unreadable.conditions[..],
            Stored::Readable(broker) => {
                let ready = broker.status.as_ref().map_or(0, |status| status.ready_replicas);
                for (state, count) in [("desired", broker.spec.replicas.min(REPLICAS_MAX)), ("ready", ready)] {
                    let labels = ReplicaLabels { namespace: namespace.clone(), name: name.clone(), state };
                    self.replicas.get_or_create(&labels).set(count.into());
                }
                broker.status.as_ref().map_or(&[][..], |status| &status.conditions)
            }
        };
        // Label values are not escaped, and others may add conditions of any type.
        for one in
            conditions.iter().filter(|one| one.type_.chars().chain(one.reason.chars()).all(char::is_alphanumeric))
        {
            let (condition, reason) = (one.type_.clone(), one.reason.clone());
            let labels = ReasonLabels { namespace: namespace.clone(), name: name.clone(), condition, reason };
            self.reasons.get_or_create(&labels).set(1);
            for status in ["True", "False", "Unknown"] {
                let (namespace, name, condition) = (namespace.clone(), name.clone(), one.type_.clone());
                let labels = ConditionLabels { namespace, name, condition, status };
                self.conditions.get_or_create(&labels).set(i64::from(one.status == status));
            }
        }
    }
}

/// Starts the log; `RUST_LOG` sets the filter.
pub fn start_logging(format: LogFormat) {
    let asked = Filter::of_variable(EnvFilter::DEFAULT_ENV).or_default("info,kube=warn,kube_runtime=warn");
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(log_target::filter(&asked))
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(log_target::PublicTargets(std::io::stderr));
    match format {
        LogFormat::Json => subscriber.json().flatten_event(true).init(),
        LogFormat::Text => subscriber.init(),
    }
    asked.log_warnings(EnvFilter::DEFAULT_ENV);
}

/// Serves `/healthz` and `/metrics` until the process ends.
pub async fn serve(listen: SocketAddr, metrics: Metrics) -> anyhow::Result<()> {
    let listener = tokio::net::TcpListener::bind(listen)
        .await
        .map_err(|error| anyhow::anyhow!("cannot listen on {listen}: {error}; choose another address with --listen"))?;
    let router = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route(
            "/metrics",
            get(|State(metrics): State<Metrics>| async move {
                ([(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], metrics.text())
            }),
        )
        .with_state(metrics);
    axum::serve(listener, router).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector::store::Writer, watcher::Event};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_gauges_of_a_resource_follow_its_status_and_go_with_it() {
        let resource = |ready: i32, status: &str| -> Stored {
            let condition = |type_: &str| json!({"type": type_, "status": status, "reason": "r", "message": "", "lastTransitionTime": "2026-03-01T12:00:00Z"});
            let resource = json!({
                "metadata": {"name": "mqtt", "namespace": "ns"}, "spec": {"replicas": 3},
                "status": {"readyReplicas": ready, "conditions": [condition("Available"), condition("a\"b")]},
            });
            serde_json::from_str(&resource.to_string()).unwrap()
        };
        let (metrics, mut cache) = (Metrics::default(), Writer::<Stored>::new(()));
        metrics.export(cache.as_reader());
        let mut after = |event: Event<Stored>| {
            cache.apply_watcher_event(&event);
            let text = metrics.text().replace(r#"namespace="ns",name="mqtt","#, "");
            let mut lines: Vec<&str> =
                text.lines().filter_map(|line| line.strip_prefix("mqtt_operator_broker_")).collect();
            lines.sort_unstable();
            lines.join("\n")
        };
        assert!(after(Event::Apply(resource(3, "True"))).contains(r#"status="True"} 1"#));
        let down = [
            r#"condition{condition="Available",status="False"} 1"#,
            r#"condition{condition="Available",status="True"} 0"#,
            r#"condition{condition="Available",status="Unknown"} 0"#,
            r#"reason{condition="Available",reason="r"} 1"#,
            r#"replicas{state="desired"} 3"#,
            r#"replicas{state="ready"} 0"#,
        ];
        assert_eq!(after(Event::Apply(resource(0, "False"))), down.join("\n"));
        assert_eq!(after(Event::Delete(resource(0, "False"))), "");
    }

    #[test]
    fn the_gauges_of_a_schedule_follow_its_status_and_go_with_it() {
        let schedule: MqttBackupSchedule = serde_json::from_value(json!({
            "metadata": {"name": "nightly", "namespace": "ns"},
            "spec": {"brokerRef": {"name": "mqtt"}, "destination": {}, "schedule": "@daily"},
            "status": {"lastBackupTime": "1970-01-01T00:00:07Z", "dueTime": "1970-01-02T00:00:00Z"},
        }))
        .unwrap();
        let (metrics, mut cache) = (Metrics::default(), Writer::new(()));
        metrics.export_schedules(cache.as_reader());
        cache.apply_watcher_event(&Event::Apply(schedule.clone()));
        for (gauge, value) in [("last_success", 7), ("due", 86400)] {
            let line = format!("_backup_{gauge}_timestamp_seconds{{namespace=\"ns\",name=\"nightly\"}} {value}\n");
            assert!(metrics.text().contains(&line), "{line}");
        }
        assert!(metrics.text().contains("_backup_schedule_ready{namespace=\"ns\",name=\"nightly\"} 0\n"));
        cache.apply_watcher_event(&Event::Delete(schedule));
        assert!(!metrics.text().contains("nightly"));
    }
}
