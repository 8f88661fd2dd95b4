//! Where the brokers are: at the addresses of the flags, or else where the configuration of this machine's broker says.

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::credential_variables::Secret;

use crate::admin_client::{AdminClient, Token};
use crate::flags::AdminAccess;

/// Where a command without flags, variables or a configuration asks: the first node of `mqtt-broker local`.
const ADMIN_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 2883);

/// What a command needs from the configuration of the broker that runs beside it.
pub struct LocalBroker {
    /// `admin.listen`.
    pub admin: Option<SocketAddr>,
    /// If that address needs TLS: a name in the broker's certificate, and the file with its authority.
    pub tls: Option<(String, PathBuf)>,
    /// The token in `MQTT_BROKER_ADMIN_TOKEN`.
    pub token: Option<Secret>,
    /// `admin.token_file`.
    pub token_file: Option<PathBuf>,
    /// The URLs of its listeners.
    pub listeners: Vec<String>,
}

/// Reads that from this file, if there is one, and from the environment.
pub type ReadConfig = fn(Option<&Path>) -> Result<LocalBroker>;

/// Finds the brokers when a command needs them. Commands that work on files need no valid configuration.
#[derive(Clone)]
pub(crate) struct Locator {
    pub access: AdminAccess,
    pub read_config: ReadConfig,
}

impl Locator {
    /// All brokers at the addresses that were given, or else that of the configuration.
    pub(crate) fn admin_clients(&self) -> Result<Vec<AdminClient>> {
        let local = (self.read_config)(self.access.config.as_deref())?;
        let mut addresses = Vec::new();
        for name in &self.access.admin {
            let wrong = || format!("--admin {name}: give HOST:PORT or http://HOST:PORT, or https://HOST:PORT for TLS");
            let secure = name.strip_prefix("https://").map(|rest| rest.trim_end_matches('/'));
            let address = secure.unwrap_or(host_and_port(name));
            ensure!(!address.contains('/'), wrong());
            ensure!(
                secure.is_some() || self.access.admin_ca_file.is_none(),
                "--admin {name}: with --admin-ca-file, write https://{address}"
            );
            let tls_host =
                secure.and_then(|address| address.rsplit_once(':')).map(|(host, _)| host.trim_matches(['[', ']']));
            let tls = tls_host.map(|host| (host, self.access.admin_ca_file.as_deref()));
            addresses.extend(address.to_socket_addrs().with_context(wrong)?.map(|address| (address, tls)));
        }
        if addresses.is_empty() {
            let default = self.access.config.is_none().then_some(ADMIN_DEFAULT);
            addresses.push((
                local.admin.or(default).context("the configuration has no admin.listen: give --config or --admin")?,
                local.tls.as_ref().map(|(host, ca_file)| (host.as_str(), Some(ca_file.as_path()))),
            ));
        }
        addresses.sort();
        addresses.dedup();
        // A broker always accepts the token of its file, and that of the variable only if it has the variable too.
        let is_usable = |path: &PathBuf| local.token.is_none() || File::open(path).is_ok();
        let configured = local.token_file.filter(is_usable).map(Token::File).or(local.token.map(Token::Variable));
        let token = self.access.token_file.clone().map(Token::File).or(configured);
        let client = |(address, tls)| {
            let client = AdminClient::new(reachable(address), token.clone());
            match tls {
                Some((host, ca_file)) => client.with_tls(host, ca_file),
                None => Ok(client),
            }
        };
        addresses.into_iter().map(client).collect()
    }

    /// A locator for each name of `--admin`, so that one that does not resolve hides no other.
    pub(crate) fn each_name(&self) -> Vec<Locator> {
        let of_name = |name: &String| Locator {
            access: AdminAccess { admin: vec![name.clone()], ..self.access.clone() },
            read_config: self.read_config,
        };
        if self.access.admin.is_empty() { vec![self.clone()] } else { self.access.admin.iter().map(of_name).collect() }
    }

    /// The URL of a listener of the configuration, without TLS if there is one.
    pub(crate) fn listener(&self) -> Result<String> {
        let urls = (self.read_config)(self.access.config.as_deref())?.listeners;
        let url =
            ["mqtt://", "mqtts://"].into_iter().find_map(|scheme| urls.iter().find(|url| url.starts_with(scheme)));
        let url = url.context("the configuration has no mqtt or mqtts listener: give --url")?;
        Ok(url.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:"))
    }
}

/// The address in a URL, or the address itself.
pub fn host_and_port(name: &str) -> &str {
    name.strip_prefix("http://").map_or(name, |rest| rest.trim_end_matches('/'))
}

/// An address of this machine for one that stands for all of its addresses.
pub fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(match address.is_ipv4() {
            true => [127, 0, 0, 1].into(),
            false => std::net::Ipv6Addr::LOCALHOST.into(),
        });
    }
    address
}
