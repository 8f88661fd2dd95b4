//! What this release has changed in the configuration of the bridge. Each change also has a row under "Upgrading" in `CHANGELOG.md`.

use std::path::Path;

use mqtt_runtime::upgrade_steps::{Changes, Step};

use super::Config;
use crate::mapping::Selection;

/// The rules get the folder at which relative paths begin.
pub(super) const CHANGES: Changes<Path> = Changes { removed_keys: &[], rules: &[elements_need_each] };

/// Without `each`, `item` fails for every message, and `index` is always 0.
fn elements_need_each(text: &str, folder: &Path) -> Vec<Step> {
    const WHOLE: &str = "it is about the whole message, so it has no `item` or `index`; use `json`";
    let Ok((config, destination)) = Config::parse(text, folder) else { return Vec::new() };
    let Selection { condition, each } = &config.selection;
    let of_message = [("where", condition), ("each", each)].into_iter();
    let of_message = of_message.filter_map(|(key, expression)| Some((key.to_owned(), expression.as_ref()?, WHOLE)));
    let remedy = match destination.takes_elements() {
        true => "`item` and `index` need the key `each`; add it, as in `each: json.readings`, or use `json`",
        false => "the format single sends whole messages, so it has no `item` or `index`; use `json`",
    };
    let of_target = destination.expressions().into_iter().filter(|_| each.is_none());
    let all = of_message.chain(of_target.map(|(key, expression)| (key, expression, remedy)));
    let wrong = all.filter(|(_, expression, _)| expression.needs_element());
    wrong.map(|(key, _, remedy)| Step { key, remedy: remedy.to_owned() }).collect()
}
