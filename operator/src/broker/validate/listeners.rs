//! The rules of the listeners and their Services. Deliberately absent: what the API server checks when it gets a Service.

use std::net::IpAddr;

use crate::{
    broker::names::SERVICE_NAME_MAX,
    resources::{
        ClientService, LISTENER_NAME_MAX, LISTENERS_MAX, Listener, ListenerTls, MqttBrokerSpec,
        RESERVED_LISTENER_NAMES, ServiceType, UserFrom,
    },
};

/// Checks the listeners of the resource with this name.
pub(super) fn check(broker: &str, spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    if !(1..=LISTENERS_MAX).contains(&spec.listeners.len()) {
        let message = format!("has {} listeners, must have from 1 to {LISTENERS_MAX}", spec.listeners.len());
        report("spec.listeners", message);
    }
    check_service("spec.service", &spec.service, report);
    for (index, listener) in spec.listeners.iter().enumerate() {
        let port = listener.service_port();
        let field = format!("spec.listeners[{index}]");
        let before = || spec.listeners.iter().take(index);
        check_name(&field, listener, before().any(|other| other.name == listener.name), report);
        let shares_service = |other: &Listener| other.service.is_none() && listener.service.is_none();
        if !(1..=65535).contains(&port) {
            report(&format!("{field}.port"), format!("is {port}, must be from 1 to 65535"));
        } else if before().any(|other| other.service_port() == port && shares_service(other)) {
            let message = format!("is {port}, as another listener's: give each a port or a service");
            report(&format!("{field}.port"), message);
        }
        check_tls(&field, listener, report);
        let service = listener.service.as_ref().unwrap_or(&spec.service);
        if listener.node_port.is_some() && service.type_ == ServiceType::ClusterIP {
            let message = "needs a Service of type NodePort or LoadBalancer: set service.type, or remove nodePort";
            report(&format!("{field}.nodePort"), message.to_owned());
        }
        if listener.origins.is_some() && !listener.type_.is_web_socket() {
            report(&format!("{field}.origins"), "is for listeners of type ws and wss alone: remove it".to_owned());
        }
        if listener.trusted_proxies.is_some() && !listener.type_.is_web_socket() {
            let message = "is for listeners of type ws and wss alone: set proxyProtocol instead";
            report(&format!("{field}.trustedProxies"), message.to_owned());
        }
        let has_users = spec.auth.makes_users() || spec.auth.passwords.is_some() || spec.auth.has_other_logins();
        let certified =
            listener.tls.as_ref().is_some_and(|tls| tls.user_from.is_some_and(|from| from != UserFrom::None));
        if !has_users && !spec.is_anonymous(listener) && !certified {
            let message = "is false, and there are no users: set auth.passwords, or allowAnonymous at other listeners \
                           instead of auth.allowAnonymous";
            report(&format!("{field}.allowAnonymous"), message.to_owned());
        }
        if let Some(service) = &listener.service {
            check_service(&format!("{field}.service"), service, report);
            if broker.len() + 1 + listener.name.len() > SERVICE_NAME_MAX {
                let message = format!(
                    "would have the name {broker}-{} of more than {SERVICE_NAME_MAX} characters: choose a shorter one for the listener",
                    listener.name
                );
                report(&format!("{field}.service"), message);
            }
        }
    }
}

fn check_name(field: &str, listener: &Listener, is_taken: bool, report: &mut impl FnMut(&str, String)) {
    let name = &listener.name;
    let is_known = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    let is_port = name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.chars().all(is_known)
        && !name.ends_with('-')
        && !name.contains("--")
        && name.len() <= LISTENER_NAME_MAX;
    let what = if !is_port {
        "must begin with a letter and hold only a-z, 0-9 and single '-', at most 15 characters"
    } else if RESERVED_LISTENER_NAMES.contains(&name.as_str()) {
        "is taken by another port of the pods: choose another"
    } else if is_taken {
        "is another listener's: choose another"
    } else {
        return;
    };
    report(&format!("{field}.name"), format!("is {name:?}, {what}"));
}

fn check_tls(field: &str, listener: &Listener, report: &mut impl FnMut(&str, String)) {
    match &listener.tls {
        None if listener.type_.is_tls() => report(
            &format!("{field}.tls"),
            "is missing: set tls.secretName to a Secret of type kubernetes.io/tls".to_owned(),
        ),
        Some(_) if !listener.type_.is_tls() => {
            report(&format!("{field}.tls"), "is for listeners of type mqtts and wss alone: remove it".to_owned());
        }
        Some(ListenerTls { client_ca: None, client_certificates, user_from, .. })
            if client_certificates.is_some() || user_from.is_some() =>
        {
            let message = "is missing, and clientCertificates and userFrom need the authority of the certificates";
            report(&format!("{field}.tls.clientCA"), message.to_owned());
        }
        Some(tls) if tls.issuer_ref.is_none() && !tls.dns_names.is_empty() => {
            let message = "are for the certificate that issuerRef makes: set it, or remove them";
            report(&format!("{field}.tls.dnsNames"), message.to_owned());
        }
        _ => {}
    }
}

fn check_service(field: &str, service: &ClientService, report: &mut impl FnMut(&str, String)) {
    if service.external_traffic_policy.is_some() && service.type_ == ServiceType::ClusterIP {
        let message = "needs type NodePort or LoadBalancer: set it, or remove the policy";
        report(&format!("{field}.externalTrafficPolicy"), message.to_owned());
    }
    if let Some(address) = &service.load_balancer_ip {
        let field = format!("{field}.loadBalancerIP");
        if service.type_ != ServiceType::LoadBalancer {
            report(&field, "needs type LoadBalancer: set it, or remove the address".to_owned());
        } else if address.parse::<IpAddr>().is_err() {
            report(&field, format!("is {address:?}, must be an IP address such as 203.0.113.7"));
        }
    }
    let for_balancers = service.load_balancer_class.is_some() || service.load_balancer_source_ranges.is_some();
    if for_balancers && service.type_ != ServiceType::LoadBalancer {
        let message = "must be LoadBalancer for loadBalancerClass and loadBalancerSourceRanges: set it, or remove them";
        report(&format!("{field}.type"), message.to_owned());
    }
}
