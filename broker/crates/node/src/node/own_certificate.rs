//! Compares the certificate that this node shows to its peers with its configuration.

use anyhow::{Result, ensure};
use mqtt_runtime::peer_certificate::PeerCertificate;
use mqtt_runtime::pem;
use rustls_pki_types::UnixTime;

use crate::config::Config;

/// Checks that peers will accept the certificate of this node; returns a warning if they will, but it may be another node's.
///
/// # Errors
/// All reasons for which they will not, each with its remedy.
pub fn check_peer_certificate(config: &Config) -> Result<Option<String>> {
    let Some(peers) = &config.cluster else { return Ok(None) };
    let certificate = PeerCertificate::new(pem::certificates(&peers.tls.cert_file)?)?;
    let (file, node, host) = (peers.tls.cert_file.display(), &config.node_name, peers.advertised_host());
    let mut faults = certificate.faults(&peers.tls.ca_file, UnixTime::now())?;
    let accepted = peers.accepted_names(node);
    if !peers.accepts_any_name() && !accepted.iter().any(|name| certificate.is_valid_for(name)) {
        faults.push(format!(
            "it has {}, but peers demand {} of the node {node} at {host}: add that name, or set cluster.tls.names on all nodes \
             (\"*\" accepts any name)",
            certificate.names(),
            accepted.join(" or ")
        ));
    }
    ensure!(
        faults.is_empty(),
        "cluster.tls.cert_file: other nodes will refuse {file}: {}. `mqtt-broker certificates` makes certificates that fit",
        faults.join("; and ")
    );
    // Names that were listed for all nodes alike are meant to be shared.
    let is_its_own = [node, &host].iter().any(|name| certificate.is_valid_for(name));
    Ok((!is_its_own && peers.demands_hosts()).then(|| {
        format!(
            "cluster.tls.cert_file: {file} has {}, which is neither the name of this node ({node}) nor its advertised address \
             ({host}); check that it is not the certificate of another node",
            certificate.names()
        )
    }))
}

#[cfg(test)]
mod tests {
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};

    use super::*;
    use crate::certificates::authority;
    use crate::config::flags::Run;

    const HOSTS: &str = "peers: ['127.0.0.2:1', '127.0.0.3:1'], tls: {";

    /// The verdict on the node `a` at 127.0.0.2, whose certificate has these names and this change.
    fn check(cluster: &str, names: &[&str], change: fn(&mut CertificateParams, &mut CertificateParams)) -> String {
        let folder = tempfile::tempdir().unwrap();
        let (ca, own) = (folder.path().join("ca.crt"), folder.path().join("a.crt"));
        let (mut issuer, signer) = (authority(), KeyPair::generate().unwrap());
        std::fs::write(&ca, issuer.self_signed(&signer).unwrap().pem()).unwrap();
        let mut params = CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        change(&mut params, &mut issuer);
        let signed = params.signed_by(&KeyPair::generate().unwrap(), &Issuer::new(issuer, signer)).unwrap();
        std::fs::write(&own, signed.pem()).unwrap();
        let files = format!("ca_file: {}, cert_file: {}, key_file: k", ca.display(), own.display());
        let text = format!("node: {{name: a}}\ncluster: {{listen: '127.0.0.2:1', {cluster} {files}}}}}");
        match check_peer_certificate(&Config::check(&Run::default(), &text).unwrap()) {
            Ok(None) => "accepted".to_owned(),
            Ok(Some(warning)) => format!("warning: {warning}"),
            Err(error) => format!("error: {error:#}"),
        }
    }

    #[test]
    fn the_names_are_those_that_peers_demand() {
        let by_name = "peers: ['127.0.0.2:1'], tls: {names: ['%n'],";
        let of_operator = "peers: ['dns://mqtt-peers.ns.svc.cluster.local:1'], tls: {";
        for (cluster, names, begin, words) in [
            (HOSTS, &["127.0.0.2"][..], "accepted", ""),
            ("peers: ['127.0.0.3:1'], tls: {", &["127.0.0.2"], "accepted", ""),
            (by_name, &["a"], "accepted", ""),
            ("tls: {names: [shared],", &["shared"], "accepted", ""),
            ("tls: {names: ['*'],", &[], "accepted", ""),
            (of_operator, &["a.mqtt-peers.ns.svc.cluster.local"], "accepted", ""),
            (of_operator, &["127.0.0.2"], "error", "demand a.mqtt-peers.ns.svc.cluster.local of"),
            (HOSTS, &["a"], "error", "DNS:a, but peers demand 127.0.0.2 or 127.0.0.3"),
            (HOSTS, &[], "error", "the common name does not count"),
            (by_name, &["b", "127.0.0.2"], "error", "DNS:b, IP:127.0.0.2, but peers demand a of"),
            (HOSTS, &["b", "127.0.0.3"], "warning", "another node"),
        ] {
            let verdict = check(cluster, names, |_, _| ());
            assert!(verdict.starts_with(begin) && verdict.contains(words), "{cluster} {names:?}: {verdict}");
        }
    }

    #[test]
    fn each_fault_is_named_and_no_other() {
        let causes =
            ["usage clientAuth", "usage serverAuth", "expired on", "not valid before", "its issuer", "CA:TRUE"];
        type Change = fn(&mut CertificateParams, &mut CertificateParams);
        let cases: [(Change, &[&str]); 8] = [
            (|own, _| own.extended_key_usages.clear(), &[]),
            (|own, _| own.extended_key_usages = vec![ServerAuth], &["usage clientAuth"]),
            (|own, _| own.extended_key_usages = vec![ClientAuth], &["usage serverAuth"]),
            (|own, _| own.not_after = date_time_ymd(2001, 1, 1), &["expired on"]),
            (|own, _| own.not_before = date_time_ymd(3001, 1, 1), &["not valid before"]),
            (|own, _| own.is_ca = authority().is_ca, &["CA:TRUE"]),
            (|_, issuer| issuer.distinguished_name.push(DnType::CommonName, "other"), &["its issuer"]),
            (
                |own, issuer| {
                    (own.extended_key_usages, own.not_after) = (vec![ServerAuth], date_time_ymd(2001, 1, 1));
                    issuer.distinguished_name.push(DnType::CommonName, "other");
                },
                &["usage clientAuth", "expired on", "its issuer"],
            ),
        ];
        for (change, wanted) in cases {
            let verdict = check(HOSTS, &["127.0.0.2"], change);
            let named: Vec<&str> = causes.into_iter().filter(|cause| verdict.contains(cause)).collect();
            assert_eq!(named, wanted, "{verdict}");
            assert_eq!(verdict == "accepted", wanted.is_empty(), "{verdict}");
        }
    }
}
