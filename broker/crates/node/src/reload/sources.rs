//! Makes the sources of logins and rights. One whose settings are unchanged keeps its cache and its health through a reload.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use mqtt_auth::sources::{Entry, Kind, SourceSettings, Sources};

use super::{Report, note};
use crate::config::Config;

/// # Errors
/// If a file cannot be read or is invalid; the error names it.
pub(crate) fn at_start(config: &Config) -> Result<Sources> {
    let entries = config.all_sources().into_iter().map(one_at_start).collect::<Result<_>>()?;
    Ok(Sources { entries, access: config.access() })
}

pub(crate) fn one_at_start(settings: SourceSettings) -> Result<Arc<Entry>> {
    let key = key(&settings);
    Entry::open(settings).and_then(|entry| entry.reload().map(|()| entry)).context(key)
}

/// `None` if the files of a new or changed source cannot be read. The previous list then stays as a whole: a part of it could allow more.
pub(super) fn reload(config: &Config, before: &Sources, report: &mut Report) -> Option<Sources> {
    let reload = |settings: SourceSettings| {
        let what = match &settings.kind {
            Kind::PasswordFile(_) => return Entry::open(settings).ok(),
            Kind::Jwt(issuer) if !issuer.waivers.issuer => format!("keys of {}", issuer.issuer),
            _ => key(&settings),
        };
        let known = before.entries.iter().find(|known| known.settings == settings).cloned();
        let entry = known.clone().map_or_else(|| open(settings, before), Ok);
        // An issuer without keys accepts nobody, and its file may come a moment after the configuration.
        let fallback = known.or(entry.as_ref().ok().filter(|entry| entry.issuer().is_some()).cloned());
        let reloaded = entry.and_then(|entry| entry.reload().map(|()| entry));
        let entry = reloaded.as_ref().ok().cloned().or(fallback);
        note(report, what, reloaded);
        entry
    };
    let entries: Vec<Option<Arc<Entry>>> = config.all_sources().into_iter().map(reload).collect();
    entries.into_iter().collect::<Option<_>>().map(|entries| Sources { entries, access: config.access() })
}

/// A new source, with the keys that an earlier issuer had from the same place.
fn open(settings: SourceSettings, before: &Sources) -> Result<Arc<Entry>> {
    let entry = Entry::open(settings)?;
    if let Some(issuer) = entry.issuer()
        && let Some(same) = before.issuers().find(|known| known.settings.keys == issuer.settings.keys)
    {
        issuer.set_keys(same.keys());
    }
    Ok(entry)
}

/// The sources outside of `auth.sources` are named after their keys.
fn key(settings: &SourceSettings) -> String {
    match settings.name.split('[').next().filter(|name| name.starts_with("auth.")) {
        Some(key) => key.to_owned(),
        None => format!("auth.sources[{}]", settings.name),
    }
}
