//! Copies the retained messages of a running broker into this cluster.
//!
//! A subscription to all of them above QoS 0 would overflow the source's queue, and one at QoS 0 hides their QoS. So the topics are
//! listed first, and then subscribed to by name, a few at a time. That also bounds the payloads in memory, and tells which are missing.

mod completeness;
mod listing;
mod source;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_admin_api::retained::{NewRetained, RetainedBatch};
use mqtt_client::{Message, QoS};
use mqtt_model::protocol::{PropertyId, Version};
use mqtt_runtime::note;
use tokio::time::Instant;

use self::listing::Listing;
pub use self::source::Source;
use self::source::{Arrival, Subscriber};

/// Topics of one SUBSCRIBE: no more than Mosquitto 1.6 queues by default.
const WINDOW: usize = 100;
/// With so many bytes of messages, a request is sent.
const BATCH_BYTES: usize = 1 << 20;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The result of a copy.
pub struct Copied {
    /// How many messages are stored.
    pub copied: usize,
    /// How many are not, because their topics have a message here.
    pub kept: usize,
    /// How many the source has listed, but not sent again.
    pub gone: usize,
    /// How many no broker here could hold.
    pub unfit: usize,
    /// The version of MQTT that the source has accepted.
    pub protocol: &'static str,
    /// An error if messages are missing, and otherwise whether a count confirms that none is.
    pub verdict: Result<bool>,
}

/// The messages on their way into this cluster.
struct Target<'a> {
    store: &'a dyn Fn(&RetainedBatch) -> Result<usize>,
    /// Each with the time of its arrival.
    batch: Vec<(Instant, NewRetained)>,
    batch_bytes: usize,
    /// With those that are `kept`.
    copied: usize,
    kept: usize,
}

/// Hands the messages of `source` to `store`, in batches. That returns how many topics have kept their own messages.
///
/// # Errors
/// If the source or `store` fails.
pub fn copy(mut source: Source<'_>, store: &dyn Fn(&RetainedBatch) -> Result<usize>) -> Result<Copied> {
    let (url, flags) = (source.url, source.flags);
    let mut target = Target { store, batch: Vec::new(), batch_bytes: 0, copied: 0, kept: 0 };
    // An empty request finds a wrong token or an older release before the source is troubled.
    target.store()?;
    let listing = Listing::of(&mut source, &flags.filter).with_context(|| url.to_owned())?;
    let topics = listing.topics();
    let listed = topics.len();
    let gone = fetch_all(&mut source, topics, &mut target).with_context(|| {
        format!("only {} of {listed} retained messages of {url} are copied; import again", target.copied)
    })?;
    listing.unfit.iter().for_each(|line| note!("{line}"));
    let (copied, kept, protocol) =
        (target.copied, target.kept, if source.version == Version::V5 { "5.0" } else { "3.1.1" });
    let verdict = completeness::check(&mut source, flags, &listing, copied, &gone);
    if listed == 0 {
        note!("the broker has sent none; if it has some, check that the user may read them, or raise --wait");
    }
    Ok(Copied { copied: copied - kept, kept, gone: gone.len(), unfit: listing.unfit_count, protocol, verdict })
}

/// Asks for the topics until the source sends none of those that are missing, and returns these.
fn fetch_all<'t>(source: &mut Source<'_>, mut topics: Vec<&'t str>, target: &mut Target<'_>) -> Result<Vec<&'t str>> {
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
fn fetch<'t>(
    subscriber: &mut Subscriber<'_>,
    topics: &[&'t str],
    target: &mut Target<'_>,
) -> Result<BTreeSet<&'t str>> {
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

impl Target<'_> {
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

    fn store(&mut self) -> Result<()> {
        let aged = |(arrived, message): (Instant, NewRetained)| {
            let left = |seconds: u32| seconds.saturating_sub(arrived.elapsed().as_secs() as u32);
            NewRetained { expiry_seconds: message.expiry_seconds.map(left), ..message }
        };
        let (count, batch) = (self.batch.len(), RetainedBatch { retained: self.batch.drain(..).map(aged).collect() });
        self.kept += (self.store)(&batch)?.min(count);
        (self.copied, self.batch_bytes) = (self.copied + count, 0);
        Ok(())
    }
}
