//! The address that the Secret of a user names: which listener, and by which host. Pure.

use k8s_openapi::ByteString;

use crate::{
    broker::{
        listeners::{Listeners, Served},
        observe::Observed,
        validate::ValidBroker,
    },
    resources::{ListenerTls, ListenerType, ServiceType},
};

/// What clients need to know of a listener's certificate.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServerCertificate {
    /// The names that it is valid for.
    pub dns_names: Vec<String>,
    /// Its authority, if its Secret has that.
    pub ca: Option<ByteString>,
}

/// Where a client connects.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub type_: ListenerType,
    pub host: String,
    pub port: i32,
    /// The authority of the certificate for that host.
    pub ca: Option<ByteString>,
}

/// The ways into one broker.
#[derive(Clone, Copy)]
pub(crate) struct Endpoints<'a> {
    pub broker: &'a ValidBroker,
    pub listeners: &'a Listeners,
    pub observed: &'a Observed,
    pub cluster_domain: &'a str,
}

impl Endpoints<'_> {
    /// The endpoint of the `chosen` listener, or of the default one, for a Secret that has `present_host` now. `None` if there is no
    /// such listener.
    pub(crate) fn find(&self, chosen: Option<&str>, present_host: Option<&str>) -> Option<Endpoint> {
        let served = match chosen {
            Some(name) => self.listeners.wanted().find(|one| one.listener.name == name),
            None => self.listeners.for_clients().min_by_key(|one| one.listener.rank_for_programs()),
        }?;
        let certificates = served.listener.tls.as_ref().map(|tls| self.certificates(tls)).unwrap_or_default();
        let inside = served.host(&self.broker.names, self.cluster_domain);
        let dns_names: Vec<&str> = certificates.iter().flat_map(|one| &one.dns_names).map(String::as_str).collect();
        let host = match present_host {
            // Its clients have found a way to verify the certificate, and might not reach another host.
            Some(present) if present == inside && chosen.is_none() => present,
            // The certificate can't be read just now.
            Some(present) if served.listener.tls.is_some() && dns_names.is_empty() && !present.contains(".svc.") => {
                present
            }
            _ => certified_host(&inside, &dns_names, chosen.is_some() || self.is_public(served)).unwrap_or(&inside),
        };
        let presented = certificates.iter().find(|one| one.dns_names.iter().any(|name| covers(name, host)));
        Some(Endpoint {
            type_: served.listener.type_,
            host: host.to_owned(),
            port: served.listener.service_port(),
            ca: presented.or(certificates.first()).and_then(|certificate| certificate.ca.clone()),
        })
    }

    /// The default one first. One that cert-manager has yet to issue has the names that the resource asks for.
    fn certificates(&self, tls: &ListenerTls) -> Vec<ServerCertificate> {
        let read = |secret: &String| self.observed.server_certificates.get(secret).cloned();
        let default =
            read(&tls.secret_name).unwrap_or(ServerCertificate { dns_names: tls.dns_names.clone(), ca: None });
        std::iter::once(default).chain(tls.further_secret_names.iter().filter_map(read)).collect()
    }

    /// Whether a public name leads to the port of its Service.
    fn is_public(&self, served: &Served) -> bool {
        served.listener.service.as_ref().unwrap_or(&self.broker.spec.service).type_ == ServiceType::LoadBalancer
    }
}

/// The longest form of the Service's name that is covered and works in all namespaces; otherwise the first public name, if one may be used.
fn certified_host<'a>(inside: &'a str, dns_names: &[&'a str], may_be_public: bool) -> Option<&'a str> {
    let shorter = [2, 1].into_iter().filter_map(|dot| Some(&inside[..inside.match_indices('.').nth(dot)?.0]));
    let mut forms = std::iter::once(inside).chain(shorter);
    let public = dns_names.iter().copied().find(|name| name.contains('.') && !name.starts_with('*'));
    forms.find(|host| dns_names.iter().any(|name| covers(name, host))).or(public.filter(|_| may_be_public))
}

/// A wildcard stands for one label.
fn covers(dns_name: &str, host: &str) -> bool {
    match dns_name.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => dns_name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::Draft;

    const INSIDE: &str = "mqtt-devices.ns.svc.cluster.local";
    const PUBLIC: &str = "mqtt.example.com";

    #[test]
    fn the_host_is_one_that_the_certificate_covers() {
        /// The type of the Service, the names of the certificate, the chosen listener, the present host, and the result.
        type Row<'a> = (&'a str, &'a [&'a str], Option<&'a str>, Option<&'a str>, Option<(&'a str, i32)>);
        let rows: [Row<'_>; 12] = [
            ("LoadBalancer", &["*.example.com", PUBLIC], None, None, Some((PUBLIC, 8883))),
            ("LoadBalancer", &[PUBLIC, INSIDE], None, None, Some((INSIDE, 8883))),
            ("LoadBalancer", &[PUBLIC, "*.ns.svc"], None, None, Some(("mqtt-devices.ns.svc", 8883))),
            ("LoadBalancer", &["*.example.com", "localhost"], None, None, Some((INSIDE, 8883))),
            ("LoadBalancer", &[], None, None, Some((INSIDE, 8883))),
            ("LoadBalancer", &[], None, Some(PUBLIC), Some((PUBLIC, 8883))),
            ("LoadBalancer", &[PUBLIC], None, Some(INSIDE), Some((INSIDE, 8883))),
            ("LoadBalancer", &[PUBLIC], Some("devices"), Some(INSIDE), Some((PUBLIC, 8883))),
            ("LoadBalancer", &[PUBLIC], Some("mqtt"), Some(PUBLIC), Some(("mqtt.ns.svc.cluster.local", 1883))),
            ("LoadBalancer", &[PUBLIC], Some("typo"), None, None),
            ("ClusterIP", &[PUBLIC], None, None, Some((INSIDE, 8883))),
            ("ClusterIP", &[PUBLIC], Some("devices"), None, Some((PUBLIC, 8883))),
        ];
        for row @ (service, dns_names, chosen, present, wanted) in rows {
            let devices =
                format!("{{name: devices, type: mqtts, tls: {{secretName: s}}, service: {{type: {service}}}}}");
            let mut draft = Draft::of(&format!("{{listeners: [{{name: mqtt, type: mqtt}}, {devices}]}}"));
            let dns_names = dns_names.iter().map(|name| (*name).to_owned()).collect();
            draft.observed.server_certificates.insert("s".to_owned(), ServerCertificate { dns_names, ca: None });
            let endpoints = Endpoints {
                broker: &draft.broker,
                listeners: &draft.plan.record.listeners,
                observed: &draft.observed,
                cluster_domain: "cluster.local",
            };
            let found = endpoints.find(chosen, present);
            assert_eq!(found.as_ref().map(|found| (found.host.as_str(), found.port)), wanted, "{row:?}");
        }
    }
}
