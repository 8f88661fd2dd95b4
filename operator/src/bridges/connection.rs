//! Where and as whom a bridge connects to its broker. Pure.

use mqtt_settings::bridge::resource::BridgeConnection;

use crate::{
    broker::{
        listeners::{Listeners, Served},
        names::Names,
    },
    kubernetes::verdict::Verdict,
    resources::{ClientCertificates, MqttBroker},
    users,
};

/// How a bridge logs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    /// As an `MqttUser` that the operator makes.
    Made,
    /// With the user or the certificate that its resource names.
    Given,
    /// The broker takes no `MqttUser`s, and admits everybody.
    Anonymous,
}

/// The way of a bridge into its broker.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Connection {
    pub url: String,
    pub login: Login,
    /// The Secret with the listener's certificate, in the broker's namespace. Its authority is copied for the bridge.
    pub listener_secret: Option<String>,
    /// The NetworkPolicy admits only some sources to the listener.
    pub is_restricted: bool,
}

/// Chooses the login and the listener.
pub(super) fn choose(
    broker: &MqttBroker,
    listeners: &Listeners,
    wanted: &BridgeConnection,
    domain: &str,
) -> Result<Connection, Verdict> {
    let (names, spec) = (Names::of(broker), &broker.spec);
    let has_certificate = wanted.certificate_secret.is_some();
    let login = if wanted.user.is_some() || has_certificate {
        Login::Given
    } else if users::admit(&names, &spec.auth, &names.namespace).is_ok() {
        Login::Made
    } else if spec.listeners.iter().any(|listener| spec.is_anonymous(listener)) {
        Login::Anonymous
    } else {
        let message = format!(
            "{} has its users or rules in files, so the operator can't make a user: set broker.user and broker.passwordSecret",
            names.broker
        );
        return Err(Verdict::no("CredentialsMissing", message));
    };
    if let Some(url) = wanted.url.clone() {
        return Ok(Connection { url, login, listener_secret: None, is_restricted: false });
    }
    let needs_tls = has_certificate || wanted.ca_secret.is_some();
    let suits = |Served { listener, .. }: &&Served| {
        let suits_tls = listener.tls.as_ref().map_or(!needs_tls, |tls| match tls.client_ca {
            Some(_) => has_certificate || tls.client_certificates == Some(ClientCertificates::Optional),
            None => !has_certificate,
        });
        suits_tls
            && !listener.type_.is_web_socket()
            && listener.proxy_protocol.is_none()
            && (login != Login::Anonymous || spec.is_anonymous(listener))
    };
    let is_restricted = |one: &Served| spec.network_policy.enabled && one.listener.from.is_some();
    // TLS comes first only with a certificate that is known to name the Service.
    let rank = |one: &Served| match &one.listener.tls {
        Some(tls) if tls.issuer_ref.is_some() && tls.dns_names.is_empty() => 0,
        None => 1,
        Some(_) => 2,
    };
    // A running bridge is not moved to a listener that no pod serves yet.
    let best = listeners.wanted().filter(suits).min_by_key(|one| (!one.is_published, is_restricted(one), rank(one)));
    let Some(served) = best else {
        let message = format!(
            "{} has no listener of type mqtt or mqtts that takes this bridge without the PROXY protocol: add one, or give the bridge \
             the broker.certificateSecret that a listener demands",
            names.broker
        );
        return Err(Verdict::no("ListenerMissing", message));
    };
    let listener = &served.listener;
    let tls = listener.tls.as_ref().filter(|_| wanted.ca_secret.is_none());
    Ok(Connection {
        url: format!("{}://{}:{}", listener.type_.scheme(), served.host(&names, domain), listener.service_port()),
        login,
        listener_secret: tls.map(|tls| tls.secret_name.clone()),
        is_restricted: is_restricted(served),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Draft, broker};

    fn chosen(spec: &str, wanted: &str) -> Result<Connection, &'static str> {
        let listeners = Draft::of(spec).plan.record.listeners;
        choose(&broker(spec), &listeners, &serde_yaml::from_str(wanted).unwrap(), "local")
            .map_err(|verdict| verdict.reason)
    }

    #[test]
    fn the_listener_is_one_that_the_bridge_can_use() {
        let (plain, tls) = ("{name: p, type: mqtt}", "{name: t, type: mqtts, service: {}, tls: {secretName: s}}");
        let issued = "{name: i, type: mqtts, tls: {secretName: s, issuerRef: {name: ca}}}";
        let mutual = "{name: m, type: mqtts, tls: {secretName: s, clientCA: {secretName: c}}}";
        let restricted = "{name: r, type: mqtt, from: [{podSelector: {}}]}";
        let rows: [(&[&str], &str, Result<&str, &str>); 9] = [
            (&[tls, plain], "{}", Ok("mqtt://mqtt.ns.svc.local:1883")),
            (&[plain, issued], "{}", Ok("mqtts://mqtt.ns.svc.local:8883")),
            (&[plain, tls], "{caSecret: {name: ca}}", Ok("mqtts://mqtt-t.ns.svc.local:8883")),
            (&[restricted, tls], "{}", Ok("mqtts://mqtt-t.ns.svc.local:8883")),
            (&[restricted], "{}", Ok("mqtt://mqtt.ns.svc.local:1883")),
            (&[mutual, "{name: w, type: ws}"], "{}", Err("ListenerMissing")),
            (&["{name: p, type: mqtt, proxyProtocol: {from: [10.0.0.0/8]}}"], "{}", Err("ListenerMissing")),
            (&[plain, tls, mutual], "{certificateSecret: {name: c}}", Ok("mqtts://mqtt.ns.svc.local:8883")),
            (&[mutual], "{url: 'mqtts://example.com'}", Ok("mqtts://example.com")),
        ];
        for (listeners, wanted, url) in rows {
            let chosen = chosen(&format!("{{listeners: [{}]}}", listeners.join(", ")), wanted);
            assert_eq!(chosen.map(|chosen| chosen.url), url.map(str::to_owned), "{listeners:?} {wanted}");
        }
    }

    #[test]
    fn a_user_is_made_only_where_the_broker_takes_one() {
        for (auth, wanted, login) in [
            ("{}", "{}", Ok(Login::Made)),
            ("{}", "{user: ann}", Ok(Login::Given)),
            ("{allowAnonymous: true}", "{}", Ok(Login::Anonymous)),
            ("{acls: {secretName: a}}", "{}", Err("CredentialsMissing")),
            ("{passwords: {secretName: a}}", "{user: ann}", Ok(Login::Given)),
        ] {
            assert_eq!(chosen(&format!("{{auth: {auth}}}"), wanted).map(|chosen| chosen.login), login, "{auth}");
        }
    }
}
