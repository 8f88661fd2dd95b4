//! A subscriber of the broker that is imported, in MQTT 5.0 or else 3.1.1. It sees only the retained messages of its subscriptions:
//! without Retain As Published, live ones have no RETAIN flag ([MQTT-3.3.1-12]).

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::ToSocketAddrs as _;
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::{
    Connect, Disconnect, Frame, Packet, PacketType, Properties, PropertiesBuilder, PropertyId, Publish, ReasonCode,
    Subscribe, SubscribeFilters, Unsubscribe, UnsubscribeFilters, Version, decode, frame,
};
use tokio::time::Instant;

use crate::flags::ImportSource;
use crate::mqtt_client::{Wire, accepted, dial, ended, password, success};
use mqtt_cluster::limits::LARGEST_PACKET_BYTES;

/// How long the broker may take for an answer.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two pings, and the longest wait of one read.
const TICK: Duration = Duration::from_millis(200);
const READ_BYTES: usize = 256 << 10;
/// A PUBLISH has its topic within so many bytes.
const HEAD_BYTES: usize = 5 + 2 + u16::MAX as usize;

/// Where to connect, and as whom.
pub(super) struct Source<'a> {
    pub url: &'a str,
    /// The newest version that the broker has not refused.
    pub version: Version,
    flags: &'a ImportSource,
    password: Option<String>,
    client_id: String,
}

/// A connection that the broker has accepted.
pub(super) struct Subscriber {
    wire: Box<dyn Wire>,
    version: Version,
    /// So many ticks with a PINGRESP and without a retained message mean that the last one has come.
    calm_ticks: u32,
    packet_id: u16,
    received: Vec<u8>,
    /// Where the next packet begins; beyond the end while the rest of a large one is skipped.
    start: usize,
    chunk: Vec<u8>,
    answers: Vec<u8>,
}

/// A retained message.
pub(super) enum Arrival<'a> {
    Message(Publish<'a>),
    /// One that this cluster could not hold.
    Unfit {
        topic: &'a str,
        why: String,
    },
}

/// What the packets of a tick have shown.
#[derive(Default)]
struct Heard {
    is_subscribed: bool,
    pong: bool,
    retained: bool,
}

impl<'a> Source<'a> {
    pub(super) fn of(flags: &'a ImportSource) -> Result<Source<'a>> {
        let url = flags.url.as_deref().unwrap_or_default().trim_end_matches('/');
        ensure!(!url.contains('@'), "the address has credentials: give them with --user and --password-file");
        let password = password(flags.password.as_deref(), flags.password_file.as_deref())?;
        let random = || {
            let mut bytes = [0; 8];
            aws_lc_rs::rand::fill(&mut bytes).map_err(|_| anyhow!("the system gives no random bytes"))?;
            Ok::<_, anyhow::Error>(format!("import{:016x}", u64::from_be_bytes(bytes)))
        };
        let client_id = flags.client_id.clone().map_or_else(random, Ok)?;
        let credentials = [flags.user.as_ref(), password.as_ref(), Some(&client_id)];
        ensure!(
            credentials.into_iter().flatten().chain(&flags.filter).all(|text| text.len() <= usize::from(u16::MAX)),
            "a user name, password, client id or filter has more than the 65535 bytes that MQTT allows"
        );
        Ok(Source { url, version: Version::V5, flags, password, client_id })
    }

    /// Connects with a new session.
    pub(super) fn connect(&mut self) -> Result<Subscriber> {
        loop {
            let mut subscriber = self.dial()?;
            let properties = PropertiesBuilder::new().int(PropertyId::ReceiveMaximum, u16::MAX.into());
            subscriber.send(Packet::Connect(Connect {
                version: self.version,
                bridge: false,
                clean_start: true,
                keep_alive_seconds: 120,
                properties: properties.properties(),
                client_id: &self.client_id,
                will: None,
                user_name: self.flags.user.as_deref(),
                // [MQTT-3.1.2-22] of 3.1.1.
                password: self
                    .password
                    .as_deref()
                    .map(str::as_bytes)
                    .filter(|_| self.version == Version::V5 || self.flags.user.is_some()),
            }))?;
            match subscriber.connack()? {
                true => return Ok(subscriber),
                false if self.version == Version::V5 => self.version = Version::V3_1_1,
                false => bail!(
                    "the broker takes neither MQTT 5.0 nor 3.1.1 here; check the port, and whether it needs mqtts://"
                ),
            }
        }
    }

    /// Waits so many times `--wait`, in which a broker that limits the rate of retained messages regains its allowance.
    #[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
    pub(super) fn pause(&self, times: u32) {
        std::thread::sleep(Duration::from_secs(self.flags.wait.into()) * times);
    }

    /// Opens a connection to the first address of the host that takes one.
    fn dial(&self) -> Result<Subscriber> {
        let (scheme, host) = self.url.split_once("://").context("write mqtt://HOST:PORT, or `import mosquitto`")?;
        let addresses = host.to_socket_addrs().context("write a known HOST and its PORT")?.count();
        let attempt = |address| dial(scheme, host, address, self.flags.ca_file.as_deref(), TIMEOUT);
        let wire = (1..addresses).fold(attempt(0), |wire, address| wire.or_else(|_| attempt(address)))?;
        Ok(Subscriber {
            wire,
            version: self.version,
            calm_ticks: self.flags.wait * (1000 / TICK.subsec_millis()),
            packet_id: 0,
            received: Vec::new(),
            start: 0,
            chunk: vec![0; READ_BYTES],
            answers: Vec::new(),
        })
    }
}

impl Subscriber {
    /// Subscribes with one packet, and hands over retained messages until `take` has enough or the broker has no more. Time in which
    /// it answers no ping does not count as silence: it, or the network, may be stalled.
    pub(super) fn retained(
        &mut self,
        filters: &[&str],
        qos: QoS,
        mut take: impl FnMut(Arrival<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let (mut raw, options) = (Vec::new(), SubscriptionOptions { qos, ..SubscriptionOptions::default() });
        filters.iter().for_each(|filter| SubscribeFilters::append(&mut raw, filter, options));
        let (packet_id, properties) = (self.next_packet_id(), Properties::default());
        self.send(Packet::Subscribe(Subscribe { packet_id, properties, filters: SubscribeFilters::built(&raw) }))?;
        let (mut heard, mut calm, mut unanswered, mut ticked) = (Heard::default(), 0, 0, Instant::now());
        while calm < self.calm_ticks {
            if self.take_packets(filters, &mut heard, &mut take)?.is_break() {
                return Ok(());
            }
            if ticked.elapsed() >= TICK {
                let has_answered = heard.is_subscribed && heard.pong;
                calm = if heard.retained { 0 } else { calm + u32::from(has_answered) };
                unanswered = if heard.retained || has_answered { 0 } else { unanswered + 1 };
                ensure!(TICK * unanswered < TIMEOUT, "the broker has not answered for {} s", TIMEOUT.as_secs());
                (heard.pong, heard.retained, ticked) = (false, false, Instant::now());
                self.send(Packet::PingReq)?;
            }
            let count = self.read()?;
            ensure!(count != Some(0), "the broker has closed the connection; its log may say why");
            // A large message may take many ticks.
            if count.is_some() && self.is_within_retained() {
                heard.retained = true;
            }
        }
        Ok(())
    }

    pub(super) fn unsubscribe(&mut self, filters: &[&str]) -> Result<()> {
        let mut raw = Vec::new();
        filters.iter().for_each(|filter| UnsubscribeFilters::append(&mut raw, filter));
        let (packet_id, properties) = (self.next_packet_id(), Properties::default());
        self.send(Packet::Unsubscribe(Unsubscribe { packet_id, properties, filters: UnsubscribeFilters::built(&raw) }))
    }

    /// Whether the broker has accepted the connection; false if it does not know this version, for which older ones may just close it.
    fn connack(&mut self) -> Result<bool> {
        const NO_MQTT: &str = "the answer is not that of an MQTT broker; check the port, and whether it needs mqtts://";
        let begun = Instant::now();
        while begun.elapsed() < TIMEOUT {
            if matches!(self.read(), Ok(Some(0)) | Err(_)) {
                return Ok(false);
            }
            ensure!(self.received.first().is_none_or(|first| *first == 0x20), NO_MQTT);
            // Without properties, it is a CONNACK of 3.1.1.
            if self.version == Version::V5 && self.received.get(1) == Some(&2) {
                return Ok(false);
            }
            let decoded = decode(&self.received, self.version, READ_BYTES).context(NO_MQTT)?;
            let Some((Packet::ConnAck(connack), length)) = decoded else { continue };
            if connack.reason == ReasonCode::UNSUPPORTED_PROTOCOL_VERSION {
                return Ok(false);
            }
            accepted(connack.reason, connack.properties)
                .context("connecting; check --user, its password and --client-id")?;
            self.start = length;
            return Ok(true);
        }
        bail!("the broker has sent no CONNACK within {} s", TIMEOUT.as_secs())
    }

    /// Handles the packets that have arrived.
    fn take_packets(
        &mut self,
        filters: &[&str],
        heard: &mut Heard,
        take: &mut impl FnMut(Arrival<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let mut flow = ControlFlow::Continue(());
        while flow.is_continue() {
            let rest = self.received.get(self.start..).unwrap_or_default();
            let Some(head) = frame(rest, usize::MAX)? else { break };
            if rest.len() < if head.total > LARGEST_PACKET_BYTES { HEAD_BYTES } else { head.total } {
                break;
            }
            self.start += head.total;
            let mut answer = |packet: Packet<'_>| packet.encode(self.version, &mut self.answers);
            let arrival = match decode(rest, self.version, LARGEST_PACKET_BYTES)
                .map(|whole| whole.map(|(packet, _)| packet))
            {
                Ok(Some(Packet::Publish(publish))) => {
                    match publish.qos {
                        QoS::AtMostOnce => {}
                        QoS::AtLeastOnce => answer(Packet::PubAck(success(publish.packet_id))),
                        QoS::ExactlyOnce => answer(Packet::PubRec(success(publish.packet_id))),
                    }
                    publish.retain.then_some(Arrival::Message(publish))
                }
                Ok(Some(Packet::PubRel(release))) => {
                    answer(Packet::PubComp(success(release.packet_id)));
                    None
                }
                Ok(Some(Packet::SubAck(suback))) if suback.packet_id == self.packet_id => {
                    for (code, filter) in suback.codes.iter().zip(filters) {
                        accepted(ReasonCode(*code), suback.properties).with_context(|| {
                            format!("subscribing to {filter:?}; give a --user who may, or narrower ones with --filter")
                        })?;
                    }
                    heard.is_subscribed = true;
                    None
                }
                Ok(Some(Packet::Disconnect(disconnect))) => {
                    return Err(ended(disconnect.reason, disconnect.properties));
                }
                Ok(packet) => {
                    heard.pong |= matches!(packet, Some(Packet::PingResp));
                    None
                }
                Err(error) => {
                    let topic = topic_of(rest, head)
                        .ok_or_else(|| anyhow!("the broker has sent an invalid packet: {error}"))?;
                    let why = match head.total > LARGEST_PACKET_BYTES {
                        true => format!("it has {} bytes, more than the limit of {LARGEST_PACKET_BYTES}", head.total),
                        false => error.what.to_owned(),
                    };
                    (rest[0] & 1 == 1).then_some(Arrival::Unfit { topic, why })
                }
            };
            if let Some(arrival) = arrival {
                heard.retained = true;
                flow = take(arrival)?;
            }
        }
        self.flush()?;
        Ok(flow)
    }

    /// Whether the next packet is a retained message, or one that is skipped.
    fn is_within_retained(&self) -> bool {
        self.start > self.received.len() || self.received.get(self.start).is_some_and(|first| first & 0xf1 == 0x31)
    }

    /// Reads once. `None` if nothing has come for a tick.
    fn read(&mut self) -> Result<Option<usize>> {
        let handled = self.start.min(self.received.len());
        self.received.drain(..handled);
        self.start -= handled;
        match self.wire.read(&mut self.chunk) {
            Ok(count) => {
                self.received.extend_from_slice(&self.chunk[..count]);
                Ok(Some(count))
            }
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) =>
            {
                Ok(None)
            }
            Err(error) => Err(error).context("the connection has broken"),
        }
    }

    fn next_packet_id(&mut self) -> u16 {
        self.packet_id = self.packet_id % u16::MAX + 1;
        self.packet_id
    }

    fn send(&mut self, packet: Packet<'_>) -> Result<()> {
        packet.encode(self.version, &mut self.answers);
        self.flush()
    }

    fn flush(&mut self) -> Result<()> {
        let written = self.wire.write_all(&self.answers).and_then(|()| self.wire.flush());
        self.answers.clear();
        written.context("the connection has broken")
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        // The session ends with the connection in any case.
        let _ = self
            .send(Packet::Disconnect(Disconnect { reason: ReasonCode::SUCCESS, properties: Properties::default() }));
    }
}

/// The topic of a PUBLISH that cannot be decoded.
fn topic_of(packet: &[u8], head: Frame) -> Option<&str> {
    let body =
        packet.get(head.header..head.total.min(packet.len())).filter(|_| head.packet_type == PacketType::Publish)?;
    let (length, rest) = body.split_first_chunk()?;
    str::from_utf8(rest.get(..usize::from(u16::from_be_bytes(*length)))?).ok()
}
