//! The released listeners of an `MqttBroker`, and their Services.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde::{Deserialize, Serialize};

use super::{MqttBrokerSpec, Released, SecretParts};

/// An address at which clients connect.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Listener {
    /// Name of the listener, unique within the resource. The port of the Service has the same name.
    pub name: String,

    /// Protocol: `mqtt` over TCP, `mqtts` over TLS, `ws` over WebSocket, `wss` over WebSocket and TLS. The path of a WebSocket is
    /// `/mqtt` and `/`.
    #[serde(rename = "type")]
    pub type_: ListenerType,

    /// Port of the Service. Defaults to 1883 for `mqtt`, 8883 for `mqtts`, 8083 for `ws` and 8084 for `wss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<i32>,

    /// Port of every node, for a Service of type NodePort or LoadBalancer. Defaults to one that Kubernetes chooses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_port: Option<i32>,

    /// Certificates. Required for `mqtts` and `wss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ListenerTls>,

    /// Accept clients without credentials. Defaults to `auth.allowAnonymous`. They may use every topic that `auth.acls` does not deny.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_anonymous: Option<bool>,

    /// Pods, namespaces and networks that the NetworkPolicy admits to this listener, as in an ingress rule. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Vec<NetworkPolicyPeer>>,

    /// Expect a PROXY protocol header (version 1 or 2) from a load balancer at the start of each connection. A connection without one
    /// is closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_protocol: Option<ProxyProtocol>,

    /// Origins (`https://HOST[:PORT]`) whose web pages may connect by WebSocket. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origins: Option<Vec<String>>,

    /// Number of connections that each broker accepts here at the same time. Further ones are closed. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections_max: Option<i64>,

    /// Number of connections that each broker accepts here per second. Further ones wait. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections_per_second: Option<i64>,

    /// Messages per second that all clients of this listener together may publish to each broker. Clients that send more are read more
    /// slowly. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<i64>,

    /// The same in bytes of all packets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<i64>,

    /// A Service of its own for this listener, called `NAME-LISTENER`. Unset: the listener is part of the Service that `spec.service`
    /// describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ClientService>,
}

/// Protocol of a listener.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum ListenerType {
    /// MQTT over TCP.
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
    pub fn scheme(self) -> &'static str {
        self.to_working().scheme()
    }

    /// The path of its URLs.
    pub fn path(self) -> &'static str {
        self.to_working().path()
    }

    /// The port if none is named.
    pub fn default_port(self) -> i32 {
        self.to_working().default_port()
    }

    /// Whether it needs a certificate.
    pub fn is_tls(self) -> bool {
        self.to_working().is_tls()
    }

    /// Whether browsers can use it.
    pub fn is_web_socket(self) -> bool {
        self.to_working().is_web_socket()
    }
}

/// Certificates of a listener.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ListenerTls {
    /// Name of a Secret of type `kubernetes.io/tls` with `tls.crt` and `tls.key`, such as cert-manager creates. A renewed certificate is
    /// used without a restart.
    pub secret_name: String,

    /// Issuer of [cert-manager](https://cert-manager.io) that is to make the certificate: the operator creates a Certificate, whose Secret is
    /// `secretName`. Unset: somebody else makes the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,

    /// Names that clients connect to, for the certificate of `issuerRef`. Defaults to those of the Service inside the Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns_names: Vec<String>,

    /// Secrets with further certificates. Each is presented for the names it is valid for, that of `secretName` for all others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_secret_names: Vec<String>,

    /// Certificate authority of the clients. Unset: clients are not asked for certificates.
    #[serde(default, rename = "clientCA", skip_serializing_if = "Option::is_none")]
    pub client_ca: Option<ClientCa>,

    /// Secrets with revocation lists of `clientCA` (PEM or DER), all of which are obeyed. `key` defaults to `ca.crl`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub revocation_lists: Option<SecretParts>,

    /// Whether a client must present a certificate. Defaults to `Required`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificates: Option<ClientCertificates>,

    /// The part of a client's certificate that becomes its user name. Defaults to `None`: the client must have a password, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_from: Option<UserFrom>,

    /// Oldest version of TLS to accept. Defaults to `TLSv1.2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_version: Option<TlsVersion>,
}

impl ListenerTls {
    /// The Secrets with certificates that clients see, the default one first.
    pub fn secret_names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.secret_name).chain(&self.further_secret_names)
    }
}

/// Secret with a certificate authority.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClientCa {
    /// Name of the Secret.
    pub secret_name: String,
    /// Key of the certificates (PEM) in the Secret.
    #[serde(default = "default_ca_key")]
    pub key: String,
}

/// Whether a client must present a certificate: `Required`, or `Optional`, where a client without one needs a password. Defaults to
/// `Required`.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// Who has none can't connect.
    Required,
    /// Who has none needs a password.
    Optional,
}

/// The part of a client's certificate that becomes its user name: `CommonName`, `SubjectAltName` (the first one), or `None`, where the
/// client needs a password, too. Defaults to `None`.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserFrom {
    /// The common name of the certificate's subject.
    CommonName,
    /// The first subject alternative name.
    SubjectAltName,
    /// Nothing.
    None,
}

/// Oldest version of TLS to accept. Defaults to `TLSv1.2`.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2.
    #[serde(rename = "TLSv1.2")]
    V1_2,
    /// TLS 1.3.
    #[serde(rename = "TLSv1.3")]
    V1_3,
}

/// Who may say for whom a connection is made.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ProxyProtocol {
    /// Load balancers whose headers are believed: addresses, or networks such as `10.0.0.0/8`. A client with another address keeps it,
    /// whatever its header says.
    pub from: Vec<String>,
}

/// Service for clients.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClientService {
    /// Type of the Service.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,

    /// Annotations of the Service, for example for a load balancer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,

    /// Further labels of the Service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// `Local` keeps the addresses of clients and uses only brokers on the node that a client reaches; `Cluster` uses all. Defaults to
    /// `Cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,

    /// Class of the load balancer. Defaults to that of the Kubernetes cluster. It can't be changed while the type is LoadBalancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,

    /// Networks, such as `203.0.113.0/24`, whose clients the load balancer lets in. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_balancer_source_ranges: Option<Vec<String>>,

    /// Whether the Service has addresses of IPv4 and IPv6. Defaults to `SingleStack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,

    /// The kinds of addresses that the Service has; with `SingleStack`, one. Defaults to what the Kubernetes cluster prefers. Kubernetes
    /// doesn't let the first one change: delete the Service then, and the operator makes it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_families: Option<Vec<IpFamily>>,

    /// Which brokers clients inside the Kubernetes cluster are led to: those of the same zone or node, while there are any. Defaults to
    /// all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_distribution: Option<TrafficDistribution>,
}

/// Type of a Service.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServiceType {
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
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExternalTrafficPolicy {
    /// All.
    Cluster,
    /// Those on the node that was reached.
    Local,
}

/// A kind of addresses.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamily {
    /// Such as `10.96.0.1`.
    IPv4,
    /// Such as `fd00::1`.
    IPv6,
}

/// Whether the Service has addresses of IPv4 and IPv6. Defaults to `SingleStack`.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamilyPolicy {
    /// One kind.
    SingleStack,
    /// Both where the Kubernetes cluster has both.
    PreferDualStack,
    /// Both.
    RequireDualStack,
}

/// Which brokers clients inside the Kubernetes cluster are led to: those of the same zone (`PreferClose`, or `PreferSameZone` from
/// Kubernetes 1.34 on) or of the same node (`PreferSameNode`), while there are any. Defaults to all.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficDistribution {
    /// Those of the same zone.
    PreferClose,
    /// Those of the same zone, on Kubernetes 1.34 or newer.
    PreferSameZone,
    /// Those on the same node, on Kubernetes 1.34 or newer.
    PreferSameNode,
}

/// A listener with its ports.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Served<'a> {
    /// The listener.
    pub listener: &'a Listener,
    /// Its port in the pods.
    pub pod_port: i32,
    /// Its port at the Service.
    pub service_port: i32,
}

impl MqttBrokerSpec {
    /// The listeners with the ports that a new cluster gives them. A port in the pods never depends on that of the Service, so that a change of the latter
    /// restarts nobody; names lead from one to the other.
    pub fn served(&self) -> impl Iterator<Item = Served<'_>> + Clone {
        let working = self.to_working().listeners;
        self.listeners.iter().enumerate().map(move |(index, listener)| {
            let type_ = working[index].type_;
            let before = working[..index].iter().filter(|other| other.type_ == type_).count();
            let pod_port = type_.pod_ports().nth(before).unwrap_or_default();
            Served { listener, pod_port, service_port: working[index].service_port() }
        })
    }

    /// The listener that programs inside the Kubernetes cluster are told: one that a user with a password can reach without a load
    /// balancer, with TLS if possible.
    pub fn served_to_programs(&self) -> Option<Served<'_>> {
        self.served().min_by_key(|one| one.listener.to_working().rank_for_programs())
    }

    /// Whether a listener accepts clients without credentials.
    pub fn is_anonymous(&self, listener: &Listener) -> bool {
        self.to_working().is_anonymous(&listener.to_working())
    }
}

/// Names an issuer of cert-manager.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct IssuerRef {
    /// Name of the issuer.
    pub name: String,

    /// `Issuer` in the namespace of this resource, `ClusterIssuer`, or a kind of another group.
    #[serde(default = "default_kind")]
    pub kind: String,

    /// Group of the kind.
    #[serde(default = "default_group")]
    pub group: String,
}

/// What a resource without listeners has.
pub(super) fn default_listeners() -> Vec<Listener> {
    vec![Listener {
        name: "mqtt".to_owned(),
        type_: ListenerType::Mqtt,
        port: None,
        node_port: None,
        tls: None,
        allow_anonymous: None,
        from: None,
        proxy_protocol: None,
        origins: None,
        connections_max: None,
        connections_per_second: None,
        messages_per_second: None,
        bytes_per_second: None,
        service: None,
    }]
}

fn default_ca_key() -> String {
    "ca.crt".to_owned()
}

fn default_kind() -> String {
    "Issuer".to_owned()
}

fn default_group() -> String {
    "cert-manager.io".to_owned()
}

released!(
    Listener,
    ListenerType,
    ListenerTls,
    ClientCa,
    ClientCertificates,
    UserFrom,
    TlsVersion,
    ProxyProtocol,
    ClientService,
    ServiceType,
    ExternalTrafficPolicy,
    IpFamily,
    IpFamilyPolicy,
    TrafficDistribution,
    IssuerRef
);
