//! Reloads settings into the released policy and tokens.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use arc_swap::ArcSwapOption;
use mqtt_node::reload::{self as inner, ReloadRequest, Report, SetLogFilter};
use tokio::sync::{mpsc, watch};

use super::config::user_at;
use crate::auth::{Passwords, Policy};
use crate::cli::Run;
use crate::config::{Admin, Config};
use crate::listener::ListenerState;

/// The tokens that `/api` requires; `None`: no token.
#[derive(Debug, Default)]
pub struct AdminTokens {
    /// Token for all requests.
    pub write: ArcSwapOption<String>,
    /// Token for requests that only read.
    pub read: ArcSwapOption<String>,
}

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

/// Reads a password file, or a folder with its parts.
///
/// # Errors
/// If the file cannot be read or is invalid; the error names it.
pub fn read_passwords(path: &Path) -> Result<Arc<Passwords>> {
    user_at(path).map_or_else(|| inner::read_passwords(path), |user| inner::passwords_of_user(&user)).map(Passwords::of)
}

impl AdminTokens {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file cannot be read or is empty; the error names it.
    pub fn read(admin: &Admin) -> Result<AdminTokens> {
        let tokens = AdminTokens::default();
        tokens.store(&inner::AdminTokens::read(&admin.clone().over(None))?);
        Ok(tokens)
    }

    fn store(&self, inner: &inner::AdminTokens) {
        self.write.store(inner.of_variable.clone().or(inner.write.load_full()));
        self.read.store(inner.read.load_full());
    }
}

impl Reloader {
    /// Handles requests, SIGHUP and changed files until all senders are dropped.
    ///
    /// # Errors
    /// If the system delivers no signals.
    pub async fn run(mut self, requests: mpsc::Receiver<ReloadRequest>) -> Result<()> {
        let inner = self.inner();
        inner
            .run(requests, move |_, inner| {
                self.tokens.store(&inner.tokens);
                self.policy.send_replace(Arc::new(Policy::from(&**inner.policy.borrow())));
            })
            .await
    }

    /// Reads everything again.
    pub fn reload(&mut self) -> Report {
        let mut inner = self.inner();
        let before = inner.policy.borrow().clone();
        let report = inner.reload();
        let after = inner.policy.borrow().clone();
        let mut policy = Policy::from(&*after);
        // Otherwise each reload would wrap the same server in two more adapters.
        if before.sources.login_server().map(Arc::as_ptr) == after.sources.login_server().map(Arc::as_ptr) {
            policy.server.clone_from(&self.policy.borrow().server);
        }
        self.tokens.store(&inner.tokens);
        self.policy.send_replace(Arc::new(policy));
        (self.config, self.set_log_filter) = (inner.config.into(), inner.set_log_filter);
        report
    }

    /// An inner reloader in the same state, which takes `set_log_filter`.
    fn inner(&mut self) -> inner::Reloader {
        let config = self.config.clone().with_file(&self.run);
        let of_variable = config.admin.as_ref().and_then(|admin| Some(Arc::new(admin.token.clone()?.0)));
        let tokens = inner::AdminTokens { of_variable, ..inner::AdminTokens::default() };
        tokens.write.store(self.tokens.write.load_full());
        tokens.read.store(self.tokens.read.load_full());
        inner::Reloader {
            run: self.run.clone().into(),
            config,
            listener_states: self.listener_states.clone(),
            policy: watch::Sender::new(Arc::new(self.policy.borrow().inner())),
            tokens: Arc::new(tokens),
            set_log_filter: self.set_log_filter.take(),
        }
    }
}
