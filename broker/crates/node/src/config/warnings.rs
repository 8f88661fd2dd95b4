//! Warnings about settings that are valid, but lower the protection of the broker or may surprise.

use mqtt_auth::ClientIdRule;

use super::otel_variables::Variables;
use super::{Admin, Config, Credentials, Listen, Network, Peers};
use crate::limits::{ClientLimits, LARGEST_PACKET_BYTES};

const UNUSED_CERTIFICATE: &str = "--tls-cert and --tls-key are ignored, because --listen names no TLS listener; set it, or \
    MQTT_BROKER_LISTEN, to mqtts://HOST:PORT";
const ANY_PEER: &str = "cluster.tls.names: \"*\": every certificate of cluster.tls.ca_file can join the cluster as any node; list the \
    names of the nodes instead";
const ANY_CLIENT_ID: &str =
    "auth.client_id: any: every user can take over the session of another user, with its queued messages; choose user";
const REVOKED_PUBLISHERS: &str = "allow_revoked_publishers: true: retained messages and wills are delivered even after their publisher \
    has lost the right to publish them";

impl Config {
    /// Warnings about settings that are valid but may surprise.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings: Vec<String> = self.admin.iter().filter_map(of_admin).collect();
        let provisioners = self.admin.iter().flat_map(|admin| &admin.provisioners);
        warnings.extend(provisioners.filter(|one| one.name_prefixes.is_none()).map(|one| {
            format!(
                "admin.provisioners: {} has no name_prefixes, so it cannot create users while a login server, tokens or client \
                 certificates name users too; set them",
                one.name
            )
        }));
        warnings.extend(Credentials::of_process().warnings(self));
        warnings.extend(self.has_unused_certificate.then(|| UNUSED_CERTIFICATE.to_owned()));
        warnings.extend(self.listeners.iter().filter_map(of_listener));
        warnings.extend(self.cluster.as_ref().is_some_and(Peers::accepts_any_name).then(|| ANY_PEER.to_owned()));
        warnings.extend(of_raised_limits(&self.limits));
        warnings.extend(mqtt_http::proxy_warnings());
        warnings.extend(Variables::of_process().warning(self.telemetry.is_some()));
        if let Some(requested) = self.excessive_packet_bytes_max {
            warnings.push(format!(
                "limits.packet_bytes_max: {requested}: lowered to {LARGEST_PACKET_BYTES}, the largest packet that the broker can \
                 replicate; larger packets are refused (0x95)"
            ));
        }
        let has_names = self.has_users() || self.listeners.iter().any(Listen::has_certified_users);
        warnings.extend((self.client_id == ClientIdRule::Any && has_names).then(|| ANY_CLIENT_ID.to_owned()));
        warnings.extend(self.allow_revoked_publishers.then(|| REVOKED_PUBLISHERS.to_owned()));
        warnings
    }
}

fn of_admin(admin: &Admin) -> Option<String> {
    let listen = admin.listen;
    if admin.allow_anonymous {
        return Some(format!(
            "admin.allow_anonymous: true: whoever reaches {listen} can read retained messages, delete sessions and remove nodes; \
             set admin.token_file instead"
        ));
    }
    (admin.token.is_none() && admin.token_file.is_none() && !listen.ip().is_loopback()).then(|| {
        format!(
            "admin.listen: {listen}: there is no admin.token_file, so /api answers to this machine alone (unless \
             admin.allow_anonymous is set); others get /healthz, /readyz{}",
            if admin.open_metrics { " and /metrics" } else { "" }
        )
    })
}

fn of_listener(listen: &Listen) -> Option<String> {
    let warning = match &listen.proxy_protocol_from {
        None if listen.proxy_protocol => {
            "there is no proxy_protocol_from, so the addresses in PROXY headers are ignored; list the load balancers there"
        }
        Some(networks) if networks.iter().any(Network::is_unrestricted) => {
            "proxy_protocol_from includes all addresses, so a client that reaches this port directly can forge its address; list \
             only the load balancers"
        }
        _ => return None,
    };
    Some(format!("listener {}: {warning}", listen.url))
}

/// Limits whose defaults keep one client from slowing down the others.
fn of_raised_limits(limits: &ClientLimits) -> impl Iterator<Item = String> {
    let default = ClientLimits::default();
    let protective = [
        (
            "connect_bytes_max",
            limits.connect_bytes_max as usize,
            default.connect_bytes_max as usize,
            "clients can occupy more memory before they are authenticated",
        ),
        (
            "overlapping_max",
            limits.overlapping_max,
            default.overlapping_max,
            "one client can have each message copied so many times",
        ),
        (
            "subscription_bytes_max",
            limits.subscription_bytes_max,
            default.subscription_bytes_max,
            "one client can occupy more memory on every node",
        ),
    ];
    let raised = protective.into_iter().filter(|(_, value, default, _)| value > default);
    raised
        .map(|(key, value, default, risk)| format!("limits.{key}: {value}: above the default of {default}, so {risk}"))
}
