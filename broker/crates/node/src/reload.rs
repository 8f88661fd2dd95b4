//! Settings that change without a restart: certificates, passwords, access control lists, limits, the admin token and
//! the log filter. They are read again when a file changes, on SIGHUP, and on request of an administrator. If a file is
//! invalid, the previous setting stays in force.
//!
//! Files are checked every [`LOOK`] instead of being watched: Kubernetes changes mounted files by replacing symbolic
//! links, which notifications do not report reliably.

mod changes;
mod generated_token;
mod issuer_keys;
mod passwords;
mod queues;
mod sources;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context as _, Result};
use arc_swap::{ArcSwap, ArcSwapOption};
pub use mqtt_admin::ReloadRequest;
use mqtt_admin::{Provisioner, Tokens};
pub use mqtt_admin_api::settings::Report;
use mqtt_auth::sources::Sources;
use mqtt_auth::{Acl, Issuer, Passwords, Policy, Warning, is_open_acl, open_acl};
use mqtt_frontend::listener::ListenerState;
use mqtt_frontend::listener::tls;
use mqtt_frontend::worker::AdminRequest;
use mqtt_runtime::bounded_file;
use mqtt_runtime::credential_variables::Secret;
use mqtt_runtime::limits::REVOCATION_FILES_MAX;
use mqtt_runtime::settings_file::{self, is_stream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, timeout};

pub(crate) use self::passwords::{NO_USERS, at_start as passwords_at_start};
pub use self::queues::QueueReloader;
pub(crate) use self::sources::{at_start as sources_at_start, one_at_start as source_at_start};
use self::text::Text;
use crate::config::flags::Run;
use crate::config::{Admin, Config, ConfigError, Source, Stamp, file, source};
use crate::limits::VALUE_FILE_BYTES_MAX;

/// Interval at which files are checked. A changed file is read when it looks the same twice, so that a file is not read
/// while it is being written.
const LOOK: Duration = Duration::from_secs(1);

/// How long a reload waits for the workers to apply it.
const WORKERS_TIMEOUT: Duration = Duration::from_secs(10);

/// Warnings about the lines of one file that are logged.
const WARNINGS_MAX: usize = 20;

/// The tokens that `/api` requires; `None`: no token.
#[derive(Default)]
pub struct AdminTokens {
    /// Token for all requests, from the environment.
    pub of_variable: Option<Arc<String>>,
    /// Token for all requests, from the file.
    pub write: ArcSwapOption<String>,
    /// That file, if the broker has made it.
    pub generated_file: ArcSwapOption<PathBuf>,
    /// Token for requests that only read.
    pub read: ArcSwapOption<String>,
    /// Tokens that only manage stored users.
    pub provisioners: ArcSwap<Vec<Arc<Provisioner>>>,
    /// The certificate of `admin.tls`.
    pub certificate: ArcSwapOption<tls::Loaded>,
    /// That of `--admin-cluster-tls`.
    pub cluster_certificate: ArcSwapOption<tls::Loaded>,
}

impl AdminTokens {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file cannot be read or is empty; the error names it.
    pub fn read(admin: &Admin) -> Result<AdminTokens> {
        let read = |key, path: &Option<PathBuf>| path.as_deref().map(|path| read_token(key, path)).transpose();
        let certificate = admin.tls.as_ref().map(|(_, files)| tls::load(files)).transpose().context("admin.tls")?;
        let of_cluster = admin.cluster_tls.as_ref().map(tls::load).transpose().context("--admin-cluster-tls")?;
        Ok(AdminTokens {
            cluster_certificate: ArcSwapOption::from_pointee(of_cluster),
            of_variable: admin.token.clone().map(|token| Arc::new(token.0)),
            write: ArcSwapOption::from_pointee(read("admin.token_file", &admin.token_file)?),
            generated_file: ArcSwapOption::from_pointee(admin.generated_token_file().map(Path::to_owned)),
            read: ArcSwapOption::from_pointee(read("admin.read_token_file", &admin.read_token_file)?),
            provisioners: ArcSwap::from_pointee(
                admin.provisioners.iter().map(read_provisioner).collect::<Result<_>>()?,
            ),
            certificate: ArcSwapOption::from_pointee(certificate),
        })
    }

    pub(crate) fn in_force(&self) -> Tokens {
        let write = self.of_variable.iter().cloned().chain(self.write.load_full()).collect();
        let (read, provisioners) = (self.read.load_full(), self.provisioners.load_full());
        Tokens { write, generated_file: self.generated_file.load_full(), read, provisioners }
    }

    /// As for the links, a certificate that does not fit the key fails no reload: a node whose key is being replaced has such a one until
    /// it restarts.
    fn reload_cluster_certificate(&self, admin: &Admin) {
        match admin.cluster_tls.as_ref().map(tls::load) {
            Some(Ok(read)) => self.cluster_certificate.store(Some(Arc::new(read))),
            Some(Err(error)) => tracing::warn!("the previous certificate of the admin API stays in use: {error:#}"),
            None => {}
        }
    }

    /// A provisioner whose file cannot be read keeps its token, and gets its new roles and prefixes.
    fn reload_provisioning(&self, admin: &Admin, report: &mut Report) {
        let before = self.provisioners.load_full();
        let provisioners = admin.provisioners.iter().filter_map(|wanted| {
            let read = read_provisioner(wanted);
            let in_force = read.as_ref().ok().or(before.iter().find(|known| known.name == wanted.name));
            let token = in_force.map(|known| known.token.clone());
            note(report, format!("token of the provisioner {}", wanted.name), read);
            Some(provisioner(wanted, token?))
        });
        self.provisioners.store(Arc::new(provisioners.collect()));
        if let Some((_, files)) = &admin.tls {
            let read = tls::load(files).map(|read| self.certificate.store(Some(Arc::new(read))));
            note(report, "admin.tls".to_owned(), read);
        }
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
    /// Handles requests, SIGHUP and changed files until all senders are dropped. `tell` is called after each reload.
    ///
    /// # Errors
    /// If the system delivers no signals.
    pub async fn run(
        mut self,
        mut requests: mpsc::Receiver<ReloadRequest>,
        mut queues: QueueReloader,
        workers: Vec<mpsc::Sender<AdminRequest>>,
        mut tell: impl FnMut(&Report, &Reloader),
    ) -> Result<()> {
        use tokio::signal::unix::{SignalKind, signal};

        let mut hangup = signal(SignalKind::hangup())?;
        let mut look = interval(LOOK);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut seen = self.stamps();
        let mut before = seen.clone();
        // A start may take long, and the file may have changed since it was read.
        if let (Some(path), Some(Source::File { stamp, .. })) = (&self.run.config, &self.config.source)
            && Stamp::of(path) != *stamp
        {
            (seen, before) = Default::default();
        }
        let mut last = Report { config_sha256: self.config.source.as_ref().and_then(Source::sha256), ..self.report() };
        let mut followed: Vec<Weak<Issuer>> = Vec::new();
        loop {
            issuer_keys::follow(&self.policy, &mut followed);
            self.policy.borrow().sources.start_probing();
            let asked = tokio::select! {
                request = requests.recv() => match request {
                    Some(ReloadRequest::Reload(answer)) => Some(answer),
                    Some(ReloadRequest::Last(answer)) => {
                        let _ = answer.send(last.clone());
                        continue;
                    }
                    Some(ReloadRequest::Check(text, answer)) => {
                        let run = self.run.clone();
                        let verdict = spawn_blocking(move || Config::check(&run, &text).and_then(Config::with_rights)).await?;
                        let _ = answer.send(verdict.map(drop).map_err(|error| error.to_string()));
                        continue;
                    }
                    None => return Ok(()),
                },
                _ = hangup.recv() => None,
                () = queues.due() => match queues.catch_up(&self.config).await {
                    // Another reload replaces the report of the failure.
                    true => None,
                    false => continue,
                },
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
            let mut report;
            (report, self) = spawn_blocking(move || (self.reload(), self)).await?;
            if timeout(WORKERS_TIMEOUT, await_workers(&workers)).await.is_err() {
                let seconds = WORKERS_TIMEOUT.as_secs();
                report.failed.push(format!("a worker has not applied the new rules within {seconds} s; reload again"));
            }
            queues.reload(&self.config, &mut report).await;
            report.ignored.iter().for_each(|words| tracing::warn!("{words}"));
            for key in &report.restart_needed {
                tracing::warn!(key, "the setting has changed and takes effect after a restart");
            }
            for what in &report.failed {
                tracing::error!("cannot reload, the previous setting stays in force: {what}");
            }
            tracing::info!(reloaded = report.reloaded.join(", "), "reloaded");
            tell(&report, &self);
            last.clone_from(&report);
            if let Some(asked) = asked {
                let _ = asked.send(report);
            }
        }
    }

    /// Reads everything again.
    pub fn reload(&mut self) -> Report {
        let mut report = self.report();
        if let Err(error) = self.reload_config(&mut report) {
            match error.downcast() {
                Ok(ConfigError::Outdated(outdated)) => report.failed.extend(outdated.steps),
                Ok(error) => report.failed.push(error.to_string()),
                Err(error) => report.failed.push(error.to_string()),
            }
        }
        for (listen, listener_state) in self.config.listeners.iter().zip(&self.listener_states) {
            if let (Some(files), Some(certificates)) = (&listen.tls, &listener_state.tls) {
                let what = format!("certificates of {}", listen.url);
                note(&mut report, what, certificates.reload(files));
            }
        }
        let mut policy = self.config.policy();
        let before = self.policy.borrow().clone();
        policy.passwords = passwords::reload(&self.config, before.passwords.as_ref(), &mut report);
        let acl = acl_of(&self.config);
        let sources = sources::reload(&self.config, &before.sources, &mut report);
        match (acl, sources) {
            (Ok(acl), Some(sources)) => {
                report.reloaded.extend(acl.is_some().then(|| "auth.acl_file".to_owned()));
                (policy.acl, policy.sources) = (acl_in_force(&self.config, &sources, acl), sources);
            }
            // The rules change together or not at all: some old and some new ones could allow what both deny.
            (acl, _) => {
                report.failed.extend(acl.err().map(|error| format!("auth.acl_file: {error:#}")));
                (policy.acl, policy.sources) = (before.acl.clone(), before.sources.clone());
                policy.client_id = before.client_id.clone();
            }
        }
        self.policy.send_replace(Arc::new(policy));
        if let Some(admin) = &self.config.admin {
            self.tokens.reload_provisioning(admin, &mut report);
            self.tokens.reload_cluster_certificate(admin);
            let generated = admin.generated_token_file();
            report.failed.extend(
                generated.and_then(|file| generated_token::generate(file).err()).map(|error| format!("{error:#}")),
            );
            self.tokens.generated_file.store(generated.map(|file| Arc::new(file.to_owned())));
            let files = [
                ("admin.token_file", &admin.token_file, &self.tokens.write),
                ("admin.read_token_file", &admin.read_token_file, &self.tokens.read),
            ];
            for (key, path, token) in files {
                if let Some(path) = path {
                    let read = read_token(key, path).map(|read| token.store(Some(Arc::new(read))));
                    note(&mut report, key.to_owned(), read);
                } else if admin.token.is_some() {
                    // The setting was removed, and the variable still protects the API.
                    token.store(None);
                }
            }
        }
        report
    }

    fn reload_config(&mut self, report: &mut Report) -> Result<()> {
        let config = match self.run.config.as_deref() {
            None => Config::load(&self.run)?,
            Some(path) if self.config.source == Some(Source::Stream) && !path.is_file() => return Ok(()),
            Some(path) if is_stream(path) => {
                anyhow::bail!("{}: is a pipe, which is read at the start only; name a regular file", path.display())
            }
            Some(path) => {
                let (source, text) = Source::read(path)?;
                report.config_sha256 = source.sha256();
                Config { source: Some(source), ..Config::check(&self.run, &text)? }
            }
        };
        let known = self.config.warnings();
        self.take_config(config.with_rights()?, report);
        for warning in self.config.warnings().iter().filter(|warning| !known.contains(warning)) {
            tracing::warn!("{warning}");
        }
        Ok(())
    }

    /// What the password file is before it is parsed: if it changes meanwhile, the next check finds it out.
    fn report(&self) -> Report {
        let file = self.config.password_file.as_deref().filter(|path| !is_stream(path));
        let users = file.and_then(|path| text::read(path).ok());
        Report { users_sha256: users.as_deref().map(source::sha256), ..Report::default() }
    }

    /// The current state of every file that was read.
    fn stamps(&self) -> Vec<Option<Stamp>> {
        let config = &self.config;
        let texts = config.password_file.iter().chain(&config.acl_file).chain(config.device_password_file());
        let mut parts: Vec<PathBuf> = texts.flat_map(|path| text::files(path).unwrap_or_default()).collect();
        let lists = config.listeners.iter().filter_map(|listen| listen.tls.as_ref()?.crl_file.as_ref());
        parts.extend(lists.flat_map(|path| bounded_file::parts(path, REVOCATION_FILES_MAX).unwrap_or_default()));
        let mut files: BTreeSet<&PathBuf> = parts.iter().collect();
        files.extend(&self.run.config);
        let sources = config.all_sources();
        files.extend(sources.iter().flat_map(|source| source.kind.files()));
        let mut servers = Vec::from_iter(config.listeners.iter().filter_map(|listen| listen.tls.as_ref()));
        if let Some(admin) = &config.admin {
            files.extend(admin.token_file.iter().chain(&admin.read_token_file));
            files.extend(admin.provisioners.iter().map(|provisioner| &provisioner.token_file));
            servers.extend(admin.tls.iter().map(|(_, tls)| tls).chain(&admin.cluster_tls));
        }
        for tls in servers {
            files.extend(tls.certificates.iter().flat_map(|files| [&files.cert_file, &files.key_file]));
            files.extend(tls.certificates.iter().flat_map(|files| &files.key_password_file));
            files.extend(tls.client_ca_file.iter().chain(&tls.crl_file));
        }
        files.into_iter().map(|path| Stamp::of(path)).collect()
    }
}

/// Returns when each worker has applied the newest policy to its connections, or has ended.
async fn await_workers(workers: &[mpsc::Sender<AdminRequest>]) {
    let mut answers = Vec::new();
    for worker in workers {
        let (answer, answered) = oneshot::channel();
        answers.extend(worker.send(AdminRequest::FollowPolicy(answer)).await.is_ok().then_some(answered));
    }
    for answered in answers {
        let _ = answered.await;
    }
}

/// Adds what was read, or why it was not, to the report.
fn note<T>(report: &mut Report, what: String, result: Result<T>) {
    match result {
        Ok(_) => report.reloaded.push(what),
        Err(error) => report.failed.push(format!("{what}: {error:#}")),
    }
}

/// Reads a password file, or a folder with its parts.
///
/// # Errors
/// If the file cannot be read or is invalid; the error names it.
pub fn read_passwords(path: &Path) -> Result<Arc<Passwords>> {
    passwords::read(path, None)
}

/// Reads the access control list of a configuration, or the folder with its parts, if it has one.
pub(crate) fn acl_of(config: &Config) -> Result<Option<Arc<Acl>>> {
    let Some(path) = &config.acl_file else { return Ok(None) };
    let text = text::read_parts(path)?;
    let acl = Acl::parse(&text.whole).map_err(|error| anyhow::anyhow!("{}: {}", text.place(error.line), error.what))?;
    log_warnings(path, &text, acl.warnings());
    match acl.allowing_by_client_id().and_then(|rule| config.refusal_of_client_id(&rule)) {
        Some(why) => anyhow::bail!("{}: {why}", path.display()),
        None => Ok(Some(Arc::new(acl))),
    }
}

fn log_warnings(path: &Path, text: &Text, warnings: &[Warning]) {
    for warning in warnings.iter().take(WARNINGS_MAX) {
        tracing::warn!("{}: {}", text.place(warning.line), warning.what);
    }
    if warnings.len() > WARNINGS_MAX {
        tracing::warn!("{}: {} more lines have warnings", path.display(), warnings.len() - WARNINGS_MAX);
    }
}

/// The list that was read, in the configured mode. If sources or devices have rules, then what no rule allows is
/// denied, also without a file.
pub(crate) fn acl_in_force(config: &Config, sources: &Sources, read: Option<Arc<Acl>>) -> Option<Arc<Acl>> {
    let tokens_have_rules = sources.issuers().any(|issuer| issuer.settings.rules_claim.is_some());
    let has_rules = tokens_have_rules
        || sources.login_server().is_some()
        || sources.access.checks_all_clients()
        || config.devices.is_some();
    let acl = read.filter(|acl| !is_open_acl(acl)).or_else(|| has_rules.then(Arc::default));
    let acl = acl.or_else(|| sources.stored_users().map(|_| Arc::new(open_acl())))?;
    let devices = config.devices.as_ref().map(|devices| devices.rules.clone()).unwrap_or_default();
    Some(Arc::new(Arc::unwrap_or_clone(acl).with_mode(config.acl_mode).with_devices(devices)))
}

/// Reads a token of the admin API.
///
/// # Errors
/// If the file cannot be read or is empty.
fn read_token(key: &'static str, path: &Path) -> Result<String> {
    let name = path.display();
    let text = match path.is_dir() {
        true => text::read(path).context(key)?,
        false => settings_file::read_to_string(path, VALUE_FILE_BYTES_MAX).with_context(|| format!("{key}: {name}"))?,
    };
    let token = text.trim().to_owned();
    anyhow::ensure!(!token.is_empty(), "{key}: {name}: is empty; write a token into it");
    Ok(token)
}

fn read_provisioner(wanted: &file::Provisioner) -> Result<Arc<Provisioner>> {
    Ok(provisioner(wanted, Secret(read_token("admin.provisioners", &wanted.token_file)?)))
}

fn provisioner(wanted: &file::Provisioner, token: Secret) -> Arc<Provisioner> {
    let file::Provisioner { name, roles, name_prefixes, token_file: _ } = wanted.clone();
    Arc::new(Provisioner { name, token, roles, name_prefixes })
}
