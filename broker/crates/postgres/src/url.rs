//! A `postgres://` URL, with the meaning that libpq gives it. Pure: libpq's environment variables and default files do not count.
//!
//! No error quotes the URL or a free value in it: either may have a password.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio_postgres::config::{ChannelBinding, Config, SslNegotiation};

use crate::tls::{TlsSettings, Verification};
use crate::{Keys, limits};

const PORT_DEFAULT: u16 = 5432;

/// Parameters for which the client makes its own choice, or that change nothing for it.
const IGNORED: &[&str] = &[
    "application_name",
    "client_encoding",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "keepalives_retries",
    "krbsrvname",
    "max_protocol_version",
    "sslcompression",
    "tcp_user_timeout",
    // Providers add these for other client libraries.
    "connection_limit",
    "pgbouncer",
    "pool_timeout",
    "supa",
    "uselibpqcompat",
];

/// Parameters of libpq that the client cannot obey, each with the remedy.
const UNSUPPORTED: &[(&[&str], &str)] = &[
    (&["passfile", "service"], "put the host, the user and the password into the URL"),
    (&["sslpassword"], "decrypt the key with `openssl pkey`"),
    (&["require_auth"], "channel_binding=require demands SCRAM"),
    (&["min_protocol_version", "replication", "requirepeer", "sslcrl", "sslcrldir", "sslkeylogfile"], "remove it"),
];

/// The servers of a database, and how to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    /// At least one.
    pub hosts: Vec<Host>,
    /// The user, the password, the database and the options of the protocol.
    pub startup: Config,
    pub(crate) encryption: Encryption,
    pub(crate) tls: TlsSettings,
    /// For each address of each host.
    pub connect_timeout: Duration,
    pub(crate) balances_load: bool,
    /// The queries have passwords in them, so they need a server that may get a readable one.
    pub has_passwords_in_queries: bool,
}

/// One server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// A host name, an address, or the directory of a Unix socket.
    pub name: String,
    /// Used without resolving the name.
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
}

/// The part of `sslmode` that decides whether TLS is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    Disable,
    Allow,
    Prefer,
    Require,
}

impl Url {
    /// `ca_file` replaces `sslrootcert`.
    pub fn parse(url: &str, ca_file: Option<PathBuf>, keys: Keys) -> Result<Url, String> {
        let (_, rest) = url.split_once("://").ok_or("it does not begin with postgres://")?;
        let (credentials, rest) = split_credentials(rest);
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let mut parameters = Parameters::default();
        for (key, value) in [("user", user), ("password", password), ("dbname", database)] {
            parameters.add(key, value);
        }
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let (key, value) = parameter.split_once('=').ok_or("a parameter has no `=`")?;
            parameters.add(&decode(key)?, value);
        }
        let hosts = hosts(authority, &mut parameters)?;
        let (encryption, tls) = tls(&mut parameters, ca_file, keys)?;
        let startup = startup(&mut parameters, encryption)?;
        let seconds = parameters.text("connect_timeout")?.map(|seconds| seconds.parse::<i32>()).transpose();
        let seconds = seconds.map_err(|_| "connect_timeout is not a number of seconds")?.filter(|seconds| *seconds > 0);
        let connect_timeout = seconds.map_or(limits::CONNECT_TIMEOUT, |seconds| Duration::from_secs(seconds as u64));
        let balances_load = parameters.choice("load_balance_hosts", &["disable", "random"])? == Some("random");
        // Whatever it says, the client needs a server that takes writes.
        parameters.choice(
            "target_session_attrs",
            &["any", "read-write", "read-only", "primary", "standby", "prefer-standby"],
        )?;
        parameters.choice("gssencmode", &["disable", "prefer"])?;
        parameters.refuse_the_rest(keys)?;
        Ok(Url { hosts, startup, encryption, tls, connect_timeout, balances_load, has_passwords_in_queries: false })
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} port {}", self.name, self.port)
    }
}

/// Splits at the `@` before the host. Passwords and Azure's user names are often pasted without percent-encoding.
fn split_credentials(text: &str) -> (&str, &str) {
    let Some(first) = text.find('@') else { return ("", text) };
    let query = text[..first].split_once('?').map_or("", |(_, query)| query);
    if query.contains("user=") || query.contains("password=") {
        return ("", text);
    }
    let hosts_end = text[first..].find(['/', '?']).map_or(text.len(), |length| first + length);
    let last = text[..hosts_end].rfind('@').unwrap_or(first);
    (&text[..last], &text[last + 1..])
}

fn decode(text: &str) -> Result<String, String> {
    Ok(percent_decode_str(text).decode_utf8().map_err(|_| "a part of it is not UTF-8")?.into_owned())
}

/// The parameters that have not been used yet, still percent-encoded.
#[derive(Default)]
struct Parameters<'a>(BTreeMap<String, Vec<&'a str>>);

impl<'a> Parameters<'a> {
    fn add(&mut self, key: &str, value: &'a str) {
        self.0.entry(key.to_owned()).or_default().push(value);
    }

    /// The last value. An empty one means none.
    fn encoded(&mut self, key: &str) -> Option<&'a str> {
        self.0.remove(key)?.pop().filter(|value| !value.is_empty())
    }

    fn text(&mut self, key: &str) -> Result<Option<String>, String> {
        self.encoded(key).map(decode).transpose()
    }

    /// All values, each of which may be a list.
    fn list(&mut self, key: &str) -> Result<Vec<String>, String> {
        let joined = decode(&self.0.remove(key).unwrap_or_default().join(","))?;
        Ok(if joined.is_empty() { Vec::new() } else { joined.split(',').map(str::to_owned).collect() })
    }

    fn choice(&mut self, key: &str, choices: &[&'static str]) -> Result<Option<&'static str>, String> {
        let Some(value) = self.text(key)? else { return Ok(None) };
        let chosen = choices.iter().copied().find(|choice| choice.eq_ignore_ascii_case(&value));
        chosen.map(Some).ok_or_else(|| format!("{key} must be one of {}", choices.join(", ")))
    }

    /// A misspelt `sslmode` must not turn verification off.
    fn refuse_the_rest(self, Keys { schema, .. }: Keys) -> Result<(), String> {
        let Some(key) = self.0.into_keys().find(|key| !IGNORED.contains(&key.as_str())) else { return Ok(()) };
        Err(match UNSUPPORTED.iter().find(|(keys, _)| keys.contains(&key.as_str())) {
            Some((_, remedy)) => format!("the parameter {key} is not supported: {remedy}"),
            None if key == "schema" => format!("the parameter schema is unknown: set {schema} instead"),
            None => format!("the parameter {key} is unknown: correct or remove it"),
        })
    }
}

/// The hosts before the path, and then those of the parameters.
fn hosts(authority: &str, parameters: &mut Parameters<'_>) -> Result<Vec<Host>, String> {
    let (mut names, mut ports) = (Vec::new(), Vec::new());
    for host in authority.split(',').filter(|host| !host.is_empty()) {
        let (name, port) = match host.strip_prefix('[') {
            Some(rest) => rest.split_once(']').ok_or("an IPv6 address has no `]`")?,
            None => host.split_at(host.find(':').unwrap_or(host.len())),
        };
        names.extend((!name.is_empty()).then(|| decode(name)).transpose()?);
        ports.push(decode(port.strip_prefix(':').unwrap_or(port))?);
    }
    names.extend(parameters.list("host")?);
    let addresses = parameters.list("hostaddr")?;
    if names.is_empty() {
        names.clone_from(&addresses);
    }
    let more_ports = parameters.list("port")?;
    if !more_ports.is_empty() && ports.len() + more_ports.len() != names.len() {
        ports.clear();
    }
    ports.extend(more_ports);
    if names.is_empty() {
        return Err("it names no host".to_owned());
    }
    if ![0, 1, names.len()].contains(&ports.len()) || ![0, names.len()].contains(&addresses.len()) {
        return Err("the numbers of hosts, ports and hostaddr values differ".to_owned());
    }
    let host = |(index, name): (usize, String)| {
        let port = ports.get(index).or(ports.first()).filter(|port| !port.is_empty());
        let port =
            port.map_or(Ok(PORT_DEFAULT), |port| port.parse()).map_err(|_| "a port is not a number up to 65535")?;
        let address = addresses.get(index).filter(|address| !address.is_empty()).map(|address| address.parse());
        Ok(Host { name, address: address.transpose().map_err(|_| "hostaddr is not an IP address")?, port })
    };
    names.into_iter().enumerate().map(host).collect()
}

fn tls(
    parameters: &mut Parameters<'_>,
    ca_file: Option<PathBuf>,
    keys: Keys,
) -> Result<(Encryption, TlsSettings), String> {
    let root = parameters.text("sslrootcert")?;
    let trusts_system = root.as_deref() == Some("system");
    let ca_file = ca_file.or(root.filter(|_| !trusts_system).map(PathBuf::from));
    let demands = [parameters.choice("ssl", &["true"])?, parameters.choice("requiressl", &["0", "1"])?];
    let default = match demands {
        _ if trusts_system => "verify-full",
        [Some(_), _] | [_, Some("1")] => "require",
        _ => "prefer",
    };
    let modes = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];
    let mode = parameters.choice("sslmode", &modes)?.unwrap_or(default);
    if trusts_system && mode != "verify-full" {
        return Err(format!("sslrootcert=system needs sslmode=verify-full, not {mode}"));
    }
    let encryption = match mode {
        "disable" => return unused_tls(parameters, keys),
        "allow" => Encryption::Allow,
        "prefer" => Encryption::Prefer,
        _ => Encryption::Require,
    };
    let verification = match (mode, &ca_file) {
        // Everybody can get a certificate from a public authority: only its name says something.
        ("verify-full", _) | ("verify-ca", None) => Verification::Full,
        (_, Some(_)) => Verification::Chain,
        (_, None) => Verification::None,
    };
    Ok((encryption, with_options(TlsSettings::new(verification, ca_file, keys), parameters)?))
}

/// Without TLS, no file is read.
fn unused_tls(parameters: &mut Parameters<'_>, keys: Keys) -> Result<(Encryption, TlsSettings), String> {
    let unused = TlsSettings::new(Verification::None, None, keys);
    with_options(unused.clone(), parameters)?;
    Ok((Encryption::Disable, unused))
}

fn with_options(mut tls: TlsSettings, parameters: &mut Parameters<'_>) -> Result<TlsSettings, String> {
    let sends_certificate = parameters.choice("sslcertmode", &["disable", "allow"])? != Some("disable");
    tls.client = match (parameters.text("sslcert")?, parameters.text("sslkey")?) {
        (Some(certificate), key) if sends_certificate => {
            Some((certificate.clone().into(), key.unwrap_or(certificate).into()))
        }
        (None, Some(_)) => return Err("sslkey needs sslcert".to_owned()),
        _ => None,
    };
    tls.sends_name = parameters.choice("sslsni", &["0", "1"])? != Some("0");
    let least = parameters.choice("ssl_min_protocol_version", &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"])?;
    let most = parameters.choice("ssl_max_protocol_version", &["TLSv1.2", "TLSv1.3"])?;
    tls.minor_versions = match (least, most) {
        (Some("TLSv1.3"), Some("TLSv1.2")) => {
            return Err("ssl_min_protocol_version is above ssl_max_protocol_version".to_owned());
        }
        (Some("TLSv1.3"), _) => 3..=3,
        (_, Some("TLSv1.2")) => 2..=2,
        _ => 2..=3,
    };
    Ok(tls)
}

fn startup(parameters: &mut Parameters<'_>, encryption: Encryption) -> Result<Config, String> {
    let mut startup = Config::new();
    if let Some(user) = parameters.text("user")? {
        startup.user(user);
    }
    if let Some(password) = parameters.encoded("password") {
        startup.password(percent_decode_str(password).collect::<Vec<u8>>());
    }
    if let Some(database) = parameters.text("dbname")? {
        startup.dbname(database);
    }
    if let Some(options) = parameters.text("options")? {
        startup.options(options);
    }
    startup.channel_binding(match parameters.choice("channel_binding", &["disable", "prefer", "require"])? {
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        _ => ChannelBinding::Prefer,
    });
    if parameters.choice("sslnegotiation", &["postgres", "direct"])? == Some("direct") {
        if matches!(encryption, Encryption::Allow | Encryption::Prefer) {
            return Err("sslnegotiation=direct needs sslmode=require or stricter".to_owned());
        }
        startup.ssl_negotiation(SslNegotiation::Direct);
    }
    Ok(startup)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: Keys = Keys { url: "url", ca_file: "ca_file", schema: "schema" };

    fn parsed(rest: &str) -> Url {
        Url::parse(&format!("postgresql://{rest}"), None, KEYS).unwrap_or_else(|error| panic!("{rest}: {error}"))
    }

    #[test]
    fn hosts_are_named_before_the_path_or_in_parameters() {
        for (rest, expected) in [
            ("db", "db port 5432"),
            ("me@a:1,[::1]:2,c/x?target_session_attrs=primary", "a port 1, ::1 port 2, c port 5432"),
            ("/x?host=a,b&port=1,2", "a port 1, b port 2"),
            ("/x?host=a&host=b&port=7", "a port 7, b port 7"),
            ("a/x?port=6432", "a port 6432"),
            ("a:1/x?host=b&port=2", "a port 1, b port 2"),
            ("me:secret@/x?host=/cloudsql/project:region:db", "/cloudsql/project:region:db port 5432"),
            ("%2Frun%2Fpostgresql:5433/x", "/run/postgresql port 5433"),
            (":7/x?hostaddr=10.0.0.1", "10.0.0.1 port 7"),
        ] {
            let hosts: Vec<String> = parsed(rest).hosts.iter().map(Host::to_string).collect();
            assert_eq!(hosts.join(", "), expected);
        }
    }

    #[test]
    fn credentials_are_found_with_and_without_percent_encoding() {
        for (rest, user, password) in [
            ("me%40server:a%2Fb%3F@db/x", "me@server", "a/b?"),
            ("me@server:a@b@db/x", "me@server", "a@b"),
            ("me:a/b?sslmode=verify-ca@db/x", "me", "a/b?sslmode=verify-ca"),
            ("db/x?user=me@server&password=a%26b", "me@server", "a&b"),
        ] {
            let Url { startup, hosts, .. } = parsed(rest);
            assert_eq!((startup.get_user(), startup.get_password()), (Some(user), Some(password.as_bytes())));
            assert_eq!((hosts[0].name.as_str(), startup.get_dbname()), ("db", Some("x")));
        }
    }

    #[test]
    fn the_parameters_of_providers_are_understood() {
        let neon = parsed("db/x?sslmode=require&channel_binding=require&options=endpoint%3Dep-1&connect_timeout=15");
        assert_eq!((neon.startup.get_options(), neon.connect_timeout.as_secs()), (Some("endpoint=ep-1"), 15));
        assert_eq!(neon.startup.get_channel_binding(), ChannelBinding::Require);
        assert_eq!(parsed("db/x?ssl=true&pgbouncer=true&supa=base-pooler.x"), parsed("db/x?sslmode=require"));
        assert_eq!(parsed("db/x?sslrootcert=system"), parsed("db/x?sslmode=verify-full"));
        assert_eq!(parsed("db/x?sslmode=verify-ca").tls.verification, Verification::Full, "by public authorities");
    }

    #[test]
    fn what_cannot_be_obeyed_is_refused_without_the_password() {
        for (query, expected) in [
            ("sslmod=verify-full", "sslmod is unknown"),
            ("sslmode=full", "sslmode must be one of disable, allow, prefer"),
            ("sslmode=require&sslrootcert=system", "needs sslmode=verify-full"),
            ("sslcrl=/list", "sslcrl is not supported"),
            ("sslpassword=secret", "decrypt the key"),
            ("sslkey=/key", "needs sslcert"),
            ("gssencmode=require", "gssencmode must be"),
            ("sslnegotiation=direct", "needs sslmode=require"),
            ("port=1,2", "differ"),
            ("port=70000", "not a number"),
            ("secret", "has no `=`"),
        ] {
            let error = Url::parse(&format!("postgres://me:secret@db/x?{query}"), None, KEYS).unwrap_err();
            assert!(error.contains(expected) && !error.contains("secret"), "{query}: {error}");
        }
    }
}
