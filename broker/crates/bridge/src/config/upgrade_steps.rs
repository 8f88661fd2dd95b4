//! What releases have changed in the configuration of the bridge. Each removed key is also under "Removed names" on its release's page
//! in `docs/src/upgrading`.

use std::path::Path;

use mqtt_runtime::upgrade_steps::{Changes, Step};

use super::{Config, file, http, kafka};
use crate::mapping::Selection;

/// The rules get the folder at which relative paths begin.
pub(super) const CHANGES: Changes<Path> = Changes {
    removed_keys: &[
        (
            "onEqualRefusals",
            "delete it, since rejected messages are dead letters unless their group declares that it discards them",
        ),
        ("to.postgres.keepOmitted", "delete it, since an update always keeps a column that a message omits"),
        (
            "to.http.textFields",
            "delete it, since a text always stays a text. It goes into the field NAME_text, so to keep the names VALUE, list all \
             fields in to.http.fields, and write these as `NAME: string(json.NAME)`",
        ),
    ],
    rules: &[elements_need_each, remote_name_is_written, password_is_protected],
};

/// Whoever is on the way could read it.
fn password_is_protected(text: &str, folder: &Path) -> Vec<Step> {
    let Ok(file::File { from, to, .. }) = serde_yaml::from_str(text) else { return Vec::new() };
    let (to_http, to_kafka) = to.map_or((None, None), |to| (to.http, to.kafka));
    let login = to_http.and_then(|section| http::login(section, folder).ok());
    let exposures = [
        ("to.http.url", login.and_then(|login| login.exposure(&login.url.read().ok()?.parse().ok()?))),
        ("to.kafka.tls", to_kafka.and_then(|section| kafka::exposure(&section.cluster))),
        ("from.kafka.tls", from.kafka.and_then(|section| kafka::exposure(&section.cluster))),
    ];
    let step = |(key, remedy): (&str, Option<&str>)| Some(Step { key: key.to_owned(), remedy: remedy?.to_owned() });
    exposures.into_iter().filter_map(step).collect()
}

/// Two sites with one file would share a session or a group, and take each other's messages.
fn remote_name_is_written(text: &str, _: &Path) -> Vec<Step> {
    let Ok(file::File { name, from, to, .. }) = serde_yaml::from_str(text) else { return Vec::new() };
    let Some(name) = name.or_else(|| Some(format!("{}.{}", from.queue?, from.group?))) else { return Vec::new() };
    let written = [
        ("from.mqtt", "clientId", from.mqtt.map(|mqtt| mqtt.broker.client_id)),
        ("to.mqtt", "clientId", to.and_then(|to| to.mqtt).map(|mqtt| mqtt.broker.client_id)),
        ("from.kafka", "group", from.kafka.map(|kafka| kafka.group)),
    ];
    let step = |(section, key, _)| Step {
        key: format!("{section}.{key}"),
        remedy: format!(
            "it is required; write one that no other site has, such as the name of this site. If this bridge has already run without \
             it, write `{key}: bridge-{name}`, which keeps its place at the other side"
        ),
    };
    written.into_iter().filter(|(.., value)| *value == Some(None)).map(step).collect()
}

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
