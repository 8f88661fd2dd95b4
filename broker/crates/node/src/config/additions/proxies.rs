//! The HTTP proxies that each WebSocket listener trusts.

use super::file;
use crate::config::{ConfigError, Listen, Network};

/// The trusted proxies of all listeners.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TrustedProxies {
    default: Vec<Network>,
    /// The listeners that have a list of their own: place in the file, URL and list.
    own: Vec<(usize, String, Vec<Network>)>,
}

impl TrustedProxies {
    pub(super) fn new(
        default: Option<Vec<String>>,
        listeners: Vec<file::Listener>,
    ) -> Result<TrustedProxies, ConfigError> {
        let mut own = Vec::new();
        for (index, file::Listener { url, trusted_proxies }) in listeners.into_iter().enumerate() {
            let Some(listed) = trusted_proxies else { continue };
            let key = format!("listeners[{index}].trusted_proxies");
            if !url.starts_with("ws://") && !url.starts_with("wss://") {
                let remedy = "only ws:// and wss:// listeners get HTTP headers; set proxy_protocol instead";
                return Err(ConfigError::value(&key, "set", remedy));
            }
            own.push((index, url, networks(&key, &listed)?));
        }
        Ok(TrustedProxies { default: networks("trusted_proxies", &default.unwrap_or_default())?, own })
    }

    /// Those of the listener at `index`. Flags or a program may have put another listener than the file's there.
    pub(crate) fn of(&self, index: usize, listen: &Listen) -> Vec<Network> {
        let own = self.own.iter().find(|(place, url, _)| *place == index && *url == listen.url);
        own.map_or(&self.default, |(.., networks)| networks).clone()
    }
}

fn networks(key: &str, listed: &[String]) -> Result<Vec<Network>, ConfigError> {
    let each = listed.iter().map(|text| {
        let remedy = match Network::parse(text) {
            Some(network) if !network.is_unrestricted() => return Ok(network),
            Some(_) => "it includes all addresses, so every client could choose its own; list only the proxies",
            None => "write an IP address, or a network such as 10.0.0.0/8 or fd00::/8",
        };
        Err(ConfigError::value(key, format!("{text:?}"), remedy))
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::config::{Config, Run};

    #[test]
    fn a_listener_has_its_own_proxies_or_the_default_ones() {
        let text = "trusted_proxies: [10.0.0.0/8]\nlisteners:\n- {url: 'ws://127.0.0.1:1'}\n\
                    - {url: 'ws://127.0.0.1:2', trusted_proxies: [192.0.2.1]}\n- {url: 'ws://127.0.0.1:3', trusted_proxies: []}";
        let (config, added) = Config::read(Path::new("f"), text, &Run::default()).unwrap();
        let of = |index: usize| added.trusted_proxies.of(index, &config.listeners[index]);
        let found = [0, 1, 2].map(|index| of(index).iter().map(ToString::to_string).collect::<String>());
        assert_eq!(found, ["10.0.0.0/8", "192.0.2.1", ""]);
    }

    #[test]
    fn a_wrong_list_is_named_with_its_place_and_the_remedy() {
        for (scheme, line, words) in [
            ("ws", "trusted_proxies: [proxy]", ":3: listeners[0].trusted_proxies: \"proxy\": write an IP address"),
            ("ws", "trusted_proxies: [0.0.0.0/0]", "every client could choose its own"),
            ("ws", "trusted_proxies: 10.0.0.1", ":3: listeners[0].trusted_proxies: invalid type"),
            ("ws", "trusted_proxy: []", "did you mean `trusted_proxies`?"),
            ("mqtt", "trusted_proxies: []", "set proxy_protocol instead"),
        ] {
            let text = format!("listeners:\n- url: {scheme}://127.0.0.1:1\n  {line}");
            let error = Config::check(&Run::default(), &text).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
