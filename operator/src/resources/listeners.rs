//! The listeners for clients, each with a name, and the Services through which clients reach them.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{IssuerRef, MqttBrokerSpec, SecretParts};

/// The most listeners of a resource.
pub(crate) const LISTENERS_MAX: usize = 16;

/// The longest name of a listener: Kubernetes allows a port no longer one.
pub(crate) const LISTENER_NAME_MAX: usize = 15;

/// Names that the pods' other ports have.
pub(crate) const RESERVED_LISTENER_NAMES: [&str; 3] = ["admin", "peers", "probes"];

/// What lies between the ports of two listeners of the same type in a pod.
const POD_PORT_STEP: i32 = 10;

/// The pod ports of each type. Further ones of `ws` would be those of `mqtts`.
const POD_PORTS_MAX: i32 = 80;

// Pods of several edits may run at the same time, each with other listeners.
const _: () = assert!(POD_PORTS_MAX as usize >= 4 * LISTENERS_MAX);

/// An address at which clients connect.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
#[x_kube(
    validation = Rule::new("(self.type in ['mqtts', 'wss']) == has(self.tls)")
        .message("listeners: those of type mqtts and wss need tls.secretName, a Secret of type kubernetes.io/tls, and others take no tls"),
    validation = Rule::new("!has(self.origins) || self.type in ['ws', 'wss']")
        .message("listeners: only those of type ws and wss have origins, remove them"),
    validation = Rule::new("!has(self.trustedProxies) || self.type in ['ws', 'wss']")
        .message("listeners: only those of type ws and wss have trustedProxies, set proxyProtocol instead"),
    validation = Rule::new("!(self.name in ['admin', 'peers', 'probes'])")
        .message("listeners: the names admin, peers and probes are taken by other ports of the pods, choose another")
)]
pub(crate) struct Listener {
    /// Name of the listener, unique within the resource. The port of the Service has the same name.
    #[schemars(length(min = 1, max = 15))]
    #[x_kube(
        validation = Rule::new("self.matches('^[a-z]([a-z0-9]|-[a-z0-9])*$')")
            .message("listeners: a name must begin with a letter and hold only a-z, 0-9 and single '-', as names of ports do")
    )]
    pub name: String,

    /// Protocol: `mqtt` over TCP, `mqtts` over TLS, `ws` over WebSocket, `wss` over WebSocket and TLS. The path of a WebSocket is
    /// `/mqtt` and `/`.
    #[serde(rename = "type")]
    pub type_: ListenerType,

    /// Port of the Service. Defaults to 1883 for `mqtt`, 8883 for `mqtts`, 8083 for `ws` and 8084 for `wss`.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,

    /// Port of every node, for a Service of type NodePort or LoadBalancer. Defaults to one that Kubernetes chooses.
    #[schemars(range(min = 1, max = 65535))]
    pub node_port: Option<i32>,

    /// Certificates. Required for `mqtts` and `wss`.
    pub tls: Option<ListenerTls>,

    /// Accept clients without credentials. Defaults to `auth.allowAnonymous`. They may use every topic that `auth.acls` does not deny.
    pub allow_anonymous: Option<bool>,

    /// Pods, namespaces and networks that the NetworkPolicy admits to this listener, as in an ingress rule. Defaults to all.
    #[schemars(schema_with = "super::network::sources")]
    pub from: Option<Vec<NetworkPolicyPeer>>,

    /// Expect a PROXY protocol header (version 1 or 2) from a load balancer at the start of each connection. A connection without one
    /// is closed.
    pub proxy_protocol: Option<ProxyProtocol>,

    /// Origins (`https://HOST[:PORT]`) whose web pages may connect by WebSocket. Defaults to all.
    #[schemars(length(min = 1, max = 64), inner(length(max = 512)))]
    pub origins: Option<Vec<String>>,

    /// HTTP proxies whose header `X-Forwarded-For` is believed by `ws` and `wss`: addresses, or networks such as `10.0.0.0/8`. The client's
    /// address is the last one in the header that is not in this list. Defaults to `config.trusted_proxies`, or to none.
    #[schemars(length(max = 64), inner(length(min = 1, max = 64)))]
    pub trusted_proxies: Option<Vec<String>>,

    /// Number of connections that each broker accepts here at the same time. Further ones are closed. Defaults to no limit.
    #[schemars(range(min = 1, max = 10_000_000))]
    pub connections_max: Option<i64>,

    /// Number of connections that each broker accepts here per second. Further ones wait. Defaults to no limit.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub connections_per_second: Option<i64>,

    /// Messages per second that all clients of this listener together may publish to each broker. Clients that send more are read more
    /// slowly. Defaults to no limit.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub messages_per_second: Option<i64>,

    /// The same in bytes of all packets.
    #[schemars(range(min = 1, max = 1_000_000_000_000i64))]
    pub bytes_per_second: Option<i64>,

    /// A Service of its own for this listener, called `NAME-LISTENER`; it keeps its name if the listener is renamed. Unset: the listener is
    /// part of the Service that `spec.service` describes.
    pub service: Option<ClientService>,
}

/// Protocol of a listener.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ListenerType {
    /// MQTT over TCP.
    #[default]
    Mqtt,
    /// MQTT over TLS.
    Mqtts,
    /// MQTT over WebSocket.
    Ws,
    /// MQTT over WebSocket with TLS.
    Wss,
}

impl ListenerType {
    /// The scheme of its URLs.
    pub(crate) fn scheme(self) -> &'static str {
        match self {
            Self::Mqtt => "mqtt",
            Self::Mqtts => "mqtts",
            Self::Ws => "ws",
            Self::Wss => "wss",
        }
    }

    /// The path of its URLs.
    pub(crate) fn path(self) -> &'static str {
        if self.is_web_socket() { "/mqtt" } else { "" }
    }

    /// The port if none is named.
    pub(crate) fn default_port(self) -> i32 {
        match self {
            Self::Mqtt => 1883,
            Self::Mqtts => 8883,
            Self::Ws => 8083,
            Self::Wss => 8084,
        }
    }

    /// The ports that listeners of this type have in pods. They never depend on that of the Service, so that a change of the latter
    /// restarts nobody.
    pub(crate) fn pod_ports(self) -> impl Iterator<Item = i32> {
        (0..POD_PORTS_MAX).map(move |index| self.default_port() + index * POD_PORT_STEP)
    }

    /// The type that a port of a pod is for.
    pub(crate) fn of_pod_port(port: i32) -> Option<Self> {
        [Self::Mqtt, Self::Mqtts, Self::Ws, Self::Wss]
            .into_iter()
            .find(|type_| type_.pod_ports().any(|own| own == port))
    }

    /// Whether it needs a certificate.
    pub(crate) fn is_tls(self) -> bool {
        matches!(self, Self::Mqtts | Self::Wss)
    }

    /// Whether browsers can use it.
    pub(crate) fn is_web_socket(self) -> bool {
        matches!(self, Self::Ws | Self::Wss)
    }
}

/// Certificates of a listener.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.clientCA) || !(has(self.clientCertificates) || has(self.userFrom))")
        .message("listeners: tls.clientCertificates and tls.userFrom need tls.clientCA, the authority of the clients' certificates"),
    validation = Rule::new("has(self.clientCA) || !has(self.revocationLists)")
        .message("listeners: tls.revocationLists need tls.clientCA, the authority that has signed them"),
    validation = Rule::new("has(self.issuerRef) || !has(self.dnsNames)")
        .message("listeners: tls.dnsNames are for the certificate that tls.issuerRef makes: set issuerRef, or remove them")
)]
pub(crate) struct ListenerTls {
    /// Name of a Secret of type `kubernetes.io/tls` with `tls.crt` and `tls.key`, such as cert-manager creates. A renewed certificate is
    /// used without a restart.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,

    /// Issuer of [cert-manager](https://cert-manager.io) that is to make the certificate: the operator creates a Certificate, whose Secret is
    /// `secretName`. Unset: somebody else makes the Secret.
    pub issuer_ref: Option<IssuerRef>,

    /// Names that clients connect to, for the certificate of `issuerRef`. Defaults to those of the Service inside the Kubernetes cluster.
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub dns_names: Vec<String>,

    /// Secrets with further certificates. Each is presented for the names it is valid for, that of `secretName` for all others.
    #[schemars(length(max = 16), inner(length(min = 1, max = 253)))]
    pub further_secret_names: Vec<String>,

    /// Certificate authority of the clients. Unset: clients are not asked for certificates.
    #[serde(default, rename = "clientCA", skip_serializing_if = "Option::is_none")]
    pub client_ca: Option<ClientCa>,

    /// Secrets with revocation lists of `clientCA` (PEM or DER), all of which are obeyed. `key` defaults to `ca.crl`.
    pub revocation_lists: Option<SecretParts>,

    /// Whether a client must present a certificate. Defaults to `Required`.
    pub client_certificates: Option<ClientCertificates>,

    /// The part of a client's certificate that becomes its user name. Defaults to `None`: the client must have a password, too.
    pub user_from: Option<UserFrom>,

    /// Oldest version of TLS to accept. Defaults to `TLSv1.2`.
    pub min_version: Option<TlsVersion>,
}

impl ListenerTls {
    /// The Secrets with certificates that clients see, the default one first.
    pub(crate) fn secret_names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.secret_name).chain(&self.further_secret_names)
    }
}

/// Secret with a certificate authority.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct ClientCa {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
    /// Key of the certificates (PEM) in the Secret.
    #[serde(default = "default_ca_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// Whether a client must present a certificate: `Required`, or `Optional`, where a client without one needs a password. Defaults to
/// `Required`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientCertificates {
    /// Who has none can't connect.
    Required,
    /// Who has none needs a password.
    Optional,
}

/// The part of a client's certificate that becomes its user name: `CommonName`, `SubjectAltName` (the first one), or `None`, where the
/// client needs a password, too. Defaults to `None`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UserFrom {
    /// The common name of the certificate's subject.
    CommonName,
    /// The first subject alternative name.
    SubjectAltName,
    /// Nothing.
    None,
}

/// Oldest version of TLS to accept. Defaults to `TLSv1.2`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsVersion {
    /// TLS 1.2.
    #[serde(rename = "TLSv1.2")]
    V1_2,
    /// TLS 1.3.
    #[serde(rename = "TLSv1.3")]
    V1_3,
}

/// Who may say for whom a connection is made.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct ProxyProtocol {
    /// Load balancers whose headers are believed: addresses, or networks such as `10.0.0.0/8`. A client with another address keeps it,
    /// whatever its header says.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 64)))]
    #[required]
    pub from: Vec<String>,
}

/// Service for clients.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
#[x_kube(
    validation = Rule::new("self.type != 'ClusterIP' || !has(self.externalTrafficPolicy)")
        .message("service.externalTrafficPolicy needs service.type NodePort or LoadBalancer: set it, or remove the policy"),
    validation = Rule::new("self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) || has(self.loadBalancerSourceRanges))")
        .message("service.loadBalancerClass and service.loadBalancerSourceRanges need service.type LoadBalancer: set it, or remove them"),
    validation = Rule::new("self.type == 'LoadBalancer' || !has(self.loadBalancerIP)")
        .message("service.loadBalancerIP needs service.type LoadBalancer: set it, or remove the address")
)]
pub(crate) struct ClientService {
    /// Type of the Service.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,

    /// Annotations of the Service, for example for a load balancer.
    pub annotations: BTreeMap<String, String>,

    /// Further labels of the Service.
    pub labels: BTreeMap<String, String>,

    /// `Local` keeps the addresses of clients and uses only brokers on the node that a client reaches; `Cluster` uses all. Defaults to
    /// `Cluster`.
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,

    /// Class of the load balancer. Defaults to that of the Kubernetes cluster. It can't be changed while the type is LoadBalancer.
    #[schemars(length(min = 1, max = 253))]
    pub load_balancer_class: Option<String>,

    /// Address that the load balancer is to have, where its provider takes one from this field and not from an annotation. Defaults to
    /// one that the provider chooses.
    #[serde(default, rename = "loadBalancerIP", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub load_balancer_ip: Option<String>,

    /// Networks, such as `203.0.113.0/24`, whose clients the load balancer lets in. Defaults to all.
    #[schemars(length(min = 1, max = 256), inner(length(min = 1, max = 64)))]
    pub load_balancer_source_ranges: Option<Vec<String>>,

    /// Whether the Service has addresses of IPv4 and IPv6. Defaults to `SingleStack`.
    pub ip_family_policy: Option<IpFamilyPolicy>,

    /// The kinds of addresses that the Service has; with `SingleStack`, one. Defaults to what the Kubernetes cluster prefers. Kubernetes
    /// doesn't let the first one change: delete the Service then, and the operator makes it again.
    #[schemars(length(min = 1, max = 2))]
    pub ip_families: Option<Vec<IpFamily>>,

    /// Which brokers clients inside the Kubernetes cluster are led to: those of the same zone or node, while there are any. Defaults to
    /// all.
    pub traffic_distribution: Option<TrafficDistribution>,

    /// `ClientIP` leads all connections from one address to the same broker. Sessions do not need that. Defaults to `None`.
    pub session_affinity: Option<SessionAffinity>,
}

/// `ClientIP` leads all connections from one address to the same broker. Sessions do not need that. Defaults to `None`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionAffinity {
    /// Any broker.
    None,
    /// The broker that the address had last.
    ClientIP,
}

/// Type of a Service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ServiceType {
    /// Reachable inside of the Kubernetes cluster.
    #[default]
    ClusterIP,
    /// Reachable on a port of every node.
    NodePort,
    /// Reachable through a load balancer.
    LoadBalancer,
}

/// `Local` keeps the addresses of clients and uses only brokers on the node that a client reaches; `Cluster` uses all. Defaults to
/// `Cluster`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExternalTrafficPolicy {
    /// All.
    Cluster,
    /// Those on the node that was reached.
    Local,
}

/// A kind of addresses.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IpFamily {
    /// Such as `10.96.0.1`.
    IPv4,
    /// Such as `fd00::1`.
    IPv6,
}

/// Whether the Service has addresses of IPv4 and IPv6. Defaults to `SingleStack`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::enum_variant_names, reason = "they are called as in Kubernetes")]
pub(crate) enum IpFamilyPolicy {
    /// One kind.
    SingleStack,
    /// Both where the Kubernetes cluster has both.
    PreferDualStack,
    /// Both.
    RequireDualStack,
}

/// Which brokers clients inside the Kubernetes cluster are led to: those of the same zone (`PreferClose`, or `PreferSameZone` from
/// Kubernetes 1.34 on) or of the same node (`PreferSameNode`), while there are any. Defaults to all.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::enum_variant_names, reason = "they are called as in Kubernetes")]
pub(crate) enum TrafficDistribution {
    /// Those of the same zone.
    PreferClose,
    /// Those of the same zone, on Kubernetes 1.34 or newer.
    PreferSameZone,
    /// Those on the same node, on Kubernetes 1.34 or newer.
    PreferSameNode,
}

impl Listener {
    /// A listener without further settings.
    pub(crate) fn new(name: &str, type_: ListenerType) -> Self {
        Self { name: name.to_owned(), type_, ..Self::default() }
    }

    /// Its port at the Service.
    pub(crate) fn service_port(&self) -> i32 {
        self.port.unwrap_or(self.type_.default_port())
    }

    /// Programs inside the Kubernetes cluster are told the first listener of the lowest rank: one that a user with a password can reach
    /// without a load balancer, with TLS if possible.
    pub(crate) fn rank_for_programs(&self) -> u8 {
        let needs_certificate = self.tls.as_ref().is_some_and(|tls| {
            tls.client_ca.is_some() && tls.client_certificates != Some(ClientCertificates::Optional)
        });
        match needs_certificate || self.proxy_protocol.is_some() {
            false if self.type_.is_tls() => 0,
            false => 1,
            true => 2,
        }
    }
}

impl MqttBrokerSpec {
    /// Whether a listener accepts clients without credentials.
    pub(crate) fn is_anonymous(&self, listener: &Listener) -> bool {
        listener.allow_anonymous.unwrap_or(self.auth.anonymous())
    }
}

/// What a resource without listeners has.
pub(super) fn default_listeners() -> Vec<Listener> {
    vec![Listener::new("mqtt", ListenerType::Mqtt)]
}

fn default_ca_key() -> String {
    "ca.crt".to_owned()
}
