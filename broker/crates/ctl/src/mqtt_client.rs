//! A small client of MQTT 5.0 for `mqtt-broker ctl pub`, `sub` and `drill`, to try a broker from where it runs.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_http::tls;
use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::{
    Acknowledgement, Connect, Disconnect, Packet, Properties, PropertiesBuilder, PropertyId, Publish, ReasonCode,
    Subscribe, SubscribeFilters, Version, decode,
};
use mqtt_runtime::{bounded_file, pem};
use rustls::{ClientConnection, StreamOwned};
use rustls_pki_types::ServerName;
use tokio::time::Instant;

use crate::flags::MqttAccess;
use crate::locator::Locator;
use mqtt_cluster::limits::LARGEST_PACKET_BYTES;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_runtime::terminal::printable;

/// How long the broker may take for an answer, unless a client says otherwise.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long one read waits.
const READ: Duration = Duration::from_millis(200);

pub(super) trait Wire: Read + Write + Send {}
impl<T: Read + Write + Send> Wire for T {}

/// Where to connect, and as whom.
pub(super) struct Brokers<'a> {
    urls: Vec<String>,
    access: &'a MqttAccess,
    password: Option<String>,
}

/// The session that a client asks for.
#[derive(Clone, Copy)]
pub(super) struct Session<'s> {
    /// Empty: the broker chooses one.
    pub client_id: &'s str,
    /// An earlier session is not continued.
    pub clean_start: bool,
    pub expiry_seconds: u32,
    /// How long the broker may take for an answer.
    pub timeout: Duration,
}

/// A connection that the broker has accepted.
pub(super) struct MqttClient {
    wire: Box<dyn Wire>,
    received: Vec<u8>,
    timeout: Duration,
    pinged: Instant,
    heard: Instant,
}

/// A message for people.
pub(super) struct Arrived {
    pub topic: String,
    pub payload: Vec<u8>,
    pub qos: u8,
    pub retain: bool,
    /// Encoded.
    pub properties: Vec<u8>,
}

impl Brokers<'_> {
    /// Those at the given addresses, or at a listener of the configuration.
    pub(super) fn of<'a>(access: &'a MqttAccess, locator: &Locator) -> Result<Brokers<'a>> {
        let urls = if access.url.is_empty() { vec![locator.listener()?] } else { access.url.clone() };
        let password = password(access.password.as_deref(), access.password_file.as_deref())?;
        Ok(Brokers { urls, access, password })
    }

    /// Connects to the first that accepts a client.
    pub(super) fn connect(&self) -> Result<MqttClient> {
        let session = Session { client_id: "", clean_start: true, expiry_seconds: 0, timeout: TIMEOUT };
        let mut attempts = (0..self.urls.len()).map(|attempt| self.open(session, attempt));
        let first = attempts.next().context("--url is empty")?;
        let (client, _) = attempts.fold(first, Result::or)?;
        Ok(client)
    }

    /// Connects; the number of the attempt chooses one of the addresses. Also tells whether there was a session.
    pub(super) fn open(&self, session: Session<'_>, attempt: usize) -> Result<(MqttClient, bool)> {
        let url = &self.urls[attempt % self.urls.len()];
        let (scheme, host) = url.split_once("://").with_context(|| format!("--url {url}: write mqtt://HOST:PORT"))?;
        let address = attempt / self.urls.len();
        let wire = dial(scheme, host, address, self.access.ca_file.as_deref(), session.timeout)
            .with_context(|| url.clone())?;
        let now = Instant::now();
        let mut client = MqttClient { wire, received: Vec::new(), timeout: session.timeout, pinged: now, heard: now };
        let properties = PropertiesBuilder::new().int(PropertyId::SessionExpiryInterval, session.expiry_seconds);
        client.send(Packet::Connect(Connect {
            version: Version::V5,
            bridge: false,
            clean_start: session.clean_start,
            keep_alive_seconds: 60,
            properties: properties.properties(),
            client_id: session.client_id,
            will: None,
            user_name: self.access.user.as_deref(),
            password: self.password.as_ref().map(|password| password.as_bytes()),
        }))?;
        let present = client.until("CONNACK", |packet| match packet {
            Packet::ConnAck(connack) => {
                Some(accepted(connack.reason, connack.properties).map(|()| connack.session_present))
            }
            _ => None,
        })?;
        Ok((client, present))
    }
}

impl MqttClient {
    fn send(&mut self, packet: Packet<'_>) -> Result<()> {
        let mut bytes = Vec::new();
        packet.encode(Version::V5, &mut bytes);
        Ok(self.wire.write_all(&bytes).and_then(|()| self.wire.flush())?)
    }

    /// Publishes, and waits until the broker has acknowledged it. `dup`: it was sent before.
    pub(super) fn publish(&mut self, topic: &str, payload: &[u8], qos: QoS, retain: bool, dup: bool) -> Result<()> {
        let packet_id = u16::from(qos > QoS::AtMostOnce);
        let properties = Properties::default();
        self.send(Packet::Publish(Publish { dup, qos, retain, topic, packet_id, properties, payload }))?;
        if qos > QoS::AtMostOnce {
            self.until("acknowledgement", |packet| match packet {
                Packet::PubAck(answer) | Packet::PubRec(answer) => Some(accepted(answer.reason, answer.properties)),
                _ => None,
            })?;
        }
        Ok(())
    }

    /// Ends the exchange of a message at QoS 2 that the broker has acknowledged.
    pub(super) fn release(&mut self) -> Result<()> {
        self.send(Packet::PubRel(success(1)))?;
        self.until("PUBCOMP", |packet| match packet {
            // That the packet id is unknown (0x92) says that the exchange had ended already.
            Packet::PubComp(_) => Some(Ok(())),
            _ => None,
        })
    }

    /// Says goodbye.
    pub(super) fn disconnect(mut self) -> Result<()> {
        self.send(Packet::Disconnect(Disconnect { reason: ReasonCode::SUCCESS, properties: Properties::default() }))
    }

    pub(super) fn subscribe(&mut self, filters: &[String], qos: QoS) -> Result<()> {
        let mut raw = Vec::new();
        let options = SubscriptionOptions { qos, ..SubscriptionOptions::default() };
        filters.iter().for_each(|filter| SubscribeFilters::append(&mut raw, filter, options));
        let (properties, filters_built) = (Properties::default(), SubscribeFilters::built(&raw));
        self.send(Packet::Subscribe(Subscribe { packet_id: 1, properties, filters: filters_built }))?;
        self.until("SUBACK", |packet| match packet {
            Packet::SubAck(suback) => {
                let refused = suback.codes.iter().zip(filters).find(|(code, _)| **code >= 0x80);
                Some(match refused {
                    Some((code, filter)) => accepted(ReasonCode(*code), suback.properties)
                        .with_context(|| format!("subscribing to {filter}")),
                    None => Ok(()),
                })
            }
            _ => None,
        })
    }

    /// The next message, which is acknowledged; `None` if none has come for a moment. `exchanges` has the packet ids of messages at
    /// QoS 2 that were received and are not released; it belongs to the session.
    pub(super) fn next(&mut self, exchanges: &mut BTreeSet<u16>) -> Result<Option<Arrived>> {
        let Some(whole) = self.read()? else { return Ok(None) };
        let Some((packet, _)) = decode(&whole, Version::V5, LARGEST_PACKET_BYTES)? else { return Ok(None) };
        match packet {
            Packet::Publish(publish) => {
                let mut repeated = false;
                match publish.qos {
                    QoS::AtMostOnce => {}
                    QoS::AtLeastOnce => self.send(Packet::PubAck(success(publish.packet_id)))?,
                    QoS::ExactlyOnce => {
                        repeated = !exchanges.insert(publish.packet_id);
                        // From now on a repetition is discarded, so the message is returned even if the connection has ended.
                        // The next read reports that.
                        let _ = self.send(Packet::PubRec(success(publish.packet_id)));
                    }
                }
                Ok((!repeated).then(|| Arrived {
                    topic: publish.topic.to_owned(),
                    payload: publish.payload.to_vec(),
                    qos: publish.qos as u8,
                    retain: publish.retain,
                    properties: publish.properties.raw().to_vec(),
                }))
            }
            Packet::PubRel(release) => {
                exchanges.remove(&release.packet_id);
                self.send(Packet::PubComp(success(release.packet_id)))?;
                Ok(None)
            }
            Packet::Disconnect(disconnect) => Err(ended(disconnect.reason, disconnect.properties)),
            _ => Ok(None),
        }
    }

    /// Waits for a packet for which `answer` has something. Messages that arrive before are lost.
    fn until<T>(&mut self, what: &str, answer: impl Fn(&Packet<'_>) -> Option<Result<T>>) -> Result<T> {
        let begun = Instant::now();
        while begun.elapsed() < self.timeout {
            let Some(whole) = self.read()? else { continue };
            let Some((packet, _)) = decode(&whole, Version::V5, LARGEST_PACKET_BYTES)? else { continue };
            if let Packet::Disconnect(disconnect) = packet {
                return Err(ended(disconnect.reason, disconnect.properties));
            }
            if let Some(answer) = answer(&packet) {
                return answer;
            }
        }
        bail!("the broker has sent no {what} within {} s", self.timeout.as_secs())
    }

    /// The bytes of the next packet; `None` if it has not arrived within a moment.
    fn read(&mut self) -> Result<Option<Vec<u8>>> {
        loop {
            let complete = decode(&self.received, Version::V5, LARGEST_PACKET_BYTES)?.map(|(_, length)| length);
            if let Some(length) = complete {
                return Ok(Some(self.received.drain(..length).collect()));
            }
            if self.pinged.elapsed() >= self.timeout / 2 {
                self.pinged = Instant::now();
                self.send(Packet::PingReq)?;
            }
            let mut chunk = [0; 16 * 1024];
            match self.wire.read(&mut chunk) {
                Ok(0) => bail!("the broker has closed the connection"),
                Ok(count) => {
                    self.heard = Instant::now();
                    self.received.extend_from_slice(&chunk[..count]);
                }
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                    let silent = self.heard.elapsed();
                    // It would have answered PINGREQ.
                    ensure!(silent < 2 * self.timeout, "the broker has been silent for {} s", silent.as_secs());
                    return Ok(None);
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// The password in the file, or else the given one.
pub(super) fn password(given: Option<&str>, file: Option<&Path>) -> Result<Option<String>> {
    let Some(file) = file else { return Ok(given.map(str::to_owned)) };
    let text = bounded_file::read_to_string(file, VALUE_FILE_BYTES_MAX).with_context(|| file.display().to_string())?;
    Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
}

pub(super) fn success(packet_id: u16) -> Acknowledgement<'static> {
    Acknowledgement { packet_id, reason: ReasonCode::SUCCESS, properties: Properties::default() }
}

pub(super) fn ended(reason: ReasonCode, properties: Properties<'_>) -> anyhow::Error {
    let words = printable(properties.text(PropertyId::ReasonString).unwrap_or_default());
    anyhow::anyhow!("the broker has ended the connection: {reason} {words}")
}

pub(super) fn accepted(reason: ReasonCode, properties: Properties<'_>) -> Result<()> {
    let words = printable(properties.text(PropertyId::ReasonString).unwrap_or_default());
    ensure!(!reason.is_error(), "refused: {reason} {words}");
    Ok(())
}

/// Connects to one of the host's addresses: the number `address`, counted round and round.
pub(super) fn dial(
    scheme: &str,
    host: &str,
    address: usize,
    ca_file: Option<&Path>,
    timeout: Duration,
) -> Result<Box<dyn Wire>> {
    let addresses: Vec<_> = host.to_socket_addrs().context("write HOST:PORT")?.collect();
    let address = addresses.get(address % addresses.len().max(1)).context("no such host")?;
    let mut stream = TcpStream::connect_timeout(address, timeout)?;
    stream.set_read_timeout(Some(READ))?;
    stream.set_write_timeout(Some(timeout))?;
    stream.set_nodelay(true)?;
    match scheme {
        "mqtt" => Ok(Box::new(stream)),
        "mqtts" => {
            let file = ca_file.context("give --ca-file with the authority of the broker's certificate")?;
            let roots = pem::authorities(file)?;
            let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_matches(['[', ']']).to_owned();
            let mut connection =
                ClientConnection::new(Arc::new(tls::trusting(Some(roots))?), ServerName::try_from(name)?)?;
            stream.set_read_timeout(Some(timeout))?;
            connection.complete_io(&mut stream).map_err(tls::explain)?;
            stream.set_read_timeout(Some(READ))?;
            Ok(Box::new(StreamOwned::new(connection, stream)))
        }
        other => bail!("{other}: choose mqtt or mqtts"),
    }
}
