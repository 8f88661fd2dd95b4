//! What the operator needs to ask the brokers of one cluster.

use std::{collections::BTreeMap, net::IpAddr, sync::OnceLock};

use anyhow::Context as _;
use mqtt_admin_api::{Dial, dial_tls};
use rustls::{
    ClientConfig, RootCertStore,
    client::Resumption,
    pki_types::{CertificateDer, pem::PemObject as _},
};

/// A broker that is too old answers a handshake in plain HTTP.
const REMEDY: &str = "the broker must be of release 0.8 or later, and have a certificate of the Secret NAME-peer-tls";

/// The token, and who must prove what before it is sent.
#[derive(Clone, Default)]
pub struct AdminAccess {
    pub(crate) token: String,
    /// The authorities of the cluster, PEM.
    authorities: String,
    /// The address of each broker, with a name in its certificate.
    certified: BTreeMap<IpAddr, String>,
    /// Made for the first request.
    tls: OnceLock<ClientConfig>,
}

impl AdminAccess {
    pub(crate) fn new(token: &str, authorities: String, certified: BTreeMap<IpAddr, String>) -> Self {
        Self { token: token.to_owned(), authorities, certified, tls: OnceLock::new() }
    }

    /// How to connect to a broker.
    pub(super) fn dial_tls(&self, broker: IpAddr) -> anyhow::Result<Dial> {
        let name = self.certified.get(&broker).context("no pod of the cluster has this address")?;
        Ok(dial_tls(self.tls()?.clone(), name.clone().try_into()?, REMEDY))
    }

    fn tls(&self) -> anyhow::Result<&ClientConfig> {
        if let Some(config) = self.tls.get() {
            return Ok(config);
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(self.authorities.as_bytes()).flatten());
        let mut config = mqtt_http::tls::trusting(Some(roots))?;
        // Each connection shows its certificate.
        config.resumption = Resumption::disabled();
        Ok(self.tls.get_or_init(|| config))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use jiff::Timestamp;
    use rustls::{ServerConfig, pki_types::PrivateKeyDer};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::{
        broker::peer_pki::{Credentials, Kept},
        broker_client::BrokerClient,
        fixtures::valid,
    };

    const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";

    fn made(kept: Kept) -> Credentials {
        Credentials::complete(kept, &valid("{}").names, &["cluster.local".to_owned()].into(), Timestamp::now()).unwrap()
    }

    /// Whether `mqtt-0` gets the token if the server at its address has the certificate of this pod, or none.
    async fn gets_token(trusted: &Credentials, server: Option<(&Credentials, &str)>) -> bool {
        let acceptor = server.map(|(credentials, pod)| {
            let certificate = CertificateDer::from_pem_slice(credentials.peers.by_pod[pod].as_bytes()).unwrap();
            let key = PrivateKeyDer::from_pem_slice(credentials.peer_keys[pod].as_bytes()).unwrap();
            let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
            let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
            TlsAcceptor::from(Arc::new(config.with_single_cert(vec![certificate], key).unwrap()))
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serve = async {
            let stream = listener.accept().await.unwrap().0;
            let mut stream: Box<dyn mqtt_admin_api::Connection> = match acceptor {
                Some(acceptor) => Box::new(acceptor.accept(stream).await.ok()?),
                None => Box::new(stream),
            };
            let mut request = Vec::with_capacity(4096);
            stream.read_buf(&mut request).await.ok()?;
            stream.write_all(ANSWER).await.and(stream.shutdown().await).ok()?;
            Some(String::from_utf8_lossy(&request).contains("Bearer secret"))
        };
        let certified = [(address.ip(), "mqtt-0".to_owned())].into();
        let access = AdminAccess::new("secret", trusted.trusted_cas(), certified);
        let (client, request) = (BrokerClient::new(address.port()).patient(), mqtt_admin_api::node::get_node());
        let (has_token, answer) = tokio::join!(serve, client.send(address.ip(), &access, &request));
        assert_eq!(answer.is_ok(), has_token == Some(true), "{answer:?}");
        answer.is_ok()
    }

    #[tokio::test]
    async fn only_the_pod_itself_gets_the_token_also_while_keys_and_authority_are_replaced() {
        let old = made(Kept::default());
        let new = made(Kept { trusted_cas: old.trusted_cas(), ..Kept::default() });
        assert!(gets_token(&old, Some((&old, "mqtt-0"))).await);
        assert!(gets_token(&new, Some((&old, "mqtt-0"))).await, "it has yet to restart");
        assert!(gets_token(&new, Some((&new, "mqtt-0"))).await);
        assert!(!gets_token(&old, Some((&new, "mqtt-0"))).await, "another authority");
        assert!(!gets_token(&old, Some((&old, "mqtt-1"))).await, "another pod");
        assert!(!gets_token(&old, None).await, "plain HTTP");
    }
}
