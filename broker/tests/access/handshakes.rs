//! TLS handshakes of old and small devices: they succeed where rustls can, and the log names the cause where it cannot.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::access::broker::PATIENCE;
use crate::access::openssl::{Listener, VERSIONS, certificates, files, of};
use crate::access::wire::{Connect, Version};

const WEAK: &str = "-cipher DEFAULT:@SECLEVEL=0";

#[test]
#[ignore = "e2e/test processes"]
fn a_certificate_of_version_1_names_its_user_through_any_chain() {
    let folder = files(
        r"v1 ann ca; intermediate middle ca; v1 bob middle
          printf '[req]\ndistinguished_name=d\nstring_mask=default\n[d]\n' > old.cnf; key t61
          openssl req -new -config old.cnf -key t61.key -subj /CN=sensor_7 | openssl x509 -req -CA ca.crt -CAkey ca.key -out t61.crt
          openssl asn1parse -in t61.crt | grep T61STRING",
    );
    let listener = Listener::with_client_ca(folder, "ca.crt", "");
    for version in VERSIONS {
        let options = [of("ann"), format!("{} -cert_chain middle.crt", of("bob")), of("t61")];
        let _devices = options.map(|options| listener.connect(&format!("{version} {options}")).expect(&options));
        let clients = listener.broker.ask("GET /api/v1/clients");
        assert!(
            ["ann", "bob", "sensor_7"].iter().all(|user| clients.contains(&format!("\"user\":\"{user}\""))),
            "{clients}"
        );
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_certificate_of_version_1_is_verified_like_any_other() {
    let folder = files(
        "sign expired ca -days 0; ca other; v1 stranger other; CN=ca ca twin; v1 forged twin
         v1 ann ca; v1 below-device ann; v3 bob ca; v1 below-version-3 bob
         openssl x509 -in ann.crt -outform DER | LC_ALL=C sed s/ann/eve/ | openssl x509 -inform DER -out renamed.crt; cp ann.key renamed.key",
    );
    let listener = Listener::with_client_ca(folder, "ca.crt", "");
    listener.refuses(&of("stranger"), "its issuer is not in client_ca_file");
    listener.refuses(&of("forged"), "another CA of the same name");
    listener.refuses(&of("renamed"), "another CA of the same name");
    listener.refuses(&format!("{} -cert_chain ann.crt", of("below-device")), "its chain has a CA of X.509 version 1");
    listener.refuses(&format!("{} -cert_chain bob.crt", of("below-version-3")), "EndEntityUsedAsCa");
    listener.run("until test $(date +%s) -gt $(($(stat -c %Y expired.crt) + 1)); do sleep 0.1; done");
    listener.refuses(&of("expired"), "certificate expired");
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        assert!(connects_with_key(&listener, version, "ann.key"));
        assert!(!connects_with_key(&listener, version, "bob.key"), "{version:?}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_device_with_ca_true_must_prove_its_key_and_its_issuer() {
    for ann in ["ca ann; cat ca.crt ann.crt > trusted.crt", "intermediate ann ca; cp ca.crt trusted.crt"] {
        let folder = files(&format!(
            "{ann}; key bob; ca stranger; CN=ca ca twin; intermediate forged twin; cp ann.key renamed.key
             openssl x509 -in ann.crt -outform DER | LC_ALL=C sed s/ann/eve/g | openssl x509 -inform DER -out renamed.crt"
        ));
        let listener = Listener::with_client_ca(folder, "trusted.crt", "");
        listener.refuses(&of("stranger"), "its issuer is not in client_ca_file");
        listener.refuses(&of("forged"), "another CA of the same name");
        listener.refuses(&of("renamed"), "the client's certificate is refused");
        for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
            assert!(connects_with_key(&listener, version, "ann.key"), "{ann}");
            assert!(!connects_with_key(&listener, version, "bob.key"), "{ann}: {version:?}");
        }
    }
}

/// Presents `ann.crt` and signs with this key, which OpenSSL would refuse to do.
fn connects_with_key(listener: &Listener, version: &'static rustls::SupportedProtocolVersion, key_file: &str) -> bool {
    let certificate = |name: &str| CertificateDer::from_pem_file(listener.broker.path(name)).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = PrivateKeyDer::from_pem_file(listener.broker.path(key_file)).unwrap();
    let own = CertifiedKey::new(vec![certificate("ann.crt")], provider.key_provider.load_private_key(key).unwrap());
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate("ca.crt")).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(provider).with_protocol_versions(&[version]).unwrap();
    let config = config.with_root_certificates(roots).with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    let connection = rustls::ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
    let mut stream = rustls::StreamOwned::new(connection, TcpStream::connect(listener.address).unwrap());
    stream.sock.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut connack = [0; 4];
    let exchange =
        stream.write_all(&Connect::clean(Version::V5, "a").bytes()).and_then(|()| stream.read_exact(&mut connack));
    exchange.is_ok() && matches!(connack, [0x20, _, _, 0])
}

#[test]
#[ignore = "e2e/test processes"]
fn each_client_gets_a_certificate_that_it_can_verify() {
    // Each certificate has its own CA, so the one that the client trusts shows which it got.
    let folder = files(
        "openssl genrsa -out a-rsa.key 2048; cp a-rsa.key b-rsa.key; openssl ecparam -name secp384r1 -genkey -out a-p384.key
         for name in a-p384 a-p256 a-rsa b-rsa b-p256; do ca $name-ca; CN=${name%-*}.test v3 $name $name-ca; done
         ca c-ca; set -f; CN=*.c.test v1 c c-ca",
    );
    let listener = Listener::start(folder, &certificates(&["a-p384", "b-rsa", "b-p256", "a-p256", "a-rsa", "c"]));
    for (options, expected) in [
        ("-tls1_3 -noservername", "a-p384"),
        ("-tls1_2 -servername unknown.test", "a-p384"),
        ("-tls1_3 -noservername -sigalgs rsa_pss_rsae_sha256", "a-rsa"),
        ("-tls1_2 -noservername -cipher ECDHE-RSA-AES128-GCM-SHA256", "a-rsa"),
        ("-tls1_2 -servername a.test -sigalgs RSA+SHA256", "a-rsa"),
        ("-tls1_2 -servername a.test -curves P-256", "a-p256"),
        ("-tls1_3 -servername a.test -sigalgs ECDSA+SHA256", "a-p256"),
        ("-tls1_3 -servername b.test", "b-rsa"),
        ("-tls1_3 -servername b.test -sigalgs RSA+SHA256:ECDSA+SHA256", "b-p256"),
        ("-tls1_2 -servername b.test -cipher ECDHE-ECDSA-AES128-GCM-SHA256", "b-p256"),
        ("-tls1_3 -servername X.c.test", "c"),
    ] {
        let options = format!("{options} -verify_return_error -CAfile {expected}-ca.crt");
        assert!(listener.connect(&options).is_some(), "{options}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_log_names_what_a_client_lacks() {
    let listener = Listener::start(files("ca other"), &certificates(&["server"]));
    for (options, cause) in [
        ("-tls1 -cipher DEFAULT:@SECLEVEL=0", "at most TLS 1.0"),
        ("-tls1_1 -cipher DEFAULT:@SECLEVEL=0", "at most TLS 1.1"),
        ("-tls1_2 -cipher ECDHE-ECDSA-AES128-SHA256", "unsupported cipher suites (CBC)"),
        ("-tls1_2 -cipher AES128-GCM-SHA256", "unsupported cipher suites (RSA key exchange)"),
        ("-tls1_2 -cipher DEFAULT:@SECLEVEL=0 -sigalgs ECDSA+SHA1:RSA+SHA1", "only signatures with SHA-1"),
        ("-tls1_2 -cipher ECDHE-RSA-AES128-GCM-SHA256", "suit no certificate of the listener"),
        ("-tls1_3 -curves P-521", "no supported curve"),
        ("-CAfile other.crt -verify_return_error", "the client refuses the listener's certificate (UnknownCA)"),
    ] {
        listener.refuses(options, cause);
    }
    let mut plain = TcpStream::connect(listener.address).unwrap();
    plain.write_all(&Connect::clean(Version::V5, "a").bytes()).unwrap();
    listener.broker.until("the hint is given", || listener.log().contains("plain MQTT"));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_log_names_what_is_wrong_with_a_client_certificate() {
    let folder = files(
        "openssl genrsa -out small.key 1024; v3 small ca; v3 sha1 ca -sha1; v1 old-sha1 ca -sha1; v3 ann ca
         cp small.key small-ca.key; ca small-ca; v3 bob small-ca; cat ca.crt small-ca.crt > both.crt
         sign signer ca -extfile <(echo basicConstraints=CA:TRUE; echo keyUsage=keyCertSign)",
    );
    let listener = Listener::with_client_ca(folder, "both.crt", "min_version: '1.3'");
    listener.refuses(&format!("{WEAK} {}", of("small")), "it has an RSA key of 1024 bits");
    listener.refuses(&format!("{WEAK} {}", of("bob")), "its CA has an RSA key of 1024 bits");
    listener.refuses(&format!("{WEAK} {}", of("sha1")), "signed with SHA-1");
    listener.refuses(&format!("{WEAK} {}", of("old-sha1")), "signed with SHA-1");
    listener.refuses(&of("signer"), "its usages lack digitalSignature");
    listener.refuses("", "the client sent no certificate");
    listener.refuses(&format!("-tls1_2 {}", of("ann")), "min_version");
}
