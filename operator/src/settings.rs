//! Settings of the operator that apply to all brokers. Deliberately absent: parsing them (`main`).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Stands for every namespace in [`Settings::metrics_from`].
pub const ALL_NAMESPACES: &str = "*";

/// Settings of the operator that apply to all brokers.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The namespace and the Lease of this operator, as `NAMESPACE/NAME`: other releases have others.
    pub release: String,
    /// The DNS domain of the Kubernetes cluster.
    pub cluster_domain: String,
    /// Image of brokers whose resource does not name one.
    pub broker_image: String,
    /// Whether `podTemplate` may change everything about the pods.
    pub unrestricted_pod_template: bool,
    /// What the images that a resource names begin with; none means any.
    pub allowed_images: Vec<String>,
    /// The operator's own namespace; none where it runs outside of the Kubernetes cluster.
    pub namespace: Option<String>,
    /// Whether resources in that namespace are served.
    pub serve_own_namespace: bool,
    /// Namespaces whose pods may read the brokers' metrics.
    pub metrics_from: Vec<String>,
    /// On which addresses brokers listen.
    pub listen_on: ListenOn,
}

impl Settings {
    /// A warning for each setting that lifts a protection.
    pub fn warnings(&self) -> Vec<&'static str> {
        let warnings = [
            (
                self.unrestricted_pod_template,
                "--unrestricted-pod-template is set: whoever may write an MqttBroker can run privileged pods with any ServiceAccount",
            ),
            (
                self.serve_own_namespace,
                "--serve-own-namespace is in effect: whoever may write an MqttBroker there runs pods beside the operator",
            ),
            (
                self.metrics_from.iter().any(|name| name == ALL_NAMESPACES),
                "--metrics-from has *: every pod can reach the brokers' admin port and read their metrics",
            ),
        ];
        warnings.into_iter().filter_map(|(is_set, warning)| is_set.then_some(warning)).collect()
    }
}

/// All addresses of a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ListenOn {
    /// Pods have addresses of IPv4 only, and their nodes may know no other.
    #[default]
    Ipv4,
    /// Pods have addresses of IPv6, alone or beside those of IPv4.
    Both,
}

impl ListenOn {
    /// What suits the addresses of this operator's pod: brokers have addresses of the same kinds.
    pub fn like(addresses: &[IpAddr]) -> Self {
        if addresses.iter().any(IpAddr::is_ipv6) { Self::Both } else { Self::Ipv4 }
    }

    /// The address to bind; that of IPv6 takes connections of IPv4, too.
    pub fn address(self) -> IpAddr {
        match self {
            Self::Ipv4 => Ipv4Addr::UNSPECIFIED.into(),
            Self::Both => Ipv6Addr::UNSPECIFIED.into(),
        }
    }

    /// The same with a port, as configuration files have it.
    pub fn at(self, port: i32) -> String {
        match self.address() {
            IpAddr::V4(address) => format!("{address}:{port}"),
            IpAddr::V6(address) => format!("[{address}]:{port}"),
        }
    }
}
