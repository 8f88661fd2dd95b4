//! A subscriber of the broker that is imported, in MQTT 5.0 or else 3.1.1. It sees only the retained messages of its subscriptions:
//! without Retain As Published, live ones have no RETAIN flag ([MQTT-3.3.1-12]).

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_client::{
    Address, Connection, Credentials, Error, Event, Message, Options, QoS, ReasonCode, Subscription, Unreadable,
    Version,
};
use mqtt_http::tls;
use mqtt_model::limits::LARGEST_PACKET_BYTES;
use mqtt_model::protocol::parse_filter;
use mqtt_runtime::terminal::printable;
use tokio::runtime::Runtime;
use tokio::time::{Instant, timeout, timeout_at};

use super::listing::is_wanted;
use crate::flags::ImportSource;

/// Time between two pings.
const TICK: Duration = Duration::from_millis(200);

/// Where to connect, and as whom.
pub struct Source<'a> {
    pub(super) url: &'a str,
    /// The newest version that the broker has not refused.
    pub(super) version: Version,
    pub(super) flags: &'a ImportSource,
    address: Address,
    credentials: Credentials,
    options: Options,
    /// It runs only while a subscriber waits for an event, so whoever takes a message may block.
    runtime: Runtime,
}

/// A connection that the broker has accepted.
pub(super) struct Subscriber<'s> {
    runtime: &'s Runtime,
    /// `None` only while it is dropped.
    connection: Option<Connection>,
    /// So many ticks with a PINGRESP and without a retained message mean that the last one has come.
    calm_ticks: u32,
    /// How long the broker may take for an answer.
    timeout: Duration,
}

/// A retained message.
pub(super) enum Arrival {
    Message(Message),
    /// One that this cluster could not hold.
    Unfit {
        topic: String,
        why: String,
    },
}

/// What the events of a tick have shown.
#[derive(Default)]
struct Heard {
    is_subscribed: bool,
    pong: bool,
    retained: bool,
}

impl<'a> Source<'a> {
    /// The broker at a URL, with its parsed address.
    ///
    /// # Errors
    /// If a flag has a value that MQTT does not allow.
    pub fn new(
        (url, address): (&'a str, Address),
        credentials: Credentials,
        options: Options,
        flags: &'a ImportSource,
    ) -> Result<Source<'a>> {
        for filter in &flags.filter {
            ensure!(
                parse_filter(filter).is_some_and(|parsed| parsed.share.is_none()) && is_wanted(filter),
                "--filter {filter:?}: give a topic filter outside of $SYS and $share"
            );
        }
        let random = || {
            let mut bytes = [0; 8];
            aws_lc_rs::rand::fill(&mut bytes).map_err(|_| anyhow!("the system gives no random bytes"))?;
            Ok::<_, anyhow::Error>(format!("import{:016x}", u64::from_be_bytes(bytes)))
        };
        let client_id = flags.client_id.clone().map_or_else(random, Ok)?;
        let texts = flags.user.iter().chain([&client_id]).chain(&flags.filter);
        ensure!(
            texts.map(String::len).chain(credentials.password.as_ref().map(Vec::len)).max() <= Some(u16::MAX.into()),
            "a user name, password, client id or filter has more than the 65535 bytes that MQTT allows"
        );
        let options = Options { client_id, keep_alive_seconds: 120, reports_unreadable: true, ..options };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Source { url, version: Version::V5, flags, address, credentials, options, runtime })
    }

    /// Connects with a new session.
    pub(super) fn connect(&mut self) -> Result<Subscriber<'_>> {
        let mut connection = self.runtime.block_on(self.open())?;
        if connection.is_none() && self.version == Version::V5 {
            self.version = Version::V3_1_1;
            connection = self.runtime.block_on(self.open())?;
        }
        ensure!(
            connection.is_some(),
            "the broker takes neither MQTT 5.0 nor 3.1.1 here; check the port, and whether it needs mqtts://"
        );
        let calm_ticks = self.flags.wait * (1000 / TICK.subsec_millis());
        Ok(Subscriber { runtime: &self.runtime, connection, calm_ticks, timeout: self.options.timeout })
    }

    /// Waits so many times `--wait`, in which a broker that limits the rate of retained messages regains its allowance.
    #[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
    pub(super) fn pause(&self, times: u32) {
        std::thread::sleep(Duration::from_secs(self.flags.wait.into()) * times);
    }

    /// `None` if the broker does not know the version, for which older ones may just close the connection.
    async fn open(&self) -> Result<Option<Connection>> {
        let stream = self.address.dial(0, self.options.timeout).await.map_err(tls::explain)?;
        let options = Options { version: self.version, ..self.options.clone() };
        match Connection::open(stream, &options, &self.credentials).await {
            Ok(connection) => Ok(Some(connection)),
            Err(Error::Closed | Error::Io(_)) => Ok(None),
            Err(Error::Refused(reason)) if reason.code == ReasonCode::UNSUPPORTED_PROTOCOL_VERSION => Ok(None),
            Err(error @ Error::Refused(_)) => {
                Err(escaped(error).context("connecting; check --user, its password and --client-id"))
            }
            Err(error) => Err(escaped(error)),
        }
    }
}

impl Subscriber<'_> {
    /// Subscribes with one packet, and hands over retained messages until `take` has enough or the broker has no more. Time in which
    /// it answers no ping does not count as silence: it, or the network, may be stalled.
    pub(super) fn retained(
        &mut self,
        filters: &[&str],
        qos: QoS,
        mut take: impl FnMut(Arrival) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let connection = self.connection.as_mut().context("not connected")?;
        let wanted: Vec<_> = filters.iter().map(|filter| Subscription::new(*filter, qos)).collect();
        let request = connection.subscribe(&wanted)?;
        let (mut heard, mut calm, mut unanswered) = (Heard::default(), 0, 0);
        while calm < self.calm_ticks {
            let tick_ends = Instant::now() + TICK;
            while Instant::now() < tick_ends
                && let Ok(event) = self.runtime.block_on(async { timeout_at(tick_ends, connection.next()).await })
            {
                if let Some(arrival) = heard.note(event.map_err(broken)?, request, connection)?
                    && take(arrival)?.is_break()
                {
                    return Ok(());
                }
            }
            // A large message may take many ticks.
            let has_sent = heard.retained || connection.is_within_retained_message();
            let has_answered = heard.is_subscribed && heard.pong;
            calm = if has_sent { 0 } else { calm + u32::from(has_answered) };
            unanswered = if has_sent || has_answered { 0 } else { unanswered + 1 };
            ensure!(TICK * unanswered < self.timeout, "the broker has not answered for {} s", self.timeout.as_secs());
            (heard.pong, heard.retained) = (false, false);
            connection.ping();
        }
        Ok(())
    }

    pub(super) fn unsubscribe(&mut self, filters: &[&str]) -> Result<()> {
        Ok(self.connection.as_mut().context("not connected")?.unsubscribe(filters)?)
    }
}

impl Drop for Subscriber<'_> {
    fn drop(&mut self) {
        // The session ends with the connection in any case.
        if let Some(connection) = self.connection.take() {
            let _ = self.runtime.block_on(async { timeout(TICK, connection.disconnect()).await });
        }
    }
}

impl Heard {
    /// Acknowledges a message, and returns it if it is retained. `request` is the packet id of the last SUBSCRIBE.
    fn note(&mut self, event: Event, request: u16, connection: &mut Connection) -> Result<Option<Arrival>> {
        let (is_retained, arrival, receipt) = match event {
            Event::Message(message, receipt) => (message.retain, Arrival::Message(message), receipt),
            Event::Unreadable(message, receipt) => (message.retain, unfit(message), receipt),
            Event::Subscribed { packet_id, granted: Err(refused), .. } if packet_id == request => {
                let remedy = "give a --user who may, or narrower ones with --filter";
                let what = format!("subscribing to {:?}; {remedy}", refused.filter);
                return Err(escaped(Error::Refused(refused.reason)).context(what));
            }
            other => {
                self.is_subscribed |= matches!(other, Event::Subscribed { packet_id, .. } if packet_id == request);
                self.pong |= other == Event::Pong;
                return Ok(None);
            }
        };
        connection.acknowledge(receipt, ReasonCode::SUCCESS);
        self.retained |= is_retained;
        Ok(is_retained.then_some(arrival))
    }
}

fn unfit(message: Unreadable) -> Arrival {
    let why = match message.packet_bytes {
        bytes if bytes > LARGEST_PACKET_BYTES => {
            format!("it has {bytes} bytes, more than the limit of {LARGEST_PACKET_BYTES}")
        }
        _ => message.error.what.to_owned(),
    };
    Arrival::Unfit { topic: message.topic, why }
}

/// An error of the client, fit for a terminal: it may quote the broker.
fn escaped(error: Error) -> anyhow::Error {
    anyhow!("{}", printable(&error.to_string()))
}

fn broken(error: Error) -> anyhow::Error {
    match error {
        Error::Closed => anyhow!("{error}; its log may say why"),
        Error::Io(_) => escaped(error).context("the connection has broken"),
        _ => escaped(error),
    }
}
