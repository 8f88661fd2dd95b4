//! Sends spans to an OpenTelemetry collector, over HTTP.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::Result;
use async_trait::async_trait;
use bytes::Bytes;
use http_body_util::Full;
use hyper::{HeaderMap, Request, Response};
use mqtt_http::HttpClient;
use mqtt_model::identity::NodeId;
use mqtt_model::message::QoS;
use opentelemetry::trace::{SpanContext, SpanKind, Status, TraceFlags, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_http::HttpError;
use opentelemetry_otlp::{Protocol, RetryPolicy, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{IdGenerator as _, RandomIdGenerator, SpanData, SpanExporter as _};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Parent, Span, SpanCounts, Spans, What};
use crate::limits::{
    SPANS_ANSWER_BYTES_MAX, SPANS_BATCH_MAX, SPANS_EXPORT_TIMEOUT, SPANS_INTERVAL, SPANS_SHUTDOWN_TIMEOUT,
    SPANS_TOLD_INTERVAL, SPANS_WAITING_MAX,
};

/// Where spans are sent, and under which name.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The address, with the path for spans.
    pub url: String,
    /// The name of the service that they belong to.
    pub service_name: String,
    /// Additional headers of each request.
    pub headers: HeaderMap,
    /// Certificate authority of the collector (PEM); `None`: those that the system trusts.
    pub ca_file: Option<PathBuf>,
}

/// The name of a node of the cluster.
pub(crate) type NameOf = Box<dyn Fn(NodeId) -> String + Send + Sync>;

/// The task that sends spans.
pub struct Sending {
    ends: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Sending {
    /// Sends what still waits, for a short time at most.
    pub async fn end(self) {
        // If the task has ended, nothing waits.
        let _ = self.ends.send(());
        if timeout(SPANS_SHUTDOWN_TIMEOUT, self.task).await.is_err() {
            tracing::warn!("the last spans were not sent to the collector within {SPANS_SHUTDOWN_TIMEOUT:?}");
        }
    }
}

/// Begins to send the spans of the node `name`.
///
/// # Errors
/// If the certificates of the collector's authority cannot be read, or an environment variable of OpenTelemetry is invalid.
pub fn start(settings: &Settings, name: &str, counts: Arc<SpanCounts>, name_of: NameOf) -> Result<(Spans, Sending)> {
    let (failed, failure) = watch::channel(String::new());
    let exporter = exporter(settings, name, failed)?;
    let (queue, waiting) = mpsc::channel(SPANS_WAITING_MAX);
    let collector = Collector {
        exporter,
        failure,
        waiting,
        gathered: Gathered::default(),
        counts: counts.clone(),
        told: 0,
        tell_from: Instant::now(),
        name_of,
        scope: InstrumentationScope::builder("mqtt-broker").with_version(env!("CARGO_PKG_VERSION")).build(),
    };
    let (ends, ended) = oneshot::channel();
    Ok((Spans { queue, counts }, Sending { ends, task: tokio::spawn(collector.run(ended)) }))
}

/// Finds out whether spans could be sent with these settings, without asking the collector.
///
/// # Errors
/// Like [`start`].
pub fn check(settings: &Settings) -> Result<()> {
    exporter(settings, "", watch::Sender::default()).map(drop)
}

fn exporter(settings: &Settings, name: &str, failed: watch::Sender<String>) -> Result<SpanExporter> {
    let client = match settings.url.starts_with("https") {
        true => HttpClient::new(settings.ca_file.as_deref().map(crate::pem::authorities).transpose()?)?,
        false => HttpClient::without_tls()?,
    };
    let client = Client { client, headers: settings.headers.clone(), failed };
    let builder =
        SpanExporter::builder().with_http().with_http_client(client).with_retry_policy(RetryPolicy::disabled());
    let mut exporter = builder.with_protocol(Protocol::HttpBinary).with_endpoint(&settings.url).build()?;
    let attributes = [
        KeyValue::new("service.instance.id", name.to_owned()),
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
    ];
    let resource = Resource::builder().with_service_name(settings.service_name.clone()).with_attributes(attributes);
    exporter.set_resource(&resource.build());
    Ok(exporter)
}

/// The broker's own HTTP client, for the library.
#[derive(derive_more::Debug)]
#[debug("Client")]
struct Client {
    client: HttpClient,
    headers: HeaderMap,
    /// Gets the cause of each failure, which the library leaves out of its error.
    failed: watch::Sender<String>,
}

impl Client {
    fn fail(&self, why: String) -> HttpError {
        self.failed.send_replace(why.clone());
        why.into()
    }
}

#[async_trait]
impl opentelemetry_http::HttpClient for Client {
    async fn send_bytes(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        request.headers_mut().extend(self.headers.clone());
        let sent = self.client.exchange(request.map(Full::new), SPANS_ANSWER_BYTES_MAX, SPANS_EXPORT_TIMEOUT).await;
        let (status, body) =
            sent.and_then(|(status, body)| Ok((status, body?))).map_err(|error| self.fail(format!("{error:#}")))?;
        if !status.is_success() {
            // Without what else it says, which would be in the log.
            return Err(self.fail(format!("it answers {status}")));
        }
        Ok(Response::new(body))
    }
}

struct Collector {
    exporter: SpanExporter,
    /// Why the last failed request has failed.
    failure: watch::Receiver<String>,
    waiting: mpsc::Receiver<Span>,
    gathered: Gathered,
    counts: Arc<SpanCounts>,
    /// How many dropped spans the log has told of, and when it may tell of more.
    told: u64,
    tell_from: Instant,
    name_of: NameOf,
    scope: InstrumentationScope,
}

impl Collector {
    async fn run(mut self, mut ended: oneshot::Receiver<()>) {
        let mut why = String::new();
        loop {
            let has_more = self.gather(&mut ended).await;
            let mut spans = self.gathered.take(Instant::now(), !has_more);
            while !spans.is_empty() {
                let rest = spans.split_off(spans.len().min(SPANS_BATCH_MAX));
                let batch = std::mem::replace(&mut spans, rest);
                let count = batch.len() as u64;
                let batch = batch.into_iter().map(|span| self.data(span)).collect();
                match self.exporter.export(batch).await {
                    Ok(()) => self.counts.sent.fetch_add(count, Ordering::Relaxed),
                    Err(error) => {
                        let is_of_request = self.failure.has_changed().unwrap_or(false);
                        why = if is_of_request { self.failure.borrow_and_update().clone() } else { error.to_string() };
                        self.counts.dropped_not_sent.fetch_add(count, Ordering::Relaxed)
                    }
                };
            }
            self.tell_dropped(&why);
            if !has_more {
                return;
            }
        }
    }

    /// Waits until there is enough for a batch, or the interval is over. False if nothing more will come.
    async fn gather(&mut self, ended: &mut oneshot::Receiver<()>) -> bool {
        let until = Instant::now() + SPANS_INTERVAL;
        let mut some = Vec::new();
        while self.gathered.len() < SPANS_BATCH_MAX {
            let received = tokio::select! {
                received = timeout_at(until, self.waiting.recv_many(&mut some, SPANS_BATCH_MAX)) => received,
                _ = &mut *ended => {
                    while let Ok(span) = self.waiting.try_recv() {
                        self.gathered.add(span);
                    }
                    return false;
                }
            };
            some.drain(..).for_each(|span| self.gathered.add(span));
            match received {
                Ok(0) => return false,
                Ok(_) => {}
                Err(_) => return true,
            }
        }
        true
    }

    /// Logs from time to time how many spans were dropped.
    fn tell_dropped(&mut self, why: &str) {
        let (dropped, now) = (self.counts.dropped(), Instant::now());
        if dropped > self.told && now >= self.tell_from {
            let spans = dropped - self.told;
            tracing::warn!(spans, why, "dropped spans: the collector of telemetry.otlp_endpoint does not take them");
            (self.told, self.tell_from) = (dropped, now + SPANS_TOLD_INTERVAL);
        }
    }

    /// A span as the library wants it, with the names of OpenTelemetry's conventions for messaging where there are any.
    fn data(&self, span: Span) -> SpanData {
        let Span { parent, start, end, what } = span;
        let mut attributes = vec![KeyValue::new("messaging.system", "mqtt")];
        let mut add = |attribute| attributes.push(attribute);
        let mut status = Status::Unset;
        let (name, span_kind) = match what {
            What::Publish { topic, client_id, qos, payload_bytes, reason } => {
                add(KeyValue::new("messaging.destination.name", String::from(topic)));
                add(KeyValue::new("messaging.client.id", String::from(client_id)));
                add(KeyValue::new("messaging.message.body.size", payload_bytes as i64));
                add(KeyValue::new("mqtt.qos", qos as i64));
                match reason {
                    Some(reason) => {
                        add(KeyValue::new("mqtt.reason_code", i64::from(reason)));
                        if reason >= 0x80 {
                            status = Status::error(format!("refused with reason code 0x{reason:02x}"));
                        }
                    }
                    None if qos == QoS::AtMostOnce => {}
                    None => status = Status::error("the connection ended before the acknowledgement"),
                }
                ("publish", SpanKind::Server)
            }
            What::Forward { node } => {
                add(KeyValue::new("mqtt.to_node", (self.name_of)(node)));
                ("forward", SpanKind::Client)
            }
            What::Store { shard, stored } => {
                add(KeyValue::new("mqtt.shard", i64::from(shard.0)));
                if !stored {
                    status = Status::error("the shard has not stored the message");
                }
                ("store", SpanKind::Internal)
            }
            What::Deliver { topic, receivers, .. } => {
                add(KeyValue::new("messaging.destination.name", String::from(topic)));
                add(KeyValue::new("mqtt.receivers", receivers as i64));
                ("deliver", SpanKind::Producer)
            }
        };
        let id = RandomIdGenerator::default().new_span_id();
        SpanData {
            span_context: SpanContext::new(parent.trace, id, TraceFlags::SAMPLED, false, TraceState::NONE),
            parent_span_id: parent.span,
            parent_span_is_remote: true,
            span_kind,
            name: name.into(),
            start_time: start,
            // The clock may have been set back meanwhile.
            end_time: end.max(start),
            attributes,
            dropped_attributes_count: 0,
            events: Default::default(),
            links: Default::default(),
            status,
            instrumentation_scope: self.scope.clone(),
        }
    }
}

/// Spans for the next batches.
#[derive(Default)]
pub(super) struct Gathered {
    spans: Vec<Span>,
    /// Each worker tells of its own subscribers: one span for all of them waits here for an interval.
    deliveries: HashMap<(Parent, u64), (Instant, Span)>,
}

impl Gathered {
    fn len(&self) -> usize {
        self.spans.len() + self.deliveries.len()
    }

    pub(super) fn add(&mut self, span: Span) {
        let What::Deliver { serial, receivers, .. } = span.what else { return self.spans.push(span) };
        match self.deliveries.get_mut(&(span.parent, serial)) {
            None => _ = self.deliveries.insert((span.parent, serial), (Instant::now(), span)),
            Some((_, known)) => {
                known.start = known.start.min(span.start);
                known.end = known.end.max(span.end);
                if let What::Deliver { receivers: all, .. } = &mut known.what {
                    *all += receivers;
                }
            }
        }
    }

    /// Removes and returns what can be sent now; everything if no more comes, or there is too much to wait.
    pub(super) fn take(&mut self, now: Instant, all: bool) -> Vec<Span> {
        let all = all || self.deliveries.len() >= SPANS_BATCH_MAX;
        let ready = self.deliveries.extract_if(|_, (since, _)| all || *since + SPANS_INTERVAL <= now);
        self.spans.extend(ready.map(|(_, (_, span))| span));
        std::mem::take(&mut self.spans)
    }
}
