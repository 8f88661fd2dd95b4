//! A connection to Redis, the check of the server's durability, and the meaning of its errors.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures_util::future::select_ok;
use mqtt_postgres::Error;
use mqtt_postgres::socket::{self, Driver, Stream};
use mqtt_postgres::tls::{Tls, TlsSettings, Verification};
use redis::aio::MultiplexedConnection;
use redis::{ConnectionAddr, ErrorKind, IntoConnectionInfo as _, RedisConnectionInfo, RedisError, RedisResult, cmd};
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;

use super::super::server::{Failure, KEYS, WeakServers, within};
use super::RedisPlace;
use crate::limits;

/// The codes of errors that end without the client's doing.
const PASSING: [&str; 8] =
    ["BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MISCONF", "NOREPLICAS", "READONLY", "TRYAGAIN"];

pub(super) struct Connection {
    pub commands: MultiplexedConnection,
    _driver: Driver,
}

/// Makes the connections of one process.
pub(super) struct Connector {
    host: String,
    port: u16,
    tls: Option<Tls>,
    login: RedisConnectionInfo,
    client_name: String,
    pub weak_servers: WeakServers,
}

impl Connector {
    pub(super) fn new(place: &RedisPlace, client_name: String) -> io::Result<Connector> {
        let url = place.url.as_str().into_connection_info().map_err(io::Error::other)?;
        let (host, port, tls) = match (url.addr, place.ca_file.clone()) {
            (ConnectionAddr::Tcp(host, port), None) => (host, port, None),
            (ConnectionAddr::Tcp(..), Some(_)) => {
                return Err(io::Error::other("storage.ca_file is set, and redis:// has no TLS: write rediss://"));
            }
            (ConnectionAddr::TcpTls { host, port, insecure, .. }, ca_file) => {
                let verification = if insecure { Verification::None } else { Verification::Full };
                (host, port, Some(Tls::new(TlsSettings::new(verification, ca_file, KEYS))))
            }
            (ConnectionAddr::Unix(_), _) => {
                return Err(io::Error::other("Unix sockets are not supported: write redis://HOST"));
            }
        };
        Ok(Connector {
            host,
            port,
            tls,
            login: url.redis,
            client_name,
            weak_servers: WeakServers::new(place.accept_weaker),
        })
    }

    pub(super) async fn connect(&self) -> Result<Connection, Failure> {
        let mut connection = within(limits::DATABASE_CONNECT_TIMEOUT, self.log_in()).await?;
        within(limits::DATABASE_REQUEST_TIMEOUT, self.check_durability(&mut connection.commands)).await?;
        Ok(connection)
    }

    async fn log_in(&self) -> Result<Connection, Failure> {
        let config = self
            .tls
            .as_ref()
            .map(|tls| tls.config(format!("{}:{}", self.host, self.port), Arc::default()))
            .transpose()?;
        let addresses = socket::resolve(&self.host, self.port).await?;
        let attempts = addresses.into_iter().map(|address| Box::pin(socket::connect(address)));
        let (stream, _) = select_ok(attempts).await.map_err(Error::from)?;
        let stream: Box<dyn Stream> = match self.tls.as_ref().zip(config) {
            Some((tls, config)) => {
                let name = ServerName::try_from(self.host.clone());
                let name = name.map_err(|error| Failure::Refused(format!("host {}: {error}", self.host)))?;
                let encrypted = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
                Box::new(encrypted.map_err(|error| tls.with_remedy(error.into()))?)
            }
            None => Box::new(stream),
        };
        let (commands, task) = MultiplexedConnection::new(&self.login, stream).await?;
        let mut connection = Connection { commands, _driver: Driver::spawn(task) };
        optional(cmd("CLIENT").arg("SETNAME").arg(&self.client_name).exec_async(&mut connection.commands).await)?;
        Ok(connection)
    }

    /// By default, Redis forgets the last second when it fails, and everything when it is started again.
    async fn check_durability(&self, commands: &mut MultiplexedConnection) -> Result<(), Failure> {
        let info: String = cmd("INFO").query_async(commands).await?;
        let has_log = field(&info, "aof_enabled") == Some("1");
        // The append-only file is off while it is read, and while a replica copies its primary.
        if field(&info, "loading") == Some("1") || (!has_log && field(&info, "role") == Some("slave")) {
            return Err(Failure::Away("the server is loading its data, or is a replica".to_owned()));
        }
        if field(&info, "maxmemory_policy").is_some_and(|policy| policy.starts_with("allkeys")) {
            return Err(Failure::Misconfigured(
                "the server removes any key when its memory is full (maxmemory-policy): set it to noeviction"
                    .to_owned(),
            ));
        }
        if !has_log || setting(commands, "appendfsync").await?.as_deref() != Some("always") {
            let weakness = "the server is not known to write everything to disk before it confirms";
            return self
                .weak_servers
                .admit(weakness, "set appendonly yes and appendfsync always, and allow CONFIG GET");
        }
        if setting(commands, "no-appendfsync-on-rewrite").await?.as_deref() == Some("yes") {
            let weakness = "the server does not sync while it rewrites its append-only file";
            return self.weak_servers.admit(weakness, "set no-appendfsync-on-rewrite no");
        }
        Ok(())
    }
}

/// A value in an answer to `INFO`.
pub(super) fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
}

/// Some providers do not tell.
async fn setting(commands: &mut MultiplexedConnection, name: &str) -> Result<Option<String>, Failure> {
    let answer = cmd("CONFIG").arg("GET").arg(name).query_async::<BTreeMap<String, String>>(commands).await;
    Ok(optional(answer)?.and_then(|mut settings| settings.remove(name)))
}

/// The answer to a command that the server may lack or forbid.
pub(super) fn optional<T>(answer: RedisResult<T>) -> Result<Option<T>, Failure> {
    match answer.map_err(Failure::from) {
        Ok(answer) => Ok(Some(answer)),
        Err(Failure::Refused(_)) => Ok(None),
        Err(failure) => Err(failure),
    }
}

impl From<RedisError> for Failure {
    fn from(error: RedisError) -> Failure {
        let reason = error.to_string();
        // Redis 6 gives an error inside a script the code ERR, and has the real one in the text.
        let has_code = |code: &str| error.code() == Some(code) || reason.contains(&format!(" -{code} "));
        if has_code("OOM") || reason.contains("OOM command not allowed") {
            return Failure::Full(reason);
        }
        let passes = matches!(error.kind(), ErrorKind::IoError | ErrorKind::ParseError)
            || PASSING.into_iter().any(has_code)
            || reason.contains("max number of clients");
        if passes { Failure::Away(reason) } else { Failure::Refused(reason) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_inside_a_script_of_redis_6_keeps_its_meaning() {
        let failure = |inner: &str| {
            let answer =
                format!("-ERR Error running script (call to f_0a): @user_script:5: @user_script: 5: {inner}\r\n");
            Failure::from(
                redis::parse_redis_value(answer.as_bytes()).and_then(redis::Value::extract_error).unwrap_err(),
            )
        };
        for passing in
            ["-READONLY You can't write against a read only replica.", "-NOREPLICAS Not enough good replicas to write."]
        {
            assert!(matches!(failure(passing), Failure::Away(_)), "{passing}");
        }
        assert!(matches!(failure("-OOM command not allowed when used memory > 'maxmemory'."), Failure::Full(_)));
        assert!(matches!(
            failure("WRONGTYPE Operation against a key holding the wrong kind of value"),
            Failure::Refused(_)
        ));
    }
}
