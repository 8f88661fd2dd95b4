//! `mqtt-broker certificates`: a certificate authority and the certificates by which the nodes of a cluster recognize each other.
//!
//! It only adds files that are missing, so the same command adds a node, or renews a certificate that was removed.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_runtime::peer_certificate::PeerCertificate;
use mqtt_runtime::{bounded_file, pem};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::cli::CertificatesArguments;
use crate::limits::VALUE_FILE_BYTES_MAX;

/// The files of the authority are `ca.crt` and `ca.key`.
const AUTHORITY: &str = "ca";
/// Its common name, which is the issuer of every certificate.
const AUTHORITY_NAME: &str = "mqtt-broker peers";
/// How long an authority is valid: as long as any certificate can be.
pub(crate) const AUTHORITY_DAYS: u32 = 36_500;
const DAY: Duration = Duration::from_secs(86_400);
/// Only the owner may read a key.
pub(crate) const KEY_MODE: u32 = 0o600;
pub(crate) const CERTIFICATE_MODE: u32 = 0o644;

/// A node as it was asked for: `NAME[=HOST,…]`.
#[derive(Debug)]
struct Node {
    name: String,
    /// Its name, and the hosts.
    names: Vec<String>,
}

/// Makes the authority and the certificates that do not exist yet.
///
/// # Errors
/// If a name is invalid, a file cannot be written, or an existing file does not fit.
pub fn make(asked: &CertificatesArguments) -> Result<()> {
    let nodes = asked.nodes.iter().map(|text| Node::parse(text)).collect::<Result<Vec<_>>>()?;
    for (index, node) in nodes.iter().enumerate() {
        let is_repeated = nodes[..index].iter().any(|other| other.name == node.name);
        ensure!(!is_repeated, "{0} is given twice: write {0}=HOST,HOST for several hosts", node.name);
    }
    let folder = Folder(&asked.dir);
    let (kept, missing): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| folder.certificate(&node.name).exists());
    fs::create_dir_all(&asked.dir).with_context(|| format!("--dir {}", asked.dir.display()))?;
    folder.make_authority()?;
    for node in kept {
        let file = folder.certificate(&node.name);
        let faults = folder.faults(node, pem::certificates(&file)?)?;
        ensure!(faults.is_empty(), "{} is never overwritten; remove it to get a new one: {faults}", file.display());
        tell("kept", &file);
    }
    missing.into_iter().try_for_each(|node| folder.make_certificate(node, asked.days))
}

impl Node {
    fn parse(text: &str) -> Result<Node> {
        let (name, hosts) = text.split_once('=').map_or((text, None), |(name, hosts)| (name, Some(hosts)));
        ensure!(!name.eq_ignore_ascii_case(AUTHORITY), "{text}: {name} names the authority's files; rename the node");
        let mut names = Vec::new();
        for one in std::iter::once(name).chain(hosts.into_iter().flat_map(|hosts| hosts.split(','))) {
            let one = one.trim_start_matches('[').trim_end_matches(']').to_owned();
            ensure!(
                ServerName::try_from(one.as_str()).is_ok(),
                "{text}: {one:?} is not a DNS name or IP address; write NAME or NAME=HOST,HOST, without ports"
            );
            if !names.contains(&one) {
                names.push(one);
            }
        }
        Ok(Node { name: name.to_owned(), names })
    }
}

/// The directory with the files.
struct Folder<'a>(&'a Path);

impl Folder<'_> {
    fn certificate(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.crt"))
    }

    fn key(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.key"))
    }

    fn make_authority(&self) -> Result<()> {
        let file = self.certificate(AUTHORITY);
        if file.exists() {
            return Ok(());
        }
        let mut files = fs::read_dir(self.0)?.flatten().map(|entry| entry.path());
        if !self.key(AUTHORITY).exists()
            && let Some(other) = files.find(|path| path.extension().is_some_and(|extension| extension == "crt"))
        {
            bail!(
                "{} exists without {}, and a new authority would not accept it: put ca.crt and ca.key back, or choose another --dir",
                other.display(),
                file.display()
            );
        }
        let certificate = authority().self_signed(&self.existing_or_new_key(AUTHORITY)?)?;
        create(&file, &certificate.pem(), CERTIFICATE_MODE)?;
        tell("wrote", &file);
        Ok(())
    }

    fn make_certificate(&self, node: &Node, days: u32) -> Result<()> {
        let signer = read_key(&self.key(AUTHORITY)).context("a new certificate needs the key of the authority")?;
        let certificate = sign(&node.names, &self.existing_or_new_key(&node.name)?, &signer, days)?;
        ensure!(
            self.faults(node, vec![CertificateDer::from_pem_slice(certificate.as_bytes())?])?.is_empty(),
            "{} was not made by this command with {}: sign with the tool that made it, or choose another --dir",
            self.certificate(AUTHORITY).display(),
            self.key(AUTHORITY).display()
        );
        let file = self.certificate(&node.name);
        create(&file, &certificate, CERTIFICATE_MODE)?;
        tell("wrote", &file);
        Ok(())
    }

    fn existing_or_new_key(&self, name: &str) -> Result<KeyPair> {
        let file = self.key(name);
        if file.exists() {
            return read_key(&file);
        }
        let key = KeyPair::generate()?;
        create(&file, &key.serialize_pem(), KEY_MODE)?;
        tell("wrote", &file);
        Ok(key)
    }

    /// Why a certificate does not serve this node; empty if it does.
    fn faults(&self, node: &Node, chain: Vec<CertificateDer<'static>>) -> Result<String> {
        let certificate = PeerCertificate::new(chain)?;
        let lacking = node.names.iter().filter(|name| !certificate.is_valid_for(name));
        let mut faults: Vec<String> = lacking.map(|name| format!("it is not valid for {name}")).collect();
        faults.extend(certificate.faults(&self.certificate(AUTHORITY), UnixTime::now())?);
        Ok(faults.join("; "))
    }
}

/// The certificate of an authority, yet to be signed by itself.
pub(crate) fn authority() -> CertificateParams {
    let mut params = valid_for(AUTHORITY_DAYS, CertificateParams::default());
    params.distinguished_name.push(DnType::CommonName, AUTHORITY_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// The certificate (PEM) of a node with this key, signed with the key of an [`authority`]. The first name is also the common name.
pub(crate) fn sign(names: &[String], key: &KeyPair, signer: &KeyPair, days: u32) -> Result<String> {
    let mut params = valid_for(days, CertificateParams::new(names)?);
    params.distinguished_name.push(DnType::CommonName, names.first().context("a certificate needs a name")?);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // A node accepts links and opens them.
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params.signed_by(key, &Issuer::new(authority(), signer))?.pem())
}

/// Valid from yesterday, because the clocks of machines differ.
fn valid_for(days: u32, mut params: CertificateParams) -> CertificateParams {
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(UnixTime::now().as_secs());
    (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
    params
}

fn read_key(file: &Path) -> Result<KeyPair> {
    let text = bounded_file::read_to_string(file, VALUE_FILE_BYTES_MAX)
        .with_context(|| format!("cannot read {}", file.display()))?;
    // The library's error may quote the key.
    KeyPair::from_pem(&text).ok().with_context(|| format!("{} has no usable private key in PEM format", file.display()))
}

/// Writes a file that must not exist yet.
pub(crate) fn create(file: &Path, text: &str, mode: u32) -> Result<()> {
    let written = OpenOptions::new().write(true).create_new(true).mode(mode).open(file).and_then(|mut opened| {
        // A partial file would never be replaced.
        opened.write_all(text.as_bytes()).and_then(|()| opened.sync_all()).inspect_err(|_| drop(fs::remove_file(file)))
    });
    written.with_context(|| format!("cannot write {}", file.display()))
}

fn tell(verb: &str, file: &Path) {
    // The files matter, also if nobody reads the output.
    let _ = writeln!(std::io::stdout(), "{verb} {}", file.display());
}
