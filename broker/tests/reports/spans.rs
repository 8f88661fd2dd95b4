//! Reports about traces of OpenTelemetry that end at the broker.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mqtt_test_support::http::read_request;
use mqtt_test_support::timing::bound;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value::Value};
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use prost::Message as _;

use crate::reports::broker::{Broker, DISGUISED_LOOPBACK, free_address};
use crate::reports::client::connected;
use crate::reports::connecting::start;
use crate::reports::seeing::Nodes;
use crate::reports::wire::*;

/// The publisher's span in all of these traces.
const PARENT: &str = "00f067aa0ba902b7";

/// The user property of a message in trace number `trace`.
fn traceparent(trace: u8, flags: &str) -> Vec<u8> {
    user("traceparent", &format!("00-{trace:032x}-{PARENT}-{flags}"))
}

/// A span as the collector got it.
#[derive(Clone, Debug)]
struct Seen {
    trace: u8,
    node: String,
    name: String,
    kind: SpanKind,
    /// 2 for an error.
    status: i32,
    start: u64,
    end: u64,
    attributes: BTreeMap<String, String>,
}

fn texts(attributes: &[KeyValue]) -> BTreeMap<String, String> {
    let text = |attribute: &KeyValue| match attribute.value.as_ref().and_then(|value| value.value.as_ref()) {
        Some(Value::StringValue(text)) => text.clone(),
        Some(Value::IntValue(number)) => number.to_string(),
        other => format!("{other:?}"),
    };
    attributes.iter().map(|attribute| (attribute.key.clone(), text(attribute))).collect()
}

/// A collector that keeps what it gets.
#[derive(Clone)]
struct Collector {
    address: SocketAddr,
    seen: Arc<Mutex<Vec<Seen>>>,
}

impl Collector {
    fn start() -> Collector {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let collector = Collector { address: listener.local_addr().unwrap(), seen: Arc::default() };
        let started = collector.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let collector = started.clone();
                std::thread::spawn(move || while collector.answer(&stream).is_some() {});
            }
        });
        collector
    }

    /// Takes one request; `None` when the broker closes the connection.
    fn answer(&self, mut stream: &TcpStream) -> Option<()> {
        let (mut head, body) = read_request(stream)?;
        head.iter_mut().for_each(|line| line.make_ascii_lowercase());
        // It also stands in for a proxy with the user `ann`, which gets the whole address.
        let is_proxy = head.iter().any(|line| line == "proxy-authorization: basic yw5uonbac3m=");
        let server = if is_proxy { format!("http://{DISGUISED_LOOPBACK}:1") } else { String::new() };
        assert_eq!(head[0], format!("post {server}/v1/traces http/1.1"));
        for line in ["content-type: application/x-protobuf", "x-tenant: plant"] {
            assert!(head.iter().any(|known| known == line), "no {line}: {head:?}");
        }
        let mut seen = self.seen.lock().unwrap();
        for of_node in ExportTraceServiceRequest::decode(&body[..]).unwrap().resource_spans {
            let resource = texts(&of_node.resource.unwrap().attributes);
            assert_eq!(resource["service.name"], "plant-mqtt");
            for span in of_node.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                let (trace, first) = span.trace_id.split_last().unwrap();
                assert!(first.iter().all(|byte| *byte == 0), "{span:?}");
                assert_eq!(span.parent_span_id, u64::from_str_radix(PARENT, 16).unwrap().to_be_bytes(), "{span:?}");
                seen.push(Seen {
                    trace: *trace,
                    node: resource["service.instance.id"].clone(),
                    name: span.name.clone(),
                    kind: span.kind(),
                    status: span.status.map_or(0, |status| status.code),
                    start: span.start_time_unix_nano,
                    end: span.end_time_unix_nano,
                    attributes: texts(&span.attributes),
                });
            }
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").ok()
    }

    /// The spans of a trace.
    fn of(&self, trace: u8) -> Vec<Seen> {
        self.seen.lock().unwrap().iter().filter(|span| span.trace == trace).cloned().collect()
    }
}

fn telemetry(collector: SocketAddr) -> String {
    format!(
        "telemetry: {{ otlp_endpoint: \"http://{collector}\", service_name: plant-mqtt, headers: {{ x-tenant: plant }} }}"
    )
}

/// eclipse-mosquitto/mosquitto#2888, emqx/emqx#12752: a trace has a gap where the broker is, or between its nodes.
#[test]
#[ignore = "e2e/test processes"]
fn each_node_tells_opentelemetry_what_it_did_with_a_traced_message() {
    let (folder, collector) = (tempfile::tempdir().unwrap(), Collector::start());
    let nodes = Nodes::start_with(folder.path(), &telemetry(collector.address));
    let mut publisher = connected(nodes.mqtt[0], &Connect::clean(V5, "publisher"));
    let mut receivers = vec![
        connected(nodes.mqtt[1], &Connect::clean(V5, "one")),
        // On the other worker of that node.
        connected(nodes.mqtt[1], &Connect::clean(V5, "two")),
        connected(nodes.mqtt[2], &Connect::kept(V5, "three")),
    ];
    for receiver in &mut receivers {
        assert_eq!(receiver.subscribe("plant/#", 2), 2);
    }
    let untraced = [vec![], user("else", "x"), traceparent(90, "00"), user("traceparent", "nonsense")];
    for (number, properties) in untraced.iter().enumerate() {
        publisher.publishes(2, "plant/a", properties, &format!("untraced {number}"));
        receivers.iter_mut().for_each(|receiver| drop(receiver.gets(&format!("untraced {number}"))));
    }
    let trace = |qos: u8| qos + 1;
    for qos in 0..3 {
        let properties = traceparent(trace(qos), "01");
        publisher.publishes(qos << 1, "plant/a", &properties, "traced");
        for receiver in &mut receivers {
            let message = receiver.gets("traced");
            assert_eq!(message.properties, properties, "it is passed on unchanged");
        }
    }

    for qos in 0..3 {
        // Where somebody waits for the others, there are spans of the ways to them. The persistent session on node-2 gets the message
        // from its shard, so nothing is forwarded there.
        let expected = match qos {
            0 => "node-0 publish, node-1 deliver, node-2 deliver",
            _ => "node-0 forward, node-0 publish, node-0 store, node-1 deliver, node-2 deliver",
        };
        let names = || {
            let mut names: Vec<String> =
                collector.of(trace(qos)).iter().map(|span| format!("{} {}", span.node, span.name)).collect();
            names.sort();
            names.join(", ")
        };
        nodes.until(&format!("{expected} at QoS {qos}"), || names() == expected);
        let spans = collector.of(trace(qos));
        let find = |node: &str, name: &str| spans.iter().find(|span| span.node == node && span.name == name).unwrap();
        let publish = find("node-0", "publish");
        assert_eq!((publish.kind, publish.status), (SpanKind::Server, 0));
        for (key, value) in [
            ("messaging.system", "mqtt"),
            ("messaging.destination.name", "plant/a"),
            ("messaging.client.id", "publisher"),
            ("messaging.message.body.size", "6"),
            ("mqtt.qos", &*qos.to_string()),
        ] {
            assert_eq!(publish.attributes[key], value, "{publish:?}");
        }
        assert_eq!(publish.attributes.get("mqtt.reason_code").map(String::as_str), (qos > 0).then_some("0"));
        for (node, receivers) in [("node-1", "2"), ("node-2", "1")] {
            let deliver = find(node, "deliver");
            assert_eq!(deliver.attributes["mqtt.receivers"], receivers, "{deliver:?}");
            assert!(publish.start <= deliver.start && deliver.start <= deliver.end, "{publish:?} {deliver:?}");
        }
        if qos > 0 {
            let forward_to = |node: &str| {
                let found = spans.iter().find(|span| span.attributes.get("mqtt.to_node").is_some_and(|to| to == node));
                found.unwrap_or_else(|| panic!("nothing goes to {node}: {spans:?}"))
            };
            for way in [forward_to("node-1"), find("node-0", "store")] {
                assert!(publish.start <= way.start && way.end <= publish.end, "{publish:?} {way:?}");
            }
            assert!(find("node-1", "deliver").start <= forward_to("node-1").end, "{spans:?}");
        }
    }
    assert_eq!(collector.seen.lock().unwrap().len(), 13, "and nothing of the others");
}

#[test]
#[ignore = "e2e/test processes"]
fn the_variables_of_opentelemetry_and_of_a_proxy_are_enough_and_none_stops_the_start() {
    let collector = Collector::start();
    let (direct, proxy) = (format!("http://{}", collector.address), format!("ann:p%40ss@{}", collector.address));
    // Nothing listens there.
    let behind_proxy = format!("http://{DISGUISED_LOOPBACK}:1");
    // Like a Service of the cluster, which no proxy reaches.
    let (internal, dead) =
        (format!("http://{DISGUISED_LOOPBACK}:{}", collector.address.port()), free_address().to_string());
    for (trace, endpoint, proxy, exceptions, compression) in [
        (1, &direct, &proxy, "", "gzip"),
        (2, &behind_proxy, &proxy, "", "none"),
        (3, &internal, &dead, DISGUISED_LOOPBACK, ""),
    ] {
        let variables = [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", compression),
            ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", ""),
            ("OTEL_EXPORTER_OTLP_HEADERS", "x-tenant=plant"),
            ("OTEL_SERVICE_NAME", "plant-mqtt"),
            ("http_proxy", proxy.as_str()),
            ("no_proxy", exceptions),
        ];
        let address = free_address();
        let config = format!("listeners: [{{ url: \"mqtt://{address}\" }}]");
        let broker = Broker::start_with_variables(tempfile::tempdir().unwrap(), &config, &variables);
        connected(address, &Connect::clean(V5, "publisher")).publishes(2, "a", &traceparent(trace, "01"), "x");
        broker.until("the span comes", || !collector.of(trace).is_empty());
        let log = std::fs::read_to_string(broker.path("log")).unwrap();
        assert_eq!(log.contains("OTEL_EXPORTER_OTLP_COMPRESSION is ignored"), compression == "gzip");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_request_that_its_proxy_fails_is_not_sent_directly() {
    let (collector, address, dead) = (Collector::start(), free_address(), free_address().to_string());
    let endpoint = format!("http://{DISGUISED_LOOPBACK}:{}", collector.address.port());
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-tenant=plant"),
        ("OTEL_SERVICE_NAME", "plant-mqtt"),
        ("http_proxy", dead.as_str()),
        ("no_proxy", ""),
    ];
    let config = format!("listeners: [{{ url: \"mqtt://{address}\" }}]");
    let broker = Broker::start_with_variables(tempfile::tempdir().unwrap(), &config, &variables);
    connected(address, &Connect::clean(V5, "publisher")).publishes(2, "a", &traceparent(1, "01"), "x");
    broker.until("the span comes, or is dropped", || {
        let log = std::fs::read_to_string(broker.path("log")).unwrap();
        !collector.of(1).is_empty() || log.contains("dropped spans")
    });
    assert!(collector.of(1).is_empty());
}

/// The publisher of a trace sees why its message went nowhere.
#[test]
#[ignore = "e2e/test processes"]
fn a_span_says_how_a_publish_was_answered_and_is_sent_before_the_broker_ends() {
    let (folder, collector) = (tempfile::tempdir().unwrap(), Collector::start());
    std::fs::write(folder.path().join("acl"), "topic readwrite plant/#\n").unwrap();
    let more = format!("auth: {{ acl_file: FOLDER/acl }}\n{}", telemetry(collector.address));
    let (broker, address) = crate::reports::connecting::start_in(folder, &more);
    let mut member = connected(address, &Connect::clean(V5, "member"));
    assert_eq!(member.subscribe("$share/jobs/plant/b", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for (trace, topic, reason) in [(1, "plant/a", 0x10), (2, "secret", 0x87), (3, "plant/b", 0)] {
        let id = publisher.publish_with(2, topic, &traceparent(trace, "01"), "x");
        assert_eq!(publisher.answered(PUBACK, id), reason, "{topic}");
    }
    member.gets("x");
    let begun = Instant::now();
    broker.signal(libc::SIGTERM);
    broker.until("the last spans come", || collector.of(3).len() == 2);
    assert!(begun.elapsed() < bound(10_000, 25_000));
    for (trace, reason, status) in [(1, "16", 0), (2, "135", 2), (3, "0", 0)] {
        let spans = collector.of(trace);
        let publish = spans.iter().find(|span| span.name == "publish").unwrap();
        assert_eq!((&*publish.attributes["mqtt.reason_code"], publish.status), (reason, status), "{publish:?}");
    }
    let spans = collector.of(3);
    let deliver = spans.iter().find(|span| span.name == "deliver").unwrap();
    assert_eq!(deliver.attributes["mqtt.receivers"], "1", "{deliver:?}");
}

/// What watches the broker must not stop it.
#[test]
#[ignore = "e2e/test processes"]
fn a_collector_that_is_dead_silent_or_endless_delays_nobody() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let endless = TcpListener::bind("127.0.0.1:0").unwrap();
    let (silent_address, endless_address) = (silent.local_addr().unwrap(), endless.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in endless.incoming().flatten() {
            let _ = stream.read_exact(&mut [0]);
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n");
            while stream.write_all(b"10\r\n0123456789abcdef\r\n").is_ok() {}
        }
    });
    for (collector, reason, cause) in [
        (free_address(), "not_sent", Some("Connection refused")),
        (endless_address, "not_sent", None),
        (silent_address, "queue_full", None),
    ] {
        let (broker, address) = start(&telemetry(collector));
        let mut subscriber = connected(address, &Connect::clean(V5, "subscriber"));
        assert_eq!(subscriber.subscribe("b", 0), 0);
        let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
        let metric = format!("mqtt_broker_spans_dropped_total{{reason=\"{reason}\"}} ");
        let mut slowest = Duration::ZERO;
        broker.until("dropped spans are counted", || {
            for _ in 0..500 {
                publisher.publish_with(0, "a", &traceparent(1, "01"), "x");
            }
            let begun = Instant::now();
            publisher.publishes(2, "b", &traceparent(1, "01"), "x");
            subscriber.gets("x");
            slowest = slowest.max(begun.elapsed());
            let metrics = broker.ask("GET /metrics");
            let dropped = metrics.lines().find_map(|line| line.strip_prefix(&metric)?.parse::<u64>().ok());
            dropped.expect("the metric is there from the start") > 0
        });
        // The silent collector takes 5 seconds for each request.
        assert!(slowest < bound(4_000, 4_500), "{slowest:?}");
        broker.until("the log tells of it", || {
            std::fs::read_to_string(broker.path("log")).unwrap().contains("dropped spans")
        });
        let log = std::fs::read_to_string(broker.path("log")).unwrap();
        assert!(cause.is_none_or(|cause| log.contains(cause)), "{log}");
        let begun = Instant::now();
        broker.signal(libc::SIGTERM);
        broker.until("it stops", || std::fs::read_to_string(broker.path("log")).unwrap().contains("stopped"));
        assert!(begun.elapsed() < bound(10_000, 25_000), "{:?}", begun.elapsed());
    }
    drop(silent);
}
