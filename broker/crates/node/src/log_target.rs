//! The targets of log lines. Users see and filter the public paths, such as `mqtt_broker::storage`, whichever crate has the module.

use mqtt_log::Filter;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;

use crate::reload::LOG_FILTER_DEFAULT;

/// Module paths and their public paths. The first match counts.
const PATHS: [(&str, &str); 27] = [
    ("mqtt_admin_api", "mqtt_broker::admin_api"),
    ("mqtt_admin", "mqtt_broker::admin"),
    ("mqtt_auth::sources::gate::health", "mqtt_broker::login_server"),
    ("mqtt_auth", "mqtt_broker::auth"),
    ("mqtt_bridge", "mqtt_broker::bridge"),
    ("mqtt_client", "mqtt_broker::mqtt_client"),
    ("mqtt_cluster::host", "mqtt_broker::cluster::shards"),
    ("mqtt_cluster::links::dialer", "mqtt_broker::cluster::transport::links"),
    ("mqtt_cluster::links", "mqtt_broker::cluster::transport"),
    ("mqtt_cluster", "mqtt_broker::cluster"),
    ("mqtt_backup", "mqtt_broker::backup"),
    ("mqtt_ctl", "mqtt_broker::cli::ctl"),
    ("mqtt_drill", "mqtt_broker::drill"),
    ("mqtt_frontend", "mqtt_broker"),
    ("mqtt_http", "mqtt_broker::http_client"),
    ("mqtt_import", "mqtt_broker::cli::ctl::import"),
    ("mqtt_log", "mqtt_broker"),
    ("mqtt_model", "mqtt_broker"),
    ("mqtt_node", "mqtt_broker"),
    ("mqtt_pages", "mqtt_broker::pages"),
    ("mqtt_platform", "mqtt_broker"),
    ("mqtt_postgres", "mqtt_broker::storage::disk::database"),
    ("mqtt_replication", "mqtt_broker::replication"),
    ("mqtt_runtime", "mqtt_broker"),
    ("mqtt_settings", "mqtt_broker::settings"),
    ("mqtt_shard", "mqtt_broker::shard"),
    ("mqtt_storage", "mqtt_broker::storage"),
];

/// The target that is written for a line of `module`.
pub(crate) fn public_path(module: &str) -> String {
    let renamed = PATHS.iter().find_map(|(path, public)| Some(format!("{public}{}", module.strip_prefix(path)?)));
    renamed.unwrap_or_else(|| module.to_owned())
}

/// Parses `log.filter` or `MQTT_BROKER_LOG`.
///
/// # Errors
/// If `text` is not a filter.
pub fn filter(text: &str) -> Result<EnvFilter, ParseError> {
    Ok(build(&Filter::parse(text).valid()?.or_default(LOG_FILTER_DEFAULT)))
}

/// The filter for a subscriber, which selects modules by their public paths.
pub fn build(filter: &Filter) -> EnvFilter {
    filter.build(&PATHS)
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    /// The modules among a few whose debug lines pass a filter.
    fn passing(text: &str) -> Vec<&'static str> {
        macro_rules! enabled {
            ($($target:literal),*) => { [$(tracing::enabled!(target: $target, Level::DEBUG).then_some($target)),*] };
        }
        let subscriber = tracing_subscriber::registry().with(filter(text).unwrap());
        let passing = tracing::subscriber::with_default(subscriber, || {
            enabled!(
                "mqtt_node::node",
                "mqtt_cluster::node",
                "mqtt_cluster::host::leader",
                "mqtt_frontend::client_log",
                "openraft"
            )
        });
        passing.into_iter().flatten().collect()
    }

    #[test]
    fn a_filter_selects_by_public_paths() {
        let own = ["mqtt_node::node", "mqtt_cluster::node", "mqtt_cluster::host::leader", "mqtt_frontend::client_log"];
        assert_eq!(passing("mqtt_broker=debug"), own);
        assert_eq!(passing("warn,mqtt_broker"), own);
        assert_eq!(passing("mqtt_broker::client_log=off,mqtt_broker=debug"), own[..3]);
        assert_eq!(passing("mqtt_broker::cluster=debug,mqtt_broker=info"), own[1..3]);
        assert_eq!(passing("mqtt_broker::cluster::shards=info,mqtt_broker::cluster=debug"), own[1..2]);
        assert_eq!(passing("mqtt_broker::cluster::shards::leader=debug"), own[2..3]);
        assert_eq!(passing("debug,mqtt_broker=info"), ["openraft"]);
    }

    #[test]
    fn a_line_has_the_public_path() {
        assert_eq!(public_path("mqtt_cluster::host::leader"), "mqtt_broker::cluster::shards::leader");
        assert_eq!(public_path("mqtt_frontend::client_log"), "mqtt_broker::client_log");
        assert_eq!(public_path("openraft::core"), "openraft::core");
    }

    #[test]
    fn every_crate_has_a_public_path() {
        for folder in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).unwrap() {
            let module = format!("mqtt_{}", folder.unwrap().file_name().display());
            assert!(public_path(&module).starts_with("mqtt_broker"), "{module}");
        }
    }
}
