//! `--default-listen`, by which the image listens on all addresses unless the user has chosen listeners.

use clap::{Arg, ArgMatches};
use mqtt_node::cli::Run;
use serde::Deserialize;
use serde::de::IgnoredAny;

const FLAG: &str = "default-listen";

/// The part of a configuration file that matters here.
#[derive(Deserialize)]
struct File {
    listeners: Option<IgnoredAny>,
}

pub(crate) fn flag() -> Arg {
    let help = "Address to listen on if neither --listen, its variable nor the configuration file names one";
    Arg::new(FLAG).long(FLAG).value_name("mqtt://HOST:PORT").help(help)
}

/// Adds that listener to the options of a broker that has no other.
pub(crate) fn apply(matches: &ArgMatches, run: &mut Run) {
    // The error of a file that cannot be read is reported when it is loaded.
    let has_listeners = |text: String| {
        let file = serde_yaml::from_str::<File>(text.trim_start_matches('\u{feff}'));
        file.is_ok_and(|file| file.listeners.is_some())
    };
    if let Some(url) = matches.get_one::<String>(FLAG)
        && run.listen.is_empty()
        && !run.config.as_ref().and_then(|path| std::fs::read_to_string(path).ok()).is_some_and(has_listeners)
    {
        run.listen.push(url.clone());
    }
}

/// A warning if the certificate of the flags serves no listener, so that clients get plaintext where TLS was meant.
pub(crate) fn unused_certificate(run: &Run) -> Option<&'static str> {
    let has_tls = run.listen.iter().any(|url| ["mqtts://", "wss://"].iter().any(|scheme| url.starts_with(scheme)));
    ((run.tls_cert.is_some() || run.tls_key.is_some()) && !has_tls).then_some(
        "--tls-cert and --tls-key are ignored, because --listen names no TLS listener; set it, or MQTT_BROKER_LISTEN, to mqtts://HOST:PORT",
    )
}
