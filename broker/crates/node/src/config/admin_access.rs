//! The protection of the admin API: a token where none is written, the tokens of provisioning services, and TLS.

use std::net::SocketAddr;
use std::path::PathBuf;

use mqtt_frontend::listener::settings::{CertificateFiles, ClientCertificates, ListenTls, TlsVersion, UserFrom};
use mqtt_storage::Place;

use super::flags::Run;
use super::{Config, ConfigError, file, listen, storage};

/// Every request is compared with each of their tokens.
const PROVISIONERS_MAX: usize = 32;

impl Config {
    /// Where clients log in, the other users of this machine must not read their messages through the API.
    pub(super) fn protect_admin(&mut self, run: &Run) {
        let has_logins = self.has_logins();
        let Some(admin) = self.admin.as_mut().filter(|admin| has_logins && !admin.allow_anonymous) else { return };
        if admin.token.is_none() && admin.token_file.is_none() {
            let folder = if let Place::Directory(own) = &self.storage { own } else { &storage::default_directory(run) };
            let file = folder.join(mqtt_admin_api::auth::generated_token_name(admin.listen.port()));
            (admin.token_file, admin.generates_token) = (Some(std::path::absolute(&file).unwrap_or(file)), true);
        }
    }

    /// With `--admin-cluster-tls`, gives the admin server the certificate that this node shows to its peers.
    pub(super) fn certify_admin(&mut self, run: &Run) -> Result<(), ConfigError> {
        let Some(admin) = self.admin.as_mut().filter(|_| run.admin_cluster_tls) else { return Ok(()) };
        let remedy = "it needs the certificate of cluster.tls; for a single node, set admin.tls";
        let peers = self.cluster.as_ref().ok_or_else(|| ConfigError::value("--admin-cluster-tls", true, remedy))?;
        admin.cluster_tls = Some(server_files(peers.tls.cert_file.clone(), peers.tls.key_file.clone()));
        Ok(())
    }
}

pub(super) fn tls(
    file::AdminTls { listen, cert_file, key_file }: file::AdminTls,
) -> Result<(SocketAddr, ListenTls), ConfigError> {
    Ok((listen::socket_address("admin.tls.listen", &listen)?, server_files(cert_file, key_file)))
}

fn server_files(cert_file: PathBuf, key_file: PathBuf) -> ListenTls {
    ListenTls {
        certificates: vec![CertificateFiles { cert_file, key_file, key_password_file: None }],
        min_version: TlsVersion::V1_2,
        client_ca_file: None,
        crl_file: None,
        client_certificates: ClientCertificates::Optional,
        user_from: UserFrom::Nothing,
    }
}

/// Without a token of administrators, a service could do everything by leaving its own out.
pub(super) fn check_provisioners(all: &[file::Provisioner], has_admin_token: bool) -> Result<(), ConfigError> {
    for (index, file::Provisioner { name, roles, name_prefixes, .. }) in all.iter().enumerate() {
        let remedy = if !has_admin_token {
            "its limits need a token for everything else; set admin.token_file"
        } else if index >= PROVISIONERS_MAX {
            &format!("list at most {PROVISIONERS_MAX}")
        } else if name.is_empty() || all[..index].iter().any(|other| other.name == *name) {
            "give each a name of its own"
        } else if roles.is_empty() || roles.iter().any(String::is_empty) {
            "name the roles of its users"
        } else if name_prefixes.as_ref().is_some_and(|all| all.is_empty() || all.iter().any(String::is_empty)) {
            "name_prefixes is empty or has an empty text; write what the names of its users begin with, or '*' for any name"
        } else {
            continue;
        };
        return Err(ConfigError::value("admin.provisioners", name, remedy));
    }
    Ok(())
}
