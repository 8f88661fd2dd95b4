//! The files of a local cluster: certificates, and one configuration file for each node.
//!
//! A configuration file carries the checksum of its settings, and is rewritten only while that is right.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use mqtt_runtime::bounded_file;
use rcgen::KeyPair;

use super::{ADMIN_PORT_OFFSET, PEER_PORT_OFFSET, lock};
use crate::certificates::{self, AUTHORITY_DAYS, CERTIFICATE_MODE, KEY_MODE};
use crate::cli::{LocalArguments, Run};
use crate::config::Config;
use crate::limits::CONFIG_BYTES_MAX;

/// The first line of a configuration file.
const HEADER: &str = "# Written by `mqtt-broker local`.\n";
/// The file whose existence lets the first node bootstrap the cluster.
const MARKER: &str = "never-initialised";

/// A node, as its configuration file describes it.
#[derive(Debug)]
pub(super) struct Node {
    pub name: String,
    pub file: PathBuf,
    pub config: Config,
}

impl Node {
    /// Where `mqtt-broker local` writes the node's log.
    pub(super) fn log_file(&self) -> PathBuf {
        self.file.with_extension("log")
    }
}

/// Writes what is missing or outdated; returns the nodes, and notes for the user. `local.data_dir` exists and is absolute.
pub(super) fn prepare(local: &LocalArguments) -> Result<(Vec<Node>, Vec<String>)> {
    let (mut nodes, mut notes, mut outdated) = (Vec::new(), Vec::new(), Vec::new());
    for index in 0..local.nodes {
        let name = format!("node-{index}");
        let file = local.data_dir.join(format!("{name}.yaml"));
        let text = with_checksum(&settings(local, index));
        let wanted = Config::check(&Run::default(), &text)?.with_rights()?;
        crate::reload::acl_of(&wanted).context("--acl-file")?;
        let present = match bounded_file::read_to_string(&file, CONFIG_BYTES_MAX) {
            Ok(present) => Some(present),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error).with_context(|| format!("reading {}", file.display())),
        };
        let config = match present {
            Some(present) if present == text => wanted,
            Some(present) if is_edited(&present) => keep(&file, wanted, local, &mut notes)?,
            Some(_) if lock::is_running(&local.data_dir.join(&name)) => {
                bail!(
                    "{name} runs with other flags in {}: stop it, or choose another --data-dir",
                    local.data_dir.display()
                )
            }
            present => {
                let before = present.and_then(|present| Config::check(&Run::default(), &present).ok());
                notes.extend(before.iter().flat_map(|before| dropped_protection(&name, before, local)));
                outdated.push((file.clone(), text));
                wanted
            }
        };
        nodes.push(Node { name, file, config });
    }

    // Nothing is written before all flags are known to apply.
    let pki = local.data_dir.join("pki");
    if !pki.exists() {
        // The marker comes first, or a start that is interrupted between the two would never found the cluster.
        let words = "The first node founds the cluster while this file exists, and removes it.\n";
        fs::write(local.data_dir.join(MARKER), words)?;
        make_certificates(&pki).with_context(|| format!("making certificates in {}", pki.display()))?;
    }
    for (file, text) in outdated {
        // In one step, since a partial file would count as edited.
        let unfinished = file.with_extension("unfinished");
        let written = fs::write(&unfinished, text).and_then(|()| fs::rename(&unfinished, &file));
        written.with_context(|| format!("writing {}", file.display()))?;
    }
    Ok((nodes, notes))
}

/// The configuration of an edited file. A flag without a default must be in force there; the others may have been edited on purpose.
fn keep(file: &Path, wanted: Config, local: &LocalArguments, notes: &mut Vec<String>) -> Result<Config> {
    let shown = file.display();
    let must_apply = local.password_file.is_some() || local.acl_file.is_some() || local.websocket_port.is_some();
    let config = match Config::load(&Run { config: Some(file.to_owned()), ..Run::default() }) {
        Ok(config) => config,
        Err(error) if must_apply => bail!("{shown} was edited and is invalid: {error}"),
        // The environment may complete it. If not, only this node fails.
        Err(error) => {
            notes.push(format!("{shown} was edited and is kept, but it is invalid: {error}"));
            return Ok(wanted);
        }
    };
    let lacks_listener = |web: bool| {
        let mut wanted = wanted.listeners.iter().filter(|listen| listen.web_path.is_some() == web);
        let ports = |addresses: &[std::net::SocketAddr]| addresses.first().map(std::net::SocketAddr::port);
        wanted.any(|wanted| {
            let mut present = config.listeners.iter().filter(|listen| listen.web_path.is_some() == web);
            !present.any(|listen| ports(&listen.addresses) == ports(&wanted.addresses))
        })
    };
    let lacks_file = |wanted: &Option<PathBuf>, present: &Option<PathBuf>| {
        let real = |path: &Option<PathBuf>| path.as_ref()?.canonicalize().ok();
        wanted.is_some() && real(wanted) != real(present)
    };
    let named = |flags: &[(&'static str, bool)]| {
        flags.iter().filter(|(_, lacks)| *lacks).map(|(flag, _)| *flag).collect::<Vec<_>>().join(" and ")
    };
    let remedy = "make the same change there, or remove the file to have it written anew";
    let refused = named(&[
        ("--password-file", lacks_file(&wanted.password_file, &config.password_file)),
        ("--acl-file", lacks_file(&wanted.acl_file, &config.acl_file)),
        ("--websocket-port", lacks_listener(true)),
    ]);
    if !refused.is_empty() {
        bail!("{refused} cannot apply, because {shown} was edited and is never overwritten: {remedy}");
    }
    let peers = |config: &Config| config.cluster.as_ref().map(|cluster| cluster.peers.len());
    notes.push(match named(&[("--port", lacks_listener(false)), ("--nodes", peers(&config) != peers(&wanted))]) {
        ignored if ignored.is_empty() => format!("{shown} was edited and is kept"),
        ignored => format!("{ignored} cannot apply to {shown}, because it was edited and is kept: {remedy}"),
    });
    Ok(config)
}

/// Notes about users and rules that the previous run had and this one has not.
fn dropped_protection(name: &str, before: &Config, local: &LocalArguments) -> Vec<String> {
    let flags = [
        ("--password-file", &before.password_file, &local.password_file, "accepts clients without a password"),
        ("--acl-file", &before.acl_file, &local.acl_file, "allows every topic"),
    ];
    let dropped = flags.into_iter().filter_map(|(flag, before, now, effect)| {
        let before = before.as_ref().filter(|_| now.is_none())?;
        Some(format!("{name} now {effect}: the previous run had {flag} {}", before.display()))
    });
    dropped.collect()
}

/// The configuration of a node, without the header.
fn settings(local: &LocalArguments, index: u16) -> String {
    let port = local.port + index;
    let path = |name: &str| quoted(&local.data_dir.join(name));
    let peer = |node: u16| format!("\"127.0.0.1:{}\"", local.port + PEER_PORT_OFFSET + node);
    let mut lines = vec![
        format!("node: {{ name: node-{index} }}"),
        format!("data_dir: {}", path(&format!("node-{index}"))),
        format!("listeners:\n  - url: mqtt://127.0.0.1:{port}"),
    ];
    lines.extend(local.websocket_port.map(|first| format!("  - url: ws://127.0.0.1:{}/mqtt", first + index)));
    let auth = [
        ("password_file", local.password_file.as_deref().map(quoted)),
        ("acl_file", local.acl_file.as_deref().map(quoted)),
        ("no_match", local.no_match.clone()),
        ("client_id", local.client_ids.clone()),
    ];
    let auth = String::from_iter(auth.into_iter().filter_map(|(key, value)| Some(format!("\n  {key}: {}", value?))));
    lines.extend((!auth.is_empty()).then(|| format!("auth:{auth}")));
    lines.extend([
        format!("admin: {{ listen: \"127.0.0.1:{}\" }}", port + ADMIN_PORT_OFFSET),
        format!("cluster:\n  listen: {0}\n  advertise: {0}", peer(index)),
        format!("  peers: [{}]", (0..local.nodes).map(peer).collect::<Vec<_>>().join(", ")),
        format!("  bootstrap: node-0\n  bootstrap_marker: {}", path(MARKER)),
        format!("  tls:\n    ca_file: {}", path("pki/ca.crt")),
        format!("    cert_file: {}", path("pki/node.crt")),
        format!("    key_file: {}\n", path("pki/node.key")),
    ]);
    lines.join("\n")
}

fn with_checksum(settings: &str) -> String {
    let checksum = crc32c::crc32c(settings.as_bytes());
    format!("{HEADER}# Once you edit this file, it is never overwritten. Checksum: {checksum:08x}\n{settings}")
}

fn is_edited(text: &str) -> bool {
    text != with_checksum(text.splitn(3, '\n').nth(2).unwrap_or_default())
}

/// A path as a YAML double-quoted scalar.
fn quoted(path: &Path) -> String {
    format!("\"{}\"", path.display().to_string().replace('\\', "\\\\").replace('"', "\\\""))
}

/// Creates a CA and one certificate that all nodes share, by which peers recognize each other.
fn make_certificates(pki: &Path) -> Result<()> {
    let (signer, key) = (KeyPair::generate()?, KeyPair::generate()?);
    let certificate = certificates::sign(&["localhost".into(), "127.0.0.1".into()], &key, &signer, AUTHORITY_DAYS)?;
    // Under a temporary name until complete, so that an interrupted start begins again.
    let unfinished = pki.with_extension("unfinished");
    fs::create_dir_all(&unfinished)?;
    for (name, text, mode) in [
        ("ca.crt", certificates::authority().self_signed(&signer)?.pem(), CERTIFICATE_MODE),
        ("node.crt", certificate, CERTIFICATE_MODE),
        ("node.key", key.serialize_pem(), KEY_MODE),
    ] {
        let file = unfinished.join(name);
        // It exists only after an interrupted start.
        let _ = fs::remove_file(&file);
        certificates::create(&file, &text, mode)?;
    }
    Ok(fs::rename(&unfinished, pki)?)
}
