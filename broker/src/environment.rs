//! The environment variables of the program, as people write them in compose files and manifests. The functions that change them must run
//! before the process has a second thread.

use std::env;

use clap::{ArgAction, Command};
use mqtt_runtime::credential_variables::{ADMIN_TOKEN, PASSWORD, USER};

const PREFIX: &str = "MQTT_BROKER_";
/// The variables that belong to no flag. The last plants a bug in a build for tests.
const OTHER_VARIABLES: [&str; 5] = [USER, PASSWORD, ADMIN_TOKEN, "MQTT_BROKER_LOG", "MQTT_BROKER_BREAK"];
/// They follow the flags in `--help`.
pub(crate) const HELP: &str = "\
Variables without a flag:
  MQTT_BROKER_USER, MQTT_BROKER_PASSWORD  One user, instead of a password file
  MQTT_BROKER_ADMIN_TOKEN                 A token of the admin API and the console, beside that of admin.token_file
  MQTT_BROKER_LOG                         The log filter, such as `debug`";

/// Unsets variables that are empty: compose files write `NAME=${OTHER}` and mean an unset variable.
pub(crate) fn forget_empty_variables() {
    let is_read = |name: &str| [PREFIX, "MQTT_BACKUP_", "OTEL_"].iter().any(|start| name.starts_with(start));
    let empty = env::vars_os().filter(|(name, value)| value.is_empty() && name.to_str().is_some_and(is_read));
    for (name, _) in empty.collect::<Vec<_>>() {
        // SAFETY: this is the only thread, and nothing has read the environment yet.
        unsafe { env::remove_var(name) };
    }
}

/// Unsets the variables with which the exporter of spans would refuse to start, whatever their value; collectors do not need
/// compression. Returns one that has asked for it.
pub(crate) fn forget_span_compression() -> Option<&'static str> {
    let names = ["OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "OTEL_EXPORTER_OTLP_COMPRESSION"];
    let asking = names.into_iter().find(|name| env::var_os(name).is_some_and(|value| value != "none"));
    for name in names {
        // SAFETY: this is the only thread.
        unsafe { env::remove_var(name) };
    }
    asking
}

/// Rewrites the usual spellings of a switch, such as `1` and `Off`, as `true` and `false`.
pub(crate) fn normalize_switches(command: &Command) {
    let switches = command.get_arguments().filter(|flag| matches!(flag.get_action(), ArgAction::SetTrue));
    for name in switches.filter_map(|flag| flag.get_env()) {
        let value = match env::var(name).unwrap_or_default().to_lowercase().as_str() {
            "1" | "true" | "yes" | "on" => "true",
            "0" | "false" | "no" | "off" => "false",
            _ => continue,
        };
        // SAFETY: this is the only thread.
        unsafe { env::set_var(name, value) };
    }
}

/// A warning for each variable with the broker's prefix that it does not read. No value is shown, since it may be a password.
pub(crate) fn unknown_variables(command: &Command) -> Vec<String> {
    let of_flags = command.get_arguments().filter_map(|flag| flag.get_env()?.to_str());
    let known: Vec<&str> = of_flags.chain(OTHER_VARIABLES).collect();
    let warning = |(name, value): (String, String)| {
        let own = name.strip_prefix(PREFIX).filter(|_| !known.contains(&&*name) && !is_service_link(&name, &value))?;
        let likeness = |known: &str| strsim::jaro_winkler(own, known.trim_start_matches(PREFIX));
        let nearest = known.iter().max_by(|one, other| likeness(one).total_cmp(&likeness(other)))?;
        Some(format!("the variable {name:?} is unknown, and is ignored; the nearest known one is {nearest}"))
    };
    let texts = env::vars_os().map(|(name, value)| (name.to_string_lossy().into(), value.to_string_lossy().into()));
    texts.filter_map(warning).collect()
}

/// Whether Kubernetes has injected a variable, as it does for a Service whose name begins with `mqtt-broker`.
fn is_service_link(name: &str, value: &str) -> bool {
    let names_port = name.split("_PORT_").skip(1).any(|rest| rest.starts_with(|first: char| first.is_ascii_digit()));
    let is_address = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || names_port
        || (name.ends_with("_PORT") && is_address)
}
