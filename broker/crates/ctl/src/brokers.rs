//! The way from `ctl pub`, `sub`, `drill` and `import` to a broker: addresses, authority and credentials from their flags.

use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use mqtt_client::{Address, Connection, Connector, Credentials, Options, Transport};
use mqtt_http::tls;
use mqtt_model::limits::LARGEST_PACKET_BYTES;
use mqtt_runtime::credential_variables::{Variable, without_line_end};
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_runtime::terminal::printable;
use mqtt_runtime::{bounded_file, pem};
use tokio::runtime::Runtime;

use crate::flags::MqttAccess;
use crate::locator::Locator;

/// Where to connect, and as whom.
#[derive(Clone)]
pub(super) struct Brokers {
    /// Each with its URL; at least one.
    addresses: Vec<(String, Address)>,
    credentials: Credentials,
    /// How long a broker may take for an answer.
    timeout: Duration,
}

impl Brokers {
    /// Those at the given addresses, or at a listener of the configuration.
    pub(super) fn of(access: &MqttAccess, locator: &Locator, timeout: Duration) -> Result<Brokers> {
        let urls = if access.url.is_empty() { vec![locator.listener()?] } else { access.url.clone() };
        let credentials =
            credentials(access.user.as_deref(), access.password.as_deref(), access.password_file.as_deref())?;
        let addresses = urls.into_iter().map(|url| {
            let address = address(&url, access.ca_file.as_deref()).with_context(|| format!("--url {url}"))?;
            Ok((url, address))
        });
        Ok(Brokers { addresses: addresses.collect::<Result<_>>()?, credentials, timeout })
    }

    /// The options of a client of these brokers, with a session that ends with its connection.
    pub(super) fn options(&self) -> Options {
        options(self.timeout)
    }

    /// Connects to the first that accepts a client.
    pub(super) async fn connect(&self) -> Result<Connection> {
        let open = async |attempt| {
            Connection::open(self.dial(attempt).await?, &self.options(), &self.credentials).await.map_err(escaped)
        };
        let mut connection = open(0).await;
        for attempt in 1..self.addresses.len() {
            if connection.is_err() {
                connection = open(attempt).await;
            }
        }
        connection
    }
}

impl Connector for Brokers {
    async fn dial(&self, attempt: usize) -> io::Result<Box<dyn Transport>> {
        let (url, address) = &self.addresses[attempt % self.addresses.len()];
        let stream = address.dial(attempt / self.addresses.len(), self.timeout).await;
        stream.map_err(|error| io::Error::other(format!("{url}: {:#}", tls::explain(error))))
    }

    fn credentials(&self) -> io::Result<Credentials> {
        Ok(self.credentials.clone())
    }
}

/// The runtime in which a command awaits its clients.
pub(super) fn runtime() -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// The options of a client whose broker may take so long for an answer.
pub(super) fn options(timeout: Duration) -> Options {
    Options { timeout, silence_max: 2 * timeout, packet_bytes_max: LARGEST_PACKET_BYTES as u32, ..Options::default() }
}

/// The variable of `--password`.
const PASSWORD: &str = "MQTT_PASSWORD";
/// The variable that names a file with that password.
const PASSWORD_FILE: &str = "MQTT_PASSWORD_FILE";

/// An error of a client, fit for a terminal: it may quote a broker.
pub(super) fn escaped(error: impl Display) -> anyhow::Error {
    anyhow!("{}", printable(&error.to_string()))
}

/// The password in the file counts before the given one. A user without either gets the one in [`PASSWORD_FILE`].
pub(super) fn credentials(user: Option<&str>, password: Option<&str>, file: Option<&Path>) -> Result<Credentials> {
    let is_of_variable = |password: &str| std::env::var_os(PASSWORD).is_some_and(|value| value == password);
    let password = match (file, password) {
        (Some(file), _) => {
            let text = bounded_file::read_to_string(file, VALUE_FILE_BYTES_MAX);
            Some(without_line_end(&text.with_context(|| file.display().to_string())?).to_owned())
        }
        (None, Some(password)) if is_of_variable(password) => Some(without_line_end(password).to_owned()),
        (None, Some(password)) => Some(password.to_owned()),
        (None, None) => {
            let variable = user.and_then(|_| Variable::find(PASSWORD, PASSWORD_FILE));
            variable.map(|variable| variable.read().context(variable.name)).transpose()?.map(|secret| secret.0)
        }
    };
    Ok(Credentials { user_name: user.map(Into::into), password: password.map(Into::into), authentication: None })
}

/// With `mqtts`, the broker needs a certificate of an authority in `ca_file`.
pub(super) fn address(url: &str, ca_file: Option<&Path>) -> Result<Address> {
    Address::parse(url, || {
        let roots =
            pem::authorities(ca_file.context("give --ca-file with the authority of the broker's certificate")?)?;
        Ok(Arc::new(tls::trusting(Some(roots))?))
    })
}
