//! Kafka as the source. Another thread fetches and commits, and the event loop publishes.

use anyhow::Result;
use mqtt_admin_api::bridges::State;
use mqtt_client::{Message, QoS};
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::{Instant, sleep};

use super::Inbound;
use super::client::blocking;
use super::consumption::{Arrival, Consumption, Gap, Receipt};
use super::limits::{COMMIT_INTERVAL, POLL_INTERVAL};
use crate::bridge::Bridge;
use crate::health::Part;
use crate::inbound::{ANY_LEVEL, Inlet, Source};
use crate::limits::{BACKOFF, DRY_RUN_TIMEOUT, IDLE_CHECK_INTERVAL};
use crate::mapping::Value;

/// The settings are never dropped, so that other threads can borrow them.
pub(crate) struct FromKafka(&'static Inbound);

/// What the consuming thread sends. The first is empty, and says that it has begun.
type Handful = Result<Vec<Arrival>>;

impl FromKafka {
    pub(crate) fn new(settings: Inbound) -> FromKafka {
        FromKafka(Box::leak(Box::new(settings)))
    }
}

impl Source for FromKafka {
    fn description(&self) -> String {
        self.0.access.url(&self.0.topics.join(","))
    }

    async fn run(&self, bridge: &Bridge) {
        bridge.health.starting(Part::OtherSide);
        let mut inlet = Inlet::new(bridge, self.0.rate);
        let (settings, mut skips_old, mut failures) = (self.0, self.0.skips_old, 0);
        loop {
            let ((sender, mut handfuls), began, mut has_begun) = (mpsc::channel(1), Instant::now(), false);
            let thread = tokio::task::spawn_blocking(move || consume(settings, skips_old, &sender));
            let ended = bridge.unless_stopping(publish(bridge, &mut inlet, &mut handfuls, &mut has_begun)).await;
            let Some(error) = ended else {
                while !inlet.is_settled() {
                    inlet.next().await.confirm();
                }
                // The thread commits once more when it finds nobody listening.
                drop(handfuls);
                _ = tokio::join!(inlet.disconnect(), thread);
                return;
            };
            let state = if error.is::<Gap>() { State::Gap } else { State::Waiting };
            bridge.health.failing(Part::OtherSide, state, &format!("{}: {error:#}", self.description()));
            inlet.skip_waiting(|_| true);
            skips_old &= !has_begun;
            failures = if has_begun && began.elapsed() >= BACKOFF.max { 0 } else { failures };
            let serve = async {
                loop {
                    drop(inlet.next().await);
                }
            };
            tokio::select! {
                () = bridge.stopping() => return inlet.disconnect().await,
                () = sleep(BACKOFF.pause(failures)) => failures = failures.saturating_add(1),
                () = serve => {}
            }
        }
    }

    async fn check(&self) -> Result<String, String> {
        let settings = self.0;
        blocking(move || Consumption::open(settings, false).map(drop)).await.map_err(|error| format!("{error:#}"))?;
        Ok(format!("{}: the group {} can read it", self.description(), settings.group))
    }

    fn topics(&self) -> Vec<String> {
        let Inbound { topics, route, .. } = self.0;
        match route.topic_from_key {
            true => vec![format!("{}{ANY_LEVEL}", route.prefix)],
            false => topics.iter().map(|topic| format!("{}{topic}", route.prefix)).collect(),
        }
    }

    async fn preview(&self, limit: usize) -> Result<Vec<String>, String> {
        let settings = self.0;
        let lines = move || {
            let (mut consumption, mut lines) = (Consumption::open(settings, settings.skips_old)?, Vec::new());
            consumption.begin()?;
            let began = Instant::now();
            while lines.len() < limit && began.elapsed() < DRY_RUN_TIMEOUT {
                lines.extend(consumption.fetch()?.iter().take(limit - lines.len()).map(line));
            }
            anyhow::Ok(lines)
        };
        blocking(lines).await.map_err(|error| format!("{error:#}"))
    }
}

/// Publishes what the thread sends, until that fails.
async fn publish(
    bridge: &Bridge,
    inlet: &mut Inlet<'_, Receipt>,
    handfuls: &mut mpsc::Receiver<Handful>,
    has_begun: &mut bool,
) -> anyhow::Error {
    loop {
        let arrivals = tokio::select! {
            biased;
            handful = handfuls.recv(), if inlet.has_room() => match handful {
                Some(Ok(arrivals)) => arrivals,
                Some(Err(error)) => return error,
                None => return anyhow::anyhow!("the consumer has ended"),
            },
            receipt = inlet.next() => {
                receipt.confirm();
                continue;
            }
        };
        if !std::mem::replace(has_begun, true) {
            bridge.health.running(Part::OtherSide);
        }
        for Arrival { message, receipt } in arrivals {
            match message {
                Ok(message) => inlet.publish(message.into(), receipt),
                Err(unfit) => {
                    inlet.reject(&Message::new(unfit.place, unfit.value, QoS::AtLeastOnce), &unfit.reason, receipt)
                }
            }
        }
    }
}

/// Fetches and commits until something fails or nobody listens.
fn consume(settings: &Inbound, skips_old: bool, handfuls: &mpsc::Sender<Handful>) {
    // The error is sent before the consumer is dropped, which takes long while Kafka is away.
    let mut opened = None;
    let ended =
        Consumption::open(settings, skips_old).and_then(|consumption| pump(opened.insert(consumption), handfuls));
    if let Err(error) = ended {
        _ = handfuls.blocking_send(Err(error));
    }
}

fn pump(consumption: &mut Consumption<'_>, handfuls: &mpsc::Sender<Handful>) -> Result<()> {
    // Where a new group begins must be stored before anything depends on it.
    consumption.commit()?;
    consumption.begin()?;
    _ = handfuls.blocking_send(Ok(Vec::new()));
    let (mut committed_at, mut verified_at) = (Instant::now(), Instant::now());
    loop {
        match handfuls.try_reserve() {
            Ok(place) => match consumption.fetch()? {
                arrivals if arrivals.is_empty() => {}
                arrivals => place.send(Ok(arrivals)),
            },
            Err(TrySendError::Full(())) => std::thread::park_timeout(POLL_INTERVAL / 10),
            Err(TrySendError::Closed(())) => return consumption.commit(),
        }
        if verified_at.elapsed() >= IDLE_CHECK_INTERVAL {
            consumption.verify()?;
            verified_at = Instant::now();
        }
        if committed_at.elapsed() >= COMMIT_INTERVAL {
            consumption.commit()?;
            committed_at = Instant::now();
        }
    }
}

fn line(Arrival { message, receipt }: &Arrival) -> String {
    match message {
        Ok(message) => {
            let payload = str::from_utf8(&message.payload);
            let payload = payload.map_or_else(|_| Value::Bytes(message.payload[..].into()), Value::Document);
            format!("{} -> {} {payload}", receipt.offset, message.topic)
        }
        Err(unfit) => format!("{} -> dead letter: {}", receipt.offset, unfit.reason),
    }
}
