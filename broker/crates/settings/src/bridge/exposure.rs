//! When a bridge would send a credential to another machine in readable form. The program refuses to start then, and the operator
//! must foresee that.

use mqtt_model::loopback::is_loopback;
use url::Url;

/// Whether a request with headers of these names does. `has_login` tells of a user, a password, or a header from a file.
pub fn request_exposes_credential<'a>(url: &Url, mut headers: impl Iterator<Item = &'a str>, has_login: bool) -> bool {
    let has_credential = has_login
        || url.authority().contains('@')
        || headers.any(is_credential)
        || url.query_pairs().any(|(name, _)| is_credential(&name));
    has_credential && url.scheme() == "http" && !url.host_str().is_some_and(is_loopback)
}

/// Whether the broker of Kafka at this `HOST:PORT` may be on another machine.
pub fn is_remote(address: &str) -> bool {
    !address.rsplit_once(':').is_some_and(|(host, _)| is_loopback(host))
}

/// Whether a header or a parameter of the query with this name is taken for a password or a token. `p` is the password of InfluxDB 1.
fn is_credential(name: &str) -> bool {
    let parts = ["authorization", "password", "token", "secret", "apikey", "api-key", "api_key", "clickhouse-key"];
    let name = name.to_lowercase();
    name == "p" || parts.iter().any(|part| name.contains(part))
}
