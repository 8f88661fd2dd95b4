//! Settings that change without a restart: certificates, passwords, access control lists, limits, the admin token and
//! the log filter. They are read again when a file changes, on SIGHUP, and on request of an administrator. If a file is
//! invalid, the previous setting stays in force.
//!
//! Files are checked every [`LOOK`] instead of being watched: Kubernetes changes mounted files by replacing symbolic
//! links, which notifications do not report reliably.

mod added;
mod issuer_keys;
mod passwords;
mod text;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context as _, Result};
use arc_swap::ArcSwapOption;
use aws_lc_rs::digest::{SHA256, digest};
pub use mqtt_admin::ReloadRequest;
pub use mqtt_admin_api::settings::Report;
use mqtt_auth::{Acl, Issuer, IssuerSettings, KeySet, KeySource, Passwords, Policy, Warning, login_server};
use mqtt_frontend::listener::ListenerState;
use mqtt_runtime::bounded_file;
use mqtt_runtime::credential_variables::read_admin_token;
use mqtt_runtime::limits::REVOCATION_FILES_MAX;
use mqtt_storage::Place;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval};

pub(crate) use self::added::AddedInForce;
pub(crate) use self::passwords::at_start as passwords_at_start;
use self::text::Text;
use crate::config::flags::Run;
use crate::config::{Admin, Config, Listen, ListenTls};
use crate::limits::{ClientLimits, TOKEN_KEYS_BYTES_MAX};

/// Interval at which files are checked. A changed file is read when it looks the same twice, so that a file is not read
/// while it is being written.
const LOOK: Duration = Duration::from_secs(1);

/// Warnings about the lines of one file that are logged.
const WARNINGS_MAX: usize = 20;

/// The tokens that `/api` requires; `None`: no token.
#[derive(Debug, Default)]
pub struct AdminTokens {
    /// Token for all requests.
    pub write: ArcSwapOption<String>,
    /// Token for requests that only read.
    pub read: ArcSwapOption<String>,
}

impl AdminTokens {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file cannot be read or is empty; the error names it.
    pub fn read(admin: &Admin) -> Result<AdminTokens> {
        let read = |key, path: &Option<PathBuf>| path.as_deref().map(|path| read_token(key, path)).transpose();
        Ok(AdminTokens {
            write: ArcSwapOption::from_pointee(read("admin.token_file", &admin.token_file)?),
            read: ArcSwapOption::from_pointee(read("admin.read_token_file", &admin.read_token_file)?),
        })
    }
}

/// Sets the log filter; fails if the filter is invalid.
pub type SetLogFilter = Box<dyn Fn(&str) -> Result<()> + Send>;

/// The log filter, if neither the configuration nor the environment sets one.
pub const LOG_FILTER_DEFAULT: &str = "info,openraft=error";

/// Reads files again and applies them.
pub struct Reloader {
    /// The arguments of the process.
    pub run: Run,
    /// The configuration in force, except for keys that need a restart.
    pub config: Config,
    /// The listeners, in the order of `config.listeners`.
    pub listener_states: Vec<Arc<ListenerState>>,
    /// Sends the current policy to the workers.
    pub policy: watch::Sender<Arc<Policy>>,
    /// The admin tokens in force.
    pub tokens: Arc<AdminTokens>,
    /// `None` if the environment sets the filter.
    pub set_log_filter: Option<SetLogFilter>,
}

impl Reloader {
    /// Handles requests, SIGHUP and changed files until all senders are dropped.
    ///
    /// # Errors
    /// If the system delivers no signals.
    pub async fn run(self, requests: mpsc::Receiver<ReloadRequest>) -> Result<()> {
        self.run_telling(requests, None, |_, _| ()).await
    }

    /// Like [`Reloader::run`]; `tell` gets the result of each reload, and the configuration in force.
    pub(crate) async fn run_telling(
        mut self,
        mut requests: mpsc::Receiver<ReloadRequest>,
        mut added: Option<AddedInForce>,
        tell: impl Fn(&Report, &Config),
    ) -> Result<()> {
        use tokio::signal::unix::{SignalKind, signal};

        let mut hangup = signal(SignalKind::hangup())?;
        let mut look = interval(LOOK);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut seen = self.stamps();
        let mut before = seen.clone();
        let mut last = self.report();
        let mut followed: Vec<Weak<Issuer>> = Vec::new();
        loop {
            issuer_keys::follow(&self.policy.borrow().issuers, &mut followed);
            let asked = tokio::select! {
                request = requests.recv() => match request {
                    Some(ReloadRequest::Reload(answer)) => Some(answer),
                    Some(ReloadRequest::Last(answer)) => {
                        let _ = answer.send(last.clone());
                        continue;
                    }
                    Some(ReloadRequest::Check(text, answer)) => {
                        let run = self.run.clone();
                        let verdict = spawn_blocking(move || Config::check(&run, &text).map(drop)).await?;
                        let _ = answer.send(verdict.map_err(|error| error.to_string()));
                        continue;
                    }
                    None => return Ok(()),
                },
                _ = hangup.recv() => None,
                _ = look.tick() => {
                    let now = self.stamps();
                    if now == seen || std::mem::replace(&mut before, now.clone()) != now {
                        continue;
                    }
                    None
                }
            };
            // Remember the files' state before reading them: a change meanwhile is then noticed at the next check.
            seen = self.stamps();
            // Large files take a while, and this thread accepts connections and answers health checks.
            let report;
            (report, self, added) = spawn_blocking(move || (self.reload_with(added.as_ref()), self, added)).await?;
            for key in &report.restart_needed {
                tracing::warn!(key, "the setting has changed and takes effect after a restart");
            }
            for what in &report.failed {
                tracing::error!("cannot reload, the previous setting stays in force: {what}");
            }
            tracing::info!(reloaded = report.reloaded.join(", "), "reloaded");
            tell(&report, &self.config);
            last.clone_from(&report);
            if let Some(asked) = asked {
                let _ = asked.send(report);
            }
        }
    }

    /// Reads everything again.
    pub fn reload(&mut self) -> Report {
        self.reload_with(None)
    }

    fn reload_with(&mut self, added: Option<&AddedInForce>) -> Report {
        let mut report = self.report();
        // A pipe that was read is empty now, and an empty configuration has no access control list.
        let loaded = match self.run.config.as_deref().filter(|path| is_pipe(path)) {
            Some(pipe) => {
                Err(format!("{}: is a pipe, which is read at the start only; name a regular file", pipe.display()))
            }
            None => Config::load_with_added(&self.run).map_err(|error| error.to_string()),
        };
        match loaded {
            Ok((config, added_config)) => {
                let known = self.config.warnings();
                self.take_config(config, &mut report);
                if let Some(added) = added {
                    added.take(added_config, &mut report);
                }
                for warning in self.config.warnings().iter().filter(|warning| !known.contains(warning)) {
                    tracing::warn!("{warning}");
                }
            }
            Err(error) => report.failed.push(error),
        }
        for (listen, listener_state) in self.config.listeners.iter().zip(&self.listener_states) {
            if let (Some(files), Some(certificates)) = (&listen.tls, &listener_state.tls) {
                let what = format!("certificates of {}", listen.url);
                note(&mut report, what, certificates.reload(files));
            }
        }
        let (limits, strategy) = (self.config.limits.clone(), self.config.shared_subscriptions);
        let client_id = self.config.client_id.clone();
        let Config { allow_control_characters, allow_revoked_publishers, .. } = self.config;
        let mut policy = Policy {
            limits,
            edge_packet_bytes_max: self.config.edge_packet_bytes_max,
            strategy,
            client_id,
            allow_control_characters,
            allow_revoked_publishers,
            copy_per_subscription_identifier: self.config.copy_per_subscription_identifier,
            presence: self.config.presence.clone(),
            ..Policy::default()
        };
        let before = self.policy.borrow().clone();
        policy.passwords = passwords::reload(&self.config, before.passwords.as_ref(), &mut report);
        if let Some(path) = &self.config.acl_file {
            let read = read_acl(path);
            policy.acl = read.as_ref().ok().cloned().or(before.acl.clone());
            note(&mut report, "auth.acl_file".to_owned(), read);
        }
        let issuers = self.config.jwt.iter().map(|settings| {
            let known = before.issuers.iter().find(|known| known.settings == *settings).cloned();
            let issuer = known.unwrap_or_else(|| {
                let issuer = Issuer::new(settings.clone());
                let same_keys = before.issuers.iter().find(|known| known.settings.keys == settings.keys);
                if let Some(same) = same_keys {
                    issuer.set_keys(same.keys());
                }
                Arc::new(issuer)
            });
            if let KeySource::File(path) = &settings.keys {
                let read = read_keys(path).map(|keys| issuer.set_keys(Arc::new(keys)));
                note(&mut report, format!("keys of {}", settings.issuer), read);
            }
            issuer
        });
        policy.issuers = issuers.collect();
        if let Some(settings) = &self.config.login_server {
            let known = before.server.as_ref().filter(|known| known.settings == *settings).cloned();
            let server = match known {
                Some(known) => known.asker.reload().map(|()| known),
                None => login_server::connect(settings.clone()),
            };
            policy.server = server.as_ref().ok().cloned().or(before.server.clone());
            note(&mut report, "auth.http".to_owned(), server);
        }
        policy.acl = acl_in_force(&self.config, policy.acl);
        self.policy.send_replace(Arc::new(policy));
        if let Some(admin) = &self.config.admin {
            let files = [
                ("admin.token_file", &admin.token_file, &self.tokens.write),
                ("admin.read_token_file", &admin.read_token_file, &self.tokens.read),
            ];
            for (key, path, token) in files {
                if let Some(path) = path {
                    let read = read_token(key, path).map(|read| token.store(Some(Arc::new(read))));
                    note(&mut report, key.to_owned(), read);
                }
            }
        }
        report
    }

    /// Applies the parts of a new configuration that can change, and reports the others.
    fn take_config(&mut self, new: Config, report: &mut Report) {
        let old = &mut self.config;
        // Destructured, so that a new key does not compile until it is handled here.
        let Config {
            node_name,
            zone,
            workers,
            queue_memory_bytes,
            storage,
            storage_size,
            listeners,
            password_file,
            acl_file,
            acl_mode,
            devices,
            client_id,
            jwt,
            login_server,
            log_filter,
            log_format,
            sys_interval_seconds,
            probe_interval_seconds,
            sys_client_events,
            allow_control_characters,
            allow_revoked_publishers,
            copy_per_subscription_identifier,
            telemetry,
            admin,
            cluster,
            // Of a cluster that is founded; the API changes both later.
            replication_factor: _,
            queues: _,
            restore_from: _,
            awaits_restore: _,
            quotas,
            shards,
            repair_after_seconds,
            commit_delay_ms,
            pause_max_ms,
            take_over_after_seconds,
            limits,
            excessive_packet_bytes_max,
            edge_packet_bytes_max,
            shared_subscriptions,
            absence_seconds_max,
            presence,
        } = new;
        let mut changed = |key: &str, is_same: bool| {
            if !is_same {
                report.restart_needed.push(key.to_owned());
            }
        };
        changed("node.name", node_name == old.node_name);
        changed("node.zone", zone == old.zone);
        changed("node.workers", workers == old.workers);
        changed("node.queue_memory_bytes", queue_memory_bytes == old.queue_memory_bytes);
        changed(
            if matches!(old.storage, Place::Directory(_)) { "data_dir" } else { "storage" },
            storage == old.storage,
        );
        changed("storage.size_bytes", storage_size == old.storage_size);
        changed("sys_interval_seconds", sys_interval_seconds == old.sys_interval_seconds);
        changed("sys_client_events", sys_client_events == old.sys_client_events);
        changed("probe_interval_seconds", probe_interval_seconds == old.probe_interval_seconds);
        changed("telemetry", telemetry == old.telemetry);
        changed("cluster", cluster == old.cluster);
        changed("replication.shards", shards == old.shards);
        changed("replication.repair_after_seconds", repair_after_seconds == old.repair_after_seconds);
        changed("replication.commit_delay_ms", commit_delay_ms == old.commit_delay_ms);
        changed("replication.pause_max_ms", pause_max_ms == old.pause_max_ms);
        changed("replication.take_over_after_seconds", take_over_after_seconds == old.take_over_after_seconds);
        changed("limits.peer_batches_max", limits.peer_batches_max == old.limits.peer_batches_max);
        let fixed_of_admin = |admin: &Option<Admin>| {
            admin.as_ref().map(|admin| {
                let tokens = (admin.token_file.is_some(), admin.read_token_file.is_some());
                (admin.listen, admin.probe_listen, admin.open_metrics, admin.allow_anonymous, tokens)
            })
        };
        let same_admin = fixed_of_admin(&admin) == fixed_of_admin(&old.admin);
        changed("admin", same_admin);
        // Whether there is a password file decides which listeners accept anonymous clients.
        changed("auth.password_file", password_file.is_some() == old.password_file.is_some());
        let fixed = |listeners: &[Listen]| listeners.iter().map(without_files).collect::<Vec<_>>();
        let same_listeners = fixed(&listeners) == fixed(&old.listeners);
        changed("listeners", same_listeners);
        if same_listeners {
            old.listeners = listeners;
        }
        if password_file.is_some() == old.password_file.is_some() {
            old.password_file = password_file;
        }
        // Only whether there are users at all is decided at the start.
        let same_login = old.password_file.is_some() || jwt.is_empty() == old.jwt.is_empty();
        changed("auth.jwt", same_login);
        if same_login {
            old.jwt = jwt;
        }
        let same_login = old.password_file.is_some() || login_server.is_some() == old.login_server.is_some();
        changed("auth.http", same_login);
        if same_login {
            old.login_server = login_server;
        }
        old.acl_file = acl_file;
        if acl_mode != old.acl_mode {
            old.acl_mode = acl_mode;
            report.reloaded.push("auth.acl_mode".to_owned());
        }
        if devices != old.devices {
            old.devices = devices;
            report.reloaded.push("auth.devices".to_owned());
        }
        if same_admin {
            old.admin = admin;
        }
        let limits = ClientLimits { peer_batches_max: old.limits.peer_batches_max, ..limits };
        if limits != old.limits || edge_packet_bytes_max != old.edge_packet_bytes_max {
            (old.limits, old.edge_packet_bytes_max) = (limits, edge_packet_bytes_max);
            report.reloaded.push("limits".to_owned());
        }
        old.excessive_packet_bytes_max = excessive_packet_bytes_max;
        if allow_revoked_publishers != old.allow_revoked_publishers {
            old.allow_revoked_publishers = allow_revoked_publishers;
            report.reloaded.push("allow_revoked_publishers".to_owned());
        }
        if allow_control_characters != old.allow_control_characters {
            old.allow_control_characters = allow_control_characters;
            report.reloaded.push("allow_control_characters".to_owned());
        }
        if copy_per_subscription_identifier != old.copy_per_subscription_identifier {
            old.copy_per_subscription_identifier = copy_per_subscription_identifier;
            report.reloaded.push("copy_per_subscription_identifier".to_owned());
        }
        if quotas != old.quotas {
            old.quotas = quotas;
            report.reloaded.push("quotas".to_owned());
        }
        if client_id != old.client_id {
            old.client_id = client_id;
            report.reloaded.push("auth.client_id".to_owned());
        }
        if shared_subscriptions != old.shared_subscriptions {
            old.shared_subscriptions = shared_subscriptions;
            report.reloaded.push("shared_subscriptions.strategy".to_owned());
        }
        if absence_seconds_max != old.absence_seconds_max {
            old.absence_seconds_max = absence_seconds_max;
            report.reloaded.push("sessions.absence_seconds_max".to_owned());
        }
        if presence != old.presence {
            old.presence = presence;
            report.reloaded.push("presence".to_owned());
        }
        if log_format != old.log_format {
            old.log_format = log_format;
            log_format.choose();
            report.reloaded.push("log.format".to_owned());
        }
        if log_filter != old.log_filter
            && let Some(set) = &self.set_log_filter
        {
            old.log_filter = log_filter;
            let set = set(old.log_filter.as_deref().unwrap_or(LOG_FILTER_DEFAULT));
            note(report, "log.filter".to_owned(), set);
        }
    }

    /// What the files are before they are read: if they change meanwhile, the next check finds it out.
    fn report(&self) -> Report {
        let sha256 = |path: &Option<PathBuf>| {
            let text = text::read(path.as_deref().filter(|path| !is_pipe(path))?).ok()?;
            Some(digest(&SHA256, text.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect())
        };
        Report {
            config_sha256: sha256(&self.run.config),
            users_sha256: sha256(&self.config.password_file),
            ..Report::default()
        }
    }

    /// The current state of every file that was read.
    fn stamps(&self) -> Vec<Option<(u64, u64, i64, i64)>> {
        let config = &self.config;
        let texts = config.password_file.iter().chain(&config.acl_file).chain(config.device_password_file());
        let mut parts: Vec<PathBuf> = texts.flat_map(|path| text::files(path).unwrap_or_default()).collect();
        let lists = config.listeners.iter().filter_map(|listen| listen.tls.as_ref()?.crl_file.as_ref());
        parts.extend(lists.flat_map(|path| bounded_file::parts(path, REVOCATION_FILES_MAX).unwrap_or_default()));
        let mut files: BTreeSet<&PathBuf> = parts.iter().collect();
        files.extend(&self.run.config);
        files.extend(config.login_server.iter().flat_map(|server| &server.ca_file));
        files.extend(config.jwt.iter().filter_map(|settings| match &settings.keys {
            KeySource::File(path) => Some(path),
            KeySource::Url { .. } => None,
        }));
        if let Some(admin) = &config.admin {
            files.extend(admin.token_file.iter().chain(&admin.read_token_file));
        }
        for tls in config.listeners.iter().filter_map(|listen| listen.tls.as_ref()) {
            files.extend(tls.certificates.iter().flat_map(|files| [&files.cert_file, &files.key_file]));
            files.extend(tls.certificates.iter().flat_map(|files| &files.key_password_file));
            files.extend(tls.client_ca_file.iter().chain(&tls.crl_file));
        }
        let stamp = |path: &PathBuf| {
            let data = fs::metadata(path).ok()?;
            Some((data.ino(), data.len(), data.mtime(), data.mtime_nsec()))
        };
        files.into_iter().map(stamp).collect()
    }
}

/// Adds what was read, or why it was not, to the report.
fn note<T>(report: &mut Report, what: String, result: Result<T>) {
    match result {
        Ok(_) => report.reloaded.push(what),
        Err(error) => report.failed.push(format!("{what}: {error:#}")),
    }
}

fn is_pipe(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|data| data.file_type().is_fifo())
}

/// A listener without the parts that can be reloaded.
fn without_files(listen: &Listen) -> Listen {
    let tls = listen.tls.as_ref().map(|tls| ListenTls {
        certificates: Vec::new(),
        // Whether clients need certificates can be reloaded too.
        client_ca_file: None,
        crl_file: None,
        ..tls.clone()
    });
    Listen { tls, ..listen.clone() }
}

/// Reads a password file, or a folder with its parts.
///
/// # Errors
/// If the file cannot be read or is invalid; the error names it.
pub fn read_passwords(path: &Path) -> Result<Arc<Passwords>> {
    passwords::read(path, None)
}

/// Reads an access control list, or a folder with its parts.
///
/// # Errors
/// If the file cannot be read or is invalid; the error names it.
pub fn read_acl(path: &Path) -> Result<Arc<Acl>> {
    let text = text::read_parts(path)?;
    let acl = Acl::parse(&text.whole).map_err(|error| anyhow::anyhow!("{}: {}", text.place(error.line), error.what))?;
    log_warnings(path, &text, acl.warnings());
    Ok(Arc::new(acl))
}

fn log_warnings(path: &Path, text: &Text, warnings: &[Warning]) {
    for warning in warnings.iter().take(WARNINGS_MAX) {
        tracing::warn!("{}: {}", text.place(warning.line), warning.what);
    }
    if warnings.len() > WARNINGS_MAX {
        tracing::warn!("{}: {} more lines have warnings", path.display(), warnings.len() - WARNINGS_MAX);
    }
}

/// The issuers of tokens, with the keys that are in files.
///
/// # Errors
/// If a file cannot be read or is invalid; the error names it.
pub(crate) fn issuers(all: &[IssuerSettings]) -> Result<Arc<[Arc<Issuer>]>> {
    let issuer = |settings: &IssuerSettings| {
        let issuer = Issuer::new(settings.clone());
        if let KeySource::File(path) = &settings.keys {
            issuer.set_keys(Arc::new(read_keys(path)?));
        }
        Ok(Arc::new(issuer))
    };
    all.iter().map(issuer).collect()
}

/// The list that was read, in the configured mode. If tokens, the login server or devices have rules, then what no rule allows is
/// denied, also without a file.
pub(crate) fn acl_in_force(config: &Config, read: Option<Arc<Acl>>) -> Option<Arc<Acl>> {
    let tokens_have_rules = config.jwt.iter().any(|settings| settings.rules_claim.is_some());
    let has_rules = tokens_have_rules || config.login_server.is_some() || config.devices.is_some();
    let acl = read.or_else(|| has_rules.then(Arc::default))?;
    let devices = config.devices.as_ref().map(|devices| devices.rules.clone()).unwrap_or_default();
    Some(Arc::new(Arc::unwrap_or_clone(acl).with_mode(config.acl_mode).with_devices(devices)))
}

/// Reads the public keys of an issuer.
fn read_keys(path: &Path) -> Result<KeySet> {
    let name = path.display();
    let text = bounded_file::read_to_string(path, TOKEN_KEYS_BYTES_MAX as u64).with_context(|| name.to_string())?;
    KeySet::parse(text.as_bytes()).map_err(|error| anyhow::anyhow!("{name}: {error}"))
}

/// Reads a token of the admin API.
///
/// # Errors
/// If the file cannot be read or is empty.
fn read_token(key: &'static str, path: &Path) -> Result<String> {
    let name = path.display();
    let text = match path.is_dir() {
        true => text::read(path).context(key)?,
        false => read_admin_token(path).with_context(|| format!("{key}: {name}"))?,
    };
    let token = text.trim().to_owned();
    anyhow::ensure!(!token.is_empty(), "{key}: {name}: is empty; write a token into it");
    Ok(token)
}
