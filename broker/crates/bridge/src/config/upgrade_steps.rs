//! What this release has changed in the configuration of the bridge. Each change also has a row under "Upgrading" in `CHANGELOG.md`.

use std::path::Path;

use mqtt_runtime::upgrade_steps::{Changes, Step};

use super::Config;

/// The rules get the folder at which relative paths begin.
pub(super) const CHANGES: Changes<Path> = Changes { removed_keys: &[], rules: &[elements_need_each] };

/// Without `each`, `item` fails for every message, and `index` is always 0.
fn elements_need_each(text: &str, folder: &Path) -> Vec<Step> {
    const REMEDY: &str = "`item` and `index` need the key `each`; add it, as in `each: json.readings`, or use `json`";
    let Ok((config, destination)) = Config::parse(text, folder) else { return Vec::new() };
    let mut expressions = destination.expressions();
    expressions.retain(|(_, expression)| expression.needs_element() && config.selection.each.is_none());
    expressions.into_iter().map(|(key, _)| Step { key, remedy: REMEDY.to_owned() }).collect()
}
