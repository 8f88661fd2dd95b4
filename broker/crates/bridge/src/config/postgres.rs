//! What the section `to.postgres` means.

use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_settings::bridge::file::PostgresTarget;
use mqtt_settings::bridge::postgres as written;

use super::{Credential, compile_all};
use crate::postgres::{Login, OnConflict, Settings, TableName, Update};

/// Relative paths begin at `folder`.
pub(super) fn settings(section: PostgresTarget, queue: &str, folder: &Path) -> Result<Settings> {
    let url = Credential::either("to.postgres.url", section.url, section.url_file, folder)?;
    let login = Login {
        url: url.context("to.postgres: add `url` or `urlFile`")?,
        password: Credential::either("to.postgres.password", None, section.password_file, folder)?,
        ca_file: section.ca_file.map(|path| folder.join(path)),
    };
    // A file may appear or be corrected later.
    if matches!(login.url, Credential::Written(_)) {
        login.url_without_password_file()?;
    }
    let table = section.table.map(|table| TableName::parse(&table).context("to.postgres.table")).transpose()?;
    let columns = section.columns.map(|columns| compile_all("to.postgres.columns", columns)).transpose()?;
    ensure!(
        !columns.as_ref().is_some_and(Vec::is_empty),
        "to.postgres.columns is empty: name a column, or remove the key"
    );
    let PostgresTarget { on_conflict, conflict_key, latest_by, .. } = section;
    let on_conflict = match on_conflict {
        Some(written::OnConflict::Update) => {
            OnConflict::Update(Update { key: conflict_key.unwrap_or_default(), latest_by })
        }
        _ if conflict_key.is_some() || latest_by.is_some() => {
            bail!("to.postgres: conflictKey and latestBy need `onConflict: update`")
        }
        Some(written::OnConflict::Ignore) => OnConflict::Ignore,
        Some(written::OnConflict::Reject) | None => OnConflict::Reject,
    };
    Ok(Settings { login, table: table.unwrap_or_else(|| TableName::exactly(queue)), columns, on_conflict })
}
