//! Copies the retained messages of a running broker into this cluster.
//!
//! A subscription to all of them above QoS 0 would overflow the source's queue, and one at QoS 0 hides their QoS. So the topics are
//! listed first, and then subscribed to by name, a few at a time. That also bounds the payloads in memory, and tells which are missing.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_admin_api::retained::{NewRetained, RetainedBatch, store_retained};
use mqtt_client::{Message, QoS};
use mqtt_model::protocol::{PropertyId, Version, parse_filter};
use mqtt_runtime::note;
use serde_json::json;
use tokio::time::Instant;

use super::completeness;
use super::listing::{Listing, is_wanted};
use super::source::{Arrival, Source, Subscriber};
use crate::admin_client::{AdminClient, Refusal};
use crate::choice::one_that_answers;
use crate::flags::{CtlArguments, ImportSource};
use crate::locator::Locator;
use crate::output::{answer, say};

/// Topics of one SUBSCRIBE: no more than Mosquitto 1.6 queues by default.
const WINDOW: usize = 100;
/// With so many bytes of messages, a request is sent.
const BATCH_BYTES: usize = 1 << 20;
/// How often a request is sent while the cluster cannot store it.
const ATTEMPTS: usize = 5;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The messages on their way into this cluster.
struct Target {
    broker: AdminClient,
    /// Each with the time of its arrival.
    batch: Vec<(Instant, NewRetained)>,
    batch_bytes: usize,
    copied: usize,
}

pub(super) fn copy(asked: &CtlArguments, locator: &Locator, flags: &ImportSource) -> Result<()> {
    for filter in &flags.filter {
        ensure!(
            parse_filter(filter).is_some_and(|parsed| parsed.share.is_none()) && is_wanted(filter),
            "--filter {filter:?}: give a topic filter outside of $SYS and $share"
        );
    }
    let mut source = Source::of(flags)?;
    let url = source.url;
    let broker = one_that_answers(locator.admin_clients()?)?;
    let mut target = Target { broker, batch: Vec::new(), batch_bytes: 0, copied: 0 };
    // An empty request finds a wrong token or an older release before the source is troubled.
    target.store()?;
    let listing = Listing::of(&mut source, &flags.filter).with_context(|| url.to_owned())?;
    let topics = listing.topics();
    let listed = topics.len();
    let gone = fetch_all(&mut source, topics, &mut target).with_context(|| {
        format!("only {} of {listed} retained messages of {url} are copied; it is safe to import again", target.copied)
    })?;
    listing.unfit.iter().for_each(|line| note!("{line}"));
    let (copied, protocol) = (target.copied, if source.version == Version::V5 { "5.0" } else { "3.1.1" });
    let verdict = completeness::check(&mut source, flags, &listing, copied, &gone);
    let verified = matches!(verdict, Ok(true));
    let result = json!({
        "copied": copied, "gone": gone.len(), "unfit": listing.unfit_count, "protocol": protocol, "verified": verified,
    });
    if listed == 0 {
        note!("the broker has sent none; if it has some, check that the user may read them, or raise --wait");
    }
    let said =
        say(&answer(asked, &result, || format!("copied {copied} retained messages from {url} (MQTT {protocol})\n")));
    verdict.and(said)
}

/// Asks for the topics until the source sends none of those that are missing, and returns these.
fn fetch_all<'t>(source: &mut Source<'_>, mut topics: Vec<&'t str>, target: &mut Target) -> Result<Vec<&'t str>> {
    let (listed, mut told) = (topics.len(), Instant::now());
    while !topics.is_empty() {
        let (mut subscriber, mut missing) = (source.connect()?, Vec::new());
        for window in topics.chunks(WINDOW) {
            missing.extend(fetch(&mut subscriber, window, target)?);
            if told.elapsed() >= PROGRESS_INTERVAL {
                note!("{} of {listed} are copied", target.copied);
                told = Instant::now();
            }
        }
        if missing.len() == topics.len() {
            break;
        }
        topics = missing;
    }
    Ok(topics)
}

/// Copies the messages of some topics, and returns the topics for which none has come.
fn fetch<'t>(subscriber: &mut Subscriber<'_>, topics: &[&'t str], target: &mut Target) -> Result<BTreeSet<&'t str>> {
    let mut missing: BTreeSet<&str> = topics.iter().copied().collect();
    subscriber.retained(topics, QoS::ExactlyOnce, |arrival| {
        if let Arrival::Message(message) = arrival
            && !message.payload.is_empty()
            && missing.remove(message.topic.as_str())
        {
            target.add(&message)?;
        }
        Ok(if missing.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    subscriber.unsubscribe(topics)?;
    if !target.batch.is_empty() {
        target.store()?;
    }
    Ok(missing)
}

impl Target {
    fn add(&mut self, message: &Message) -> Result<()> {
        let mut properties = Vec::new();
        message.properties().forwarded_into(&mut properties);
        let described = NewRetained {
            topic: message.topic.clone(),
            payload: STANDARD.encode(&message.payload),
            qos: message.qos as u8,
            properties: STANDARD.encode(&properties),
            expiry_seconds: message.properties().int(PropertyId::MessageExpiryInterval),
        };
        let (arrived, bytes) = (Instant::now(), message.topic.len() + properties.len() + message.payload.len());
        if !self.batch.is_empty() && self.batch_bytes + bytes > BATCH_BYTES {
            self.store()?;
        }
        self.batch.push((arrived, described));
        self.batch_bytes += bytes;
        Ok(())
    }

    #[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
    fn store(&mut self) -> Result<()> {
        let aged = |(arrived, message): (Instant, NewRetained)| {
            let left = |seconds: u32| seconds.saturating_sub(arrived.elapsed().as_secs() as u32);
            NewRetained { expiry_seconds: message.expiry_seconds.map(left), ..message }
        };
        let (count, batch) = (self.batch.len(), RetainedBatch { retained: self.batch.drain(..).map(aged).collect() });
        for attempt in 1.. {
            let Err(error) = self.broker.ask(store_retained(&batch)) else { break };
            if attempt == ATTEMPTS || !error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.is_temporary) {
                return Err(error.context(format!("storing retained messages at {}", self.broker.address)));
            }
            sleep(RETRY_INTERVAL);
        }
        (self.copied, self.batch_bytes) = (self.copied + count, 0);
        Ok(())
    }
}
