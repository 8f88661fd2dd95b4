//! The HTTP proxies that each WebSocket listener trusts.

use super::{ConfigError, Network};

/// The list of the listener at `place`.
pub(super) fn of_listener(place: &str, is_web: bool, listed: &[String]) -> Result<Vec<Network>, ConfigError> {
    let key = format!("{place}.trusted_proxies");
    if !is_web {
        let remedy = "only ws:// and wss:// listeners get HTTP headers; set proxy_protocol instead";
        return Err(ConfigError::value(&key, "set", remedy));
    }
    networks(&key, listed)
}

pub(super) fn networks(key: &str, listed: &[String]) -> Result<Vec<Network>, ConfigError> {
    let remedy = "it includes all addresses, so every client could choose its own; list only the proxies";
    let each = listed.iter().map(|text| match network(key, text)? {
        network if network.is_unrestricted() => Err(ConfigError::value(key, format!("{text:?}"), remedy)),
        network => Ok(network),
    });
    each.collect()
}

pub(super) fn network(key: &str, text: &str) -> Result<Network, ConfigError> {
    let remedy = "write an IP address, or a network such as 10.0.0.0/8 or fd00::/8";
    Network::parse(text).ok_or_else(|| ConfigError::value(key, format!("{text:?}"), remedy))
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, Run};

    #[test]
    fn a_listener_has_its_own_proxies_or_the_default_ones() {
        let text = "trusted_proxies: [10.0.0.0/8]\nlisteners:\n- {url: 'ws://127.0.0.1:1'}\n\
                    - {url: 'ws://127.0.0.1:2', trusted_proxies: [192.0.2.1]}\n- {url: 'ws://127.0.0.1:3', trusted_proxies: []}";
        let config = Config::check(&Run::default(), text).unwrap();
        let of = |index: usize| &config.listeners[index].trusted_proxies;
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
