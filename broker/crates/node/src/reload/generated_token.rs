//! The admin token of a broker that has logins and no token of its own.

use std::fs;
use std::path::Path;

use anyhow::Result;
use mqtt_auth::generated;
use mqtt_runtime::credential_variables::Secret;

use super::{AdminTokens, read_token};
use crate::certificates::{KEY_MODE, create};
use crate::config::Admin;

impl AdminTokens {
    /// Like [`AdminTokens::read`], after generating a token if that is needed. A full or read-only disk must neither keep the clients out
    /// nor open the API, which then has a token that nobody knows.
    pub(crate) fn at_start(admin: &Admin) -> Result<AdminTokens> {
        let Some(file) = admin.generated_token_file() else { return AdminTokens::read(admin) };
        if let Err(error) = generate(file) {
            tracing::error!("nobody can use the admin API, since it needs a token: {error:#}; set admin.token_file");
            return AdminTokens::read(&Admin {
                token: Some(Secret(generated::password()?)),
                ..admin.without_generated_token()
            });
        }
        tracing::info!("the token of the admin API is in {}", file.display());
        AdminTokens::read(admin)
    }
}

impl Admin {
    pub(crate) fn generated_token_file(&self) -> Option<&Path> {
        self.token_file.as_deref().filter(|_| self.generates_token)
    }

    /// The settings whose files exist before the start.
    pub(crate) fn without_generated_token(&self) -> Admin {
        Admin { token_file: self.token_file.clone().filter(|_| !self.generates_token), ..self.clone() }
    }
}

/// Writes a new token, unless the file has one.
pub(super) fn generate(file: &Path) -> Result<()> {
    if read_token("admin.token_file", file).is_ok() {
        return Ok(());
    }
    // What fails here makes the next step fail, which names the file.
    let _ = (file.parent().map(fs::create_dir_all), fs::remove_file(file));
    create(file, &(generated::password()? + "\n"), KEY_MODE)
}
