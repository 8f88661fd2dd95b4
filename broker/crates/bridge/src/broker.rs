//! The way to an MQTT broker. Passwords and certificates are read for each connection.

mod listed;

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_client::{Address, Connection, Credentials, Options, ReasonCode, Transport};
use mqtt_runtime::pem;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::time::Instant;

use self::listed::ListedServers;
use crate::config::Credential;
use crate::limits::{BROKER_SILENCE_MAX, BROKER_TIMEOUT, BROKER_TIMEOUT_MAX};

/// The section `broker`, or the same keys for another broker.
pub(crate) struct Broker {
    /// The name of the section.
    key: &'static str,
    /// One address, or several with commas between them. Each has a port, and no credentials.
    pub url: String,
    user: Option<String>,
    password: Option<Credential>,
    tls: TlsFiles,
    /// Chooses among the addresses of the host.
    attempts: Cell<usize>,
    /// The index of the address that has answered last.
    preferred: Cell<usize>,
    /// How long each step of connecting may take.
    patience: Cell<Duration>,
    patience_min: Duration,
}

pub(crate) struct TlsFiles {
    pub ca_file: Option<PathBuf>,
    /// The bridge's certificate and its key.
    pub client: Option<(PathBuf, PathBuf)>,
}

impl Broker {
    pub(crate) fn new(
        key: &'static str,
        url: &str,
        user: Option<String>,
        password: Option<Credential>,
        tls: TlsFiles,
    ) -> Result<Broker> {
        ensure!(!url.contains('@'), "{key}.url has credentials: put them into {key}.user and {key}.password");
        let addresses = url.split(',').map(|address| {
            normalized(address).with_context(|| format!("{key}.url: write mqtt://HOST:PORT or mqtts://HOST:PORT"))
        });
        let addresses = addresses.collect::<Result<Vec<_>>>()?;
        let has_files = tls.ca_file.is_some() || tls.client.is_some();
        ensure!(
            addresses.iter().all(|address| address.starts_with("mqtts:")) || !has_files,
            "{key}.caFile and {key}.certFile need TLS: write mqtts:// in {key}.url"
        );
        Ok(Broker {
            key,
            url: addresses.join(","),
            user,
            password,
            tls,
            attempts: Cell::new(0),
            preferred: Cell::new(0),
            patience: Cell::new(BROKER_TIMEOUT_MAX),
            patience_min: BROKER_TIMEOUT_MAX,
        })
    }

    /// The same for a broker that is near, so that a node that does not answer is soon passed over.
    pub(crate) fn nearby(self) -> Broker {
        Broker { patience: Cell::new(BROKER_TIMEOUT), patience_min: BROKER_TIMEOUT, ..self }
    }

    /// How long the broker may take to answer a request.
    pub(crate) fn patience(&self) -> Duration {
        self.patience.get()
    }

    /// Connects to the first address that takes the client.
    pub(crate) async fn connect<T>(&self, options: Options) -> Result<Connection<T>> {
        self.connect_with(options, |stream| stream, |_| ()).await
    }

    /// The same. `wrap` may put something between the client and its stream, and `inspect` sees the socket.
    pub(crate) async fn connect_with<S: Transport, T>(
        &self,
        options: Options,
        wrap: impl Fn(Box<dyn Transport>) -> S,
        mut inspect: impl FnMut(&TcpStream),
    ) -> Result<Connection<T>> {
        let (addresses, mut failure) = (Vec::from_iter(self.url.split(',')), None);
        let first = self.preferred.get();
        for index in (first..addresses.len()).chain(0..first) {
            let (begun_at, patience) = (Instant::now(), self.patience());
            let connected = self.connect_to(addresses[index], options.clone(), &wrap, &mut inspect).await;
            if begun_at.elapsed() >= patience {
                self.patience.set(BROKER_TIMEOUT_MAX.min(2 * patience));
            } else if connected.is_ok() {
                self.patience.set((2 * begun_at.elapsed()).clamp(self.patience_min, BROKER_TIMEOUT_MAX));
            }
            match connected {
                Ok(connection) => {
                    self.preferred.set(index);
                    return Ok(connection);
                }
                // A refusal says more than a node that is away.
                Err(error) if failure.as_ref().is_none_or(anyhow::Error::is::<std::io::Error>) => failure = Some(error),
                Err(_) => {}
            }
        }
        Err(failure.unwrap_or_else(|| anyhow!("{}.url has no address", self.key)))
    }

    /// A node that has ended a connection may take the next one and end it too.
    pub(crate) fn prefer_another(&self) {
        self.preferred.set((self.preferred.get() + 1) % self.url.split(',').count());
    }

    async fn connect_to<S: Transport, T>(
        &self,
        url: &str,
        options: Options,
        wrap: impl FnOnce(Box<dyn Transport>) -> S,
        inspect: impl FnOnce(&TcpStream),
    ) -> Result<Connection<T>> {
        let (begun_at, timeout) = (Instant::now(), self.patience());
        let password = self.password.as_ref().map(Credential::read).transpose()?.map(String::into_bytes);
        let credentials = Credentials { user_name: self.user.clone(), password, authentication: None };
        let address = Address::parse(url, || self.tls.config(self.key))?;
        let stream = address.dial_and_inspect(self.attempts.replace(self.attempts.get() + 1), timeout, inspect).await;
        let stream = stream.map_err(mqtt_http::tls::explain)?;
        let options = Options { timeout, silence_max: BROKER_SILENCE_MAX.max(3 * begun_at.elapsed()), ..options };
        Connection::open(wrap(stream), &options, &credentials).await.map_err(|error| match error {
            mqtt_client::Error::Refused(ref reason) if reason.code == ReasonCode::UNSUPPORTED_PROTOCOL_VERSION => {
                anyhow!("{error}; if it only speaks MQTT 3.1.1, write `version: \"3.1.1\"` in to.mqtt or from.mqtt")
            }
            // The refusal of a client with a will may be about that, so its caller names the remedy.
            mqtt_client::Error::Refused(_) if error.is_permanent() && options.will.is_none() => {
                anyhow!(
                    "{error}; check {}.user and its password, and that it may use the client id {}",
                    self.key,
                    options.client_id
                )
            }
            other => other.into(),
        })
    }

    /// An error of the broker or of the way to it, in words that say whose it is.
    pub(crate) fn blame(&self, error: impl Into<anyhow::Error>) -> String {
        format!("broker {}: {:#}", self.url, error.into())
    }
}

/// An address with the usual name of its scheme, and with a port.
fn normalized(address: &str) -> Option<String> {
    let (scheme, authority) = address.trim().trim_end_matches('/').split_once("://")?;
    let (scheme, default_port) = match scheme.to_lowercase().as_str() {
        "mqtt" | "tcp" => ("mqtt", 1883),
        "mqtts" | "ssl" => ("mqtts", 8883),
        _ => return None,
    };
    let with_port = authority.rsplit_once(':').filter(|_| !authority.ends_with(']'));
    let (host, port) = with_port.map_or((authority, Ok(default_port)), |(host, port)| (host, port.parse::<u16>()));
    let port = port.ok().filter(|_| !host.is_empty() && !host.contains(['/', '?', ' ']))?;
    Some(format!("{scheme}://{host}:{port}"))
}

impl TlsFiles {
    /// Reads the files. Errors name them as keys of `section`.
    pub(crate) fn config(&self, section: &str) -> Result<Arc<ClientConfig>> {
        let mut config = mqtt_http::tls::trusting(self.ca_file.as_ref().map(|_| RootCertStore::empty()))?;
        if let Some(ca_file) = &self.ca_file {
            let verifier = ListedServers::read(ca_file).with_context(|| format!("{section}.caFile"))?;
            config.dangerous().set_certificate_verifier(Arc::new(verifier));
        }
        if let Some((cert_file, key_file)) = &self.client {
            let key = pem::certified_key(cert_file, key_file)
                .with_context(|| format!("{section}.certFile and {section}.keyFile"))?;
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(key));
        }
        Ok(Arc::new(config))
    }
}
